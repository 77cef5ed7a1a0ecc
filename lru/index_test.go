package lru_test

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/distkit/distkit/internal/invariants"
	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// evictionAllocs fills a cache and returns the total allocations for many additional insertions. A
// per-insertion average would hide the occasional table rebuild.
func evictionAllocs(t *testing.T, capacity int, set func(key, value int) bool) float64 {
	if invariants.Enabled || invariants.Race || isPurego {
		t.Skip("invariant checks, the race detector and purego hashing all allocate")
	}
	key := 0
	insert := func() {
		for range 5 * capacity {
			key++
			set(key, key)
		}
	}
	// Take the lower of two runs, since the count includes other goroutines, such as timers left
	// over from earlier tests.
	return min(testing.AllocsPerRun(1, insert), testing.AllocsPerRun(1, insert))
}

func TestFullCacheAllocs(t *testing.T) {
	const capacity = 10_000
	for _, p := range policies {
		c := must(lru.New[int, int](capacity, lru.WithPolicy(p)))
		assert.Zero(t, evictionAllocs(t, capacity, c.Set), "%v", p)
	}
}

// A full shard must not rebuild its table either, even though it has lock-free readers.
func TestFullShardAllocs(t *testing.T) {
	const capacity = 10_000
	c := must(lru.NewConcurrent[int, int](capacity, lru.WithShards(1), lru.WithPolicy(lru.SIEVE)))
	assert.Zero(t, evictionAllocs(t, capacity, c.Set))
}

// Deletions adjust the overflow counts. Lookups must still find every remaining entry, even when a
// run of full groups is long or wraps around the end of the table.
func TestDeleteWithCollidingKeys(t *testing.T) {
	for _, capacity := range []int{9, 40, 300} {
		for _, sameHash := range []int{1, 4, 20} {
			c := must(lru.New[int, int](capacity, lru.WithHasher(func(key int) uint64 { return uint64(key / sameHash) })))
			r := rand.New(rand.NewPCG(uint64(capacity), uint64(sameHash)))
			held := make([]int, capacity)
			for key := 1; key < 3000; key++ {
				at := r.IntN(capacity)
				if held[at] != 0 && !c.Contains(held[at]) {
					t.Fatalf("key %d is missing (capacity %d, %d keys per hash)", held[at], capacity, sameHash)
				}
				c.Delete(held[at])
				c.Set(key, key)
				held[at] = key
			}
			check(t, c)
		}
	}
}

// Keys that are not equal to themselves cannot be looked up, but eviction, iteration and DeleteFunc
// still work on them.
func TestNaNKeysStayBounded(t *testing.T) {
	c := must(lru.New[float64, whole](10))
	for i := range uint64(1000) {
		require.True(t, c.Set(math.NaN(), whole{i}))
		require.LessOrEqual(t, c.Len(), 10)
		require.False(t, c.Contains(math.NaN()))
		check(t, c)
	}
	c.Set(math.Copysign(0, -1), whole{1})
	v, ok := c.Get(0)
	assert.True(t, ok && v[0] == 1, "0 and -0 are equal")
	assert.Equal(t, 9, c.DeleteFunc(func(k float64, _ whole) bool { return k != k }))
	assert.Equal(t, 1, c.Len())
	check(t, c)
}

// If a custom hasher returns different hashes for equal keys, lookups may miss, but Len and
// iteration must remain correct.
func TestInconsistentHasher(t *testing.T) {
	r := rand.New(rand.NewPCG(4, 4))
	c := must(lru.New[int, int](50, lru.WithHasher(func(int) uint64 { return r.Uint64N(5) << 40 })))
	for i := range 5000 {
		c.Set(i%70, i)
		if v, ok := c.Get(i % 90); ok {
			require.Equal(t, i%90, v%70)
		}
		c.Delete(i % 7)
		// Skip check, which expects every key to be reachable by lookup.
		require.LessOrEqual(t, c.Len(), 50)
		n := 0
		for range c.All() {
			n++
		}
		require.Equal(t, c.Len(), n)
	}
}
