package lru_test

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/internal/invariants"
	"github.com/distkit/distkit/lru"
	"github.com/distkit/distkit/lru/internal/paged"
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
	capacity := testkit.Size(t, 2500, 10_000)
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

// forcePagedStorage makes caches of every size use paged storage for the duration of the test.
func forcePagedStorage(t *testing.T) {
	before := paged.LargestBlock
	paged.LargestBlock = 0
	t.Cleanup(func() { paged.LargestBlock = before })
}

// A cache behaves the same with paged storage as with contiguous blocks.
func TestPagedStorage(t *testing.T) {
	testkit.NotUnderRace(t)
	forcePagedStorage(t)
	for _, p := range policies {
		t.Run(p.String(), func(t *testing.T) { compareWithReference(t, p, 300, 5000, func(i int) int { return i }, nil) })
	}
	for name, opts := range map[string][]lru.Option{
		"plain":            nil,
		"weights and TTLs": {lru.WithWeigher(func(k string, _ int) uint32 { return uint32(len(k)) }), lru.WithTTL(time.Hour), lru.WithSliding()},
	} {
		for _, p := range policies {
			t.Run(name+" "+p.String(), func(t *testing.T) {
				c := must(lru.New[string, int](9000, append(opts, lru.WithPolicy(p))...))
				r := rand.New(rand.NewPCG(1, uint64(p)))
				for i := range testkit.Cases(t, 27_000) {
					k := r.IntN(13_000)
					if v, ok := c.Get(fmt.Sprint(k)); ok && v != k {
						t.Fatalf("key %d has value %d", k, v)
					}
					switch i % 8 {
					case 0:
						c.Delete(fmt.Sprint(r.IntN(13_000)))
					case 1:
						c.SetWithTTL(fmt.Sprint(k), k, time.Minute)
					default:
						c.Set(fmt.Sprint(k), k)
					}
				}
				check(t, c)

				copied := must(lru.New[string, int](9000, append(opts, lru.WithPolicy(p))...))
				_, err := copied.ReadFrom(bytes.NewReader(encode(t, c)))
				require.NoError(t, err)
				assert.Equal(t, keysOf(c.All()), keysOf(copied.All()))
				check(t, copied)
			})
		}
	}
}

// Setting the first TTL in a large cache must not allocate deadlines for the other entries or cause
// them to expire.
func TestFirstTTLWithPagedStorage(t *testing.T) {
	forcePagedStorage(t)
	c := must(lru.New[int, int](20_000))
	for i := range 20_000 {
		c.Set(i, i)
	}
	before := allocated()
	c.SetWithTTL(15_000, 0, time.Nanosecond)
	assert.Less(t, allocated()-before, uint64(1<<20))
	check(t, c)
	_, ok := c.Get(15_000)
	assert.False(t, ok)
	for i := range 20_000 {
		left, ok := c.TTL(i)
		require.Equal(t, i != 15_000, ok)
		require.True(t, !ok || left > time.Hour, "key %d has TTL %v, want more than an hour", i, left)
	}
}

// A large cache grows incrementally, so that no single insertion pays for a large allocation.
func TestGrowthAllocatesInSteps(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	for _, c := range []cache[uint64, largeValue]{must(lru.New[uint64, largeValue](1 << 18)), must(lru.NewConcurrent[uint64, largeValue](1<<18, lru.WithShards(1)))} {
		maxBytes, before := uint64(0), allocated()
		for i := range testkit.Size[uint64](t, 1<<16, 1<<17) {
			c.Set(i, largeValue{})
			if i%256 == 0 {
				now := allocated()
				maxBytes, before = max(maxBytes, now-before), now
			}
		}
		assert.Less(t, maxBytes, uint64(16<<20), "bytes allocated per 256 insertions, out of at least 40 MiB in total")
		check(t, c)
	}
}

// allocated returns the cumulative number of bytes allocated by the process.
func allocated() uint64 {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.TotalAlloc
}
