package ratelimit_test

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// When a Keyed of any size reaches WithMaxKeys, the FullPolicy applies to new keys until an
// existing key expires.
func TestFullPolicies(t *testing.T) {
	for _, maxKeys := range []int{1, 5, 8, 9, 100, 1000} {
		for _, policy := range []ratelimit.FullPolicy{ratelimit.RefuseNew, ratelimit.AdmitNew, ratelimit.EvictLeastDebt} {
			t.Run(fmt.Sprint(policy, " at ", maxKeys), func(t *testing.T) {
				k := must(ratelimit.NewKeyed(ratelimit.PerSecond(10), ratelimit.WithMaxKeys(maxKeys), ratelimit.WithFull(policy)))
				for i := range maxKeys {
					require.True(t, k.KeyHash(uint64(i)).AllowAt(t0.Add(time.Duration(i)*time.Nanosecond), 5))
				}
				require.Equal(t, maxKeys, k.Len())
				now := t0.Add(time.Millisecond)
				newKey := k.KeyHash(1 << 40)
				r := newKey.TakeAt(now, 3)
				stats := k.Stats()
				checkInvariants(t, k)
				require.LessOrEqual(t, k.Len(), maxKeys)
				switch policy {
				case ratelimit.RefuseNew:
					assert.False(t, r.Allowed)
					assert.InDelta(t, 499*time.Millisecond, r.RetryAfter, 1000, "RetryAfter should be when the first key expires")
					assert.EqualValues(t, 1, stats.FullRefused)
					assert.False(t, newKey.ReserveAt(now, 1).OK())
					granted, _ := newKey.TakeUpToAt(now, 2)
					assert.Zero(t, granted)
					assert.False(t, newKey.AllowAt(now, 1))
					require.True(t, newKey.AllowAt(now.Add(r.RetryAfter+2), 3), "%v", k.Stats())
					assert.EqualValues(t, 7, newKey.PeekAt(now.Add(r.RetryAfter+2)).Remaining, "the new key should be tracked")
				case ratelimit.AdmitNew:
					assert.True(t, r.Allowed)
					assert.True(t, newKey.AllowAt(now, 10), "the new key should not be tracked")
					assert.False(t, newKey.AllowAt(now, 11))
					assert.EqualValues(t, 2, k.Stats().FullAdmitted)
				default:
					assert.True(t, r.Allowed)
					assert.EqualValues(t, 7, newKey.PeekAt(now).Remaining)
					assert.EqualValues(t, 1, stats.Evicted)
					assert.Equal(t, maxKeys, k.Len())
				}
			})
		}
	}
}

// EvictLeastDebt evicts the key that would expire first.
func TestEvictLeastDebt(t *testing.T) {
	k := must(ratelimit.NewKeyed(ratelimit.PerHour(10), ratelimit.WithMaxKeys(4), ratelimit.WithFull(ratelimit.EvictLeastDebt)))
	for i, n := range []int64{5, 3, 2, 9} {
		k.KeyHash(uint64(i)).AllowAt(t0, n)
	}
	assert.True(t, k.KeyHash(9).AllowAt(t0, 8))
	for i, left := range []int64{5, 7, 10, 1} {
		assert.Equal(t, left, k.KeyHash(uint64(i)).PeekAt(t0).Remaining)
	}
	assert.EqualValues(t, 2, k.KeyHash(9).PeekAt(t0).Remaining)
}

// A flood of new keys at the key limit must not grow the table or erase any existing debt.
func TestFloodAtMaxKeys(t *testing.T) {
	const maxKeys = 5000
	k := must(ratelimit.NewKeyed(ratelimit.PerHour(10), ratelimit.WithMaxKeys(maxKeys)))
	for i := range maxKeys {
		require.True(t, k.KeyHash(uint64(i)).AllowAt(t0, 1+int64(i)%10))
	}
	var group sync.WaitGroup
	for g := range 4 {
		group.Go(func() {
			for i := range 25_000 {
				k.KeyHash(1<<40+uint64(g<<20+i)).AllowAt(t0.Add(time.Duration(i)), 1)
			}
		})
	}
	group.Wait()
	assert.Equal(t, maxKeys, k.Len())
	s := k.Stats()
	assert.EqualValues(t, 100_000, s.FullRefused)
	assert.Less(t, s.Resized, uint64(40))
	for i := range maxKeys {
		require.EqualValues(t, 9-i%10, k.KeyHash(uint64(i)).PeekAt(t0).Remaining)
	}
	checkInvariants(t, k)
}

// Memory stays bounded under a stream of one-time keys, even alongside 10,000 long-lived keys. The
// bench module runs the same scenario with three million one-time keys.
func TestMemoryWithOneTimeKeys(t *testing.T) {
	testkit.NotUnderRace(t)
	visitors := scaled(300_000)
	k := must(ratelimit.NewKeyed(ratelimit.PerMinute(10)))
	for i := range 10_000 {
		k.KeyHash(uint64(i)).AllowAt(t0, 10)
	}
	now := t0
	maxSlots := 0
	for i := range visitors {
		if i%(visitors/10) == 0 { // keep the 10,000 long-lived keys active
			for j := range 10_000 {
				k.KeyHash(uint64(j)).TakeUpToAt(now, 10)
			}
		}
		k.KeyHash(1<<40+uint64(i)).AllowAt(now, 1)
		now = now.Add(time.Millisecond) // a debt of one event expires after 6 s
		maxSlots = max(maxSlots, k.Stats().Slots)
	}
	assert.LessOrEqual(t, 16*maxSlots, 4<<20, "peak table size in bytes")
	checkInvariants(t, k)
}

// Once the old keys have expired, inserting new ones shrinks the table.
func TestTableShrinks(t *testing.T) {
	var clock time.Duration
	k := must(ratelimit.NewKeyed(ratelimit.PerSecond(1), manualClock(&clock)))
	many := scaled(50_000)
	for i := range many {
		k.KeyHash(uint64(i)).AllowAt(t0, 1)
	}
	large := k.Stats().Slots
	assert.GreaterOrEqual(t, large, many)
	now := t0.Add(time.Minute)
	for i := range 2 * large {
		k.KeyHash(1<<40+uint64(i)).AllowAt(now, 1)
		now = now.Add(10 * time.Millisecond)
	}
	assert.Less(t, k.Stats().Slots, 1000, "only 100 keys are active at a time")
	assert.Greater(t, k.Compact(), 0)
	assert.InDelta(t, 300, k.Len(), 10, "want the active keys, plus those kept for late calls")
	clock += time.Hour
	k.Compact()
	assert.Zero(t, k.Len(), "all keys should have expired")
	assert.Equal(t, 8, k.Stats().Slots)
}

// When two calls race to insert the same key into the last free slot, neither may be rejected for
// lack of capacity.
func TestConcurrentInsertOfLastKey(t *testing.T) {
	for range scaled(200) {
		const keys = 16
		k := must(ratelimit.NewKeyed(ratelimit.PerHour(100), ratelimit.WithMaxKeys(keys)))
		var calls sync.WaitGroup
		var ready atomic.Int32
		for i := range uint64(keys - 1) {
			k.AllowHash(i)
		}
		for range 2 {
			calls.Go(func() {
				ready.Add(1)
				for spins := 0; ready.Load() < 2 && spins < 100_000; spins++ {
				}
				k.AllowHash(keys)
			})
		}
		calls.Wait()
		require.Zero(t, k.Stats().FullRefused)
	}
}
