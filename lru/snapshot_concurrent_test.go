package lru_test

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Cache and Concurrent can read each other's snapshots under every policy.
func TestConcurrentAndCacheShareSnapshots(t *testing.T) {
	for _, p := range policies {
		t.Run(p.String(), func(t *testing.T) {
			c := must(lru.NewConcurrent[string, int](100, lru.WithPolicy(p), lru.WithShards(4)))
			r := rand.New(rand.NewPCG(1, 1))
			for range 2000 {
				k := fmt.Sprint(r.IntN(150))
				if _, ok := c.Get(k); !ok {
					c.Set(k, int(r.Uint32()))
				}
			}
			encoded := encode(t, c)
			want := maps.Collect(c.All())
			require.Len(t, want, 100)

			var plain lru.Cache[string, int]
			restore(t, encoded, &plain)
			assert.Equal(t, want, maps.Collect(plain.All()))
			check(t, &plain)
			if p != lru.Adaptive { // sketch collisions differ between caches
				assert.Equal(t, encoded, encode(t, &plain))
			}

			var again lru.Concurrent[string, int]
			n, err := again.ReadFrom(bytes.NewReader(encoded))
			require.NoError(t, err)
			assert.EqualValues(t, len(encoded), n)
			assert.Equal(t, want, maps.Collect(again.All()))
			assert.Equal(t, 100, again.Cap())
			check(t, &again)

			smaller := must(lru.NewConcurrent[string, int](30, lru.WithPolicy(p)))
			_, err = smaller.ReadFrom(bytes.NewReader(encoded))
			require.NoError(t, err)
			assert.Equal(t, 30, smaller.Len())
			for k, v := range smaller.All() {
				require.Equal(t, want[k], v)
			}
			check(t, smaller)
		})
	}
}

func TestConcurrentReadFrom(t *testing.T) {
	var log []string
	c := must(lru.NewConcurrent[string, int](10, lru.WithOnEvict(func(k string, _ int, why lru.Reason) {
		log = append(log, k+" "+why.String())
	})))
	c.Set("before", 1)
	good := must(lru.New[string, int](10))
	good.Set("a", 1)
	good.Set("b", 2)
	encoded := encode(t, good)
	for n := range encoded {
		_, err := c.ReadFrom(bytes.NewReader(encoded[:n]))
		require.ErrorIs(t, err, lru.ErrCorrupt)
	}
	_, err := c.ReadFrom(bytes.NewReader(encode(t, must(lru.New[string, string](3)))))
	require.ErrorIs(t, err, lru.ErrIncompatible)
	require.Equal(t, []string{"before"}, keysOf(c.All()))
	require.Empty(t, log)

	_, err = c.ReadFrom(bytes.NewReader(encoded))
	require.NoError(t, err)
	assert.Equal(t, []string{"before cleared"}, log)
	assert.Equal(t, map[string]int{"a": 1, "b": 2}, maps.Collect(c.All()))
	assert.EqualValues(t, 1, c.Stats().Inserts, "ReadFrom must not change the stats")
	check(t, c)

	var zero lru.Concurrent[string, int]
	weighted := must(lru.New[string, int](10, lru.WithWeigher(func(string, int) uint32 { return 2 })))
	_, err = zero.ReadFrom(bytes.NewReader(encode(t, weighted)))
	require.ErrorIs(t, err, lru.ErrIncompatible)
	assert.Zero(t, zero.Cap())
}

func TestConcurrentSnapshotKeepsTTLs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := must(lru.NewConcurrent[string, int](10, lru.WithSliding()))
		c.SetWithTTL("short", 1, time.Minute)
		c.SetWithTTL("long", 2, time.Hour)
		c.Set("ever", 3)
		time.Sleep(10 * time.Second)
		encoded := encode(t, c)
		time.Sleep(20 * time.Second)
		var zero lru.Concurrent[string, int]
		same := must(lru.NewConcurrent[string, int](10, lru.WithSliding()))
		for _, d := range []*lru.Concurrent[string, int]{&zero, same} {
			_, err := d.ReadFrom(bytes.NewReader(encoded))
			require.NoError(t, err)
			left, ok := d.TTL("short")
			assert.True(t, ok)
			assert.Equal(t, 30*time.Second, left)
		}
		time.Sleep(30 * time.Second)
		assert.False(t, zero.Contains("short"))
		assert.False(t, same.Contains("short"))
		same.Get("long")
		left, _ := same.TTL("long")
		assert.Equal(t, time.Hour, left, "a hit should restart the sliding TTL")
		same.DeleteExpired()
		assert.Equal(t, 2, same.Len())
		snap := same.Snapshot()
		left, _ = snap.TTL("long")
		assert.Equal(t, time.Hour, left)
		check(t, snap)
		check(t, same)
	})
}

// During ReadFrom, other goroutines find either the old entries or the new ones.
func TestReadFromUnderLoad(t *testing.T) {
	full := must(lru.New[int, int](300))
	for k := range 300 {
		full.Set(k, k)
	}
	encoded := encode(t, full)
	c := must(lru.NewConcurrent[int, int](300, lru.WithShards(8)))
	stop := watchSize(t, c)
	runParallel(4, func(g int, r *rand.Rand) {
		for i := range 2000 {
			switch {
			case g == 0 && i%50 == 0:
				if _, err := c.ReadFrom(bytes.NewReader(encoded)); err != nil {
					t.Error(err)
				}
			case g == 1 && i%50 == 0:
				if n := c.Snapshot().Len(); n > 300 {
					t.Errorf("%d entries", n)
				}
			default:
				k := r.IntN(600)
				if v, ok := c.Get(k); ok && v != k {
					t.Errorf("key %d has value %d", k, v)
				} else if !ok {
					c.Set(k, k)
				}
			}
		}
	})
	stop()
	check(t, c)
}

// Concurrent.WriteTo merges the shards directly instead of building a Cache first. Its output must
// match that of Snapshot, with the same entries, order and TTLs, including for pinned entries.
func TestConcurrentWriteToMatchesSnapshot(t *testing.T) {
	testkit.NotUnderRace(t)
	for _, p := range policies {
		for _, timed := range []bool{false, true} {
			t.Run(p.String(), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					options := []lru.Option{lru.WithPolicy(p), lru.WithShards(8), lru.WithWeigher(func(k, _ int) uint32 { return pinZero(min(k%100, 1)) })}
					c := must(lru.NewConcurrent[int, int](1000, options...))
					rng := rand.New(rand.NewPCG(1, 2))
					for range 5000 {
						k := rng.IntN(3000)
						if _, ok := c.Get(k / (1 + rng.IntN(30))); ok {
							continue
						}
						c.Set(k, k)
						if timed && k%3 == 0 {
							c.SetWithTTL(k, k, time.Duration(1+k%10)*time.Minute)
						}
					}
					time.Sleep(5 * time.Minute)
					snap := c.Snapshot()
					encoded := encode(t, c)
					if p != lru.Adaptive { // Adaptive's frequencies are estimates
						require.Equal(t, encode(t, snap), encoded)
					}
					read := must(lru.New[int, int](1000, lru.WithPolicy(p), options[2]))
					_, err := read.ReadFrom(bytes.NewReader(encoded))
					require.NoError(t, err)
					assert.Equal(t, keysOf(snap.All()), keysOf(read.All()))
					for k := range snap.All() {
						want, _ := snap.TTL(k)
						got, ok := read.TTL(k)
						require.True(t, ok)
						require.Equal(t, want, got)
					}
					check(t, read)
				})
			})
		}
	}
}
