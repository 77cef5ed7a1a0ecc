package ratelimit_test

import (
	"bytes"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/testkit"
	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func cappedLimiter(t *testing.T, maxKeys int, opts ...ratelimit.Option) *ratelimit.Keyed {
	opts = append(opts, ratelimit.WithSecret(secret), ratelimit.WithMaxKeys(maxKeys))
	k, err := ratelimit.NewKeyed(ratelimit.Limit{Events: 3, Period: 24 * time.Hour, Burst: 3}, opts...)
	require.NoError(t, err)
	return k
}

// flood calls request with increasing numbers until the test ends.
func flood(t *testing.T, request func(i uint64)) {
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	ctx := t.Context()
	running.Go(func() {
		for i := uint64(0); ctx.Err() == nil; i++ {
			request(i)
		}
	})
}

// A full limiter must be able to restore a snapshot that it wrote while new keys replaced old ones.
// The keys with the most usage must not be the ones that are omitted.
func TestSnapshotDuringEvictions(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	const maxKeys, exhausted = 30_000, 1000
	evict := ratelimit.WithFull(ratelimit.EvictLeastDebt)
	k := cappedLimiter(t, maxKeys, evict)
	for i := range uint64(maxKeys) {
		k.AllowHash(i)
		k.AllowHash(i % exhausted)
	}
	flood(t, func(i uint64) { k.AllowHash(maxKeys + i) })
	for range testkit.Size(t, 4, 15) {
		restored := cappedLimiter(t, maxKeys, evict)
		require.NoError(t, restore(restored, snapshot(t, k)))
		for i := range uint64(exhausted) {
			require.False(t, restored.AllowHash(i), "key %d was reset", i)
		}
	}
}

// With the default policy, new keys replace those that become inactive during the snapshot.
func TestSnapshotDuringExpirations(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	maxKeys := testkit.Size(t, 6000, 30_000)
	interval := 400 * time.Minute / time.Duration(maxKeys) // fills the limiter before any key expires
	for _, algorithm := range []ratelimit.Algorithm{ratelimit.TokenBucket, ratelimit.FixedWindow, ratelimit.SlidingWindow} {
		t.Run(algorithm.String(), func(t *testing.T) {
			var now atomic.Int64
			clock := ratelimit.WithClock(func() time.Duration { return time.Duration(now.Load()) })
			k := cappedLimiter(t, maxKeys, ratelimit.WithAlgorithm(algorithm), clock)
			flood(t, func(i uint64) {
				now.Add(int64(interval))
				k.AllowHash(i)
			})
			for time.Duration(now.Load()) < 4*24*time.Hour {
				restored := cappedLimiter(t, maxKeys, ratelimit.WithAlgorithm(algorithm))
				require.NoError(t, restore(restored, snapshot(t, k)))
			}
		})
	}
}

// Release f1c7ba1e wrote this snapshot during a key flood, with WithMaxKeys(16000).
func TestOversizedSnapshotOfEarlierRelease(t *testing.T) {
	data, err := os.ReadFile("testdata/v0/keyed_oversized.bin")
	require.NoError(t, err)
	_, err = cappedLimiter(t, 16000).ReadFrom(bytes.NewReader(data))
	require.ErrorIs(t, err, ratelimit.ErrIncompatible)
	require.ErrorContains(t, err, "snapshot has 16028 keys")

	k := cappedLimiter(t, 16028)
	_, err = k.ReadFrom(bytes.NewReader(data))
	require.NoError(t, err)
	assert.Equal(t, 16028, k.Len())
}
