package lru_test

import (
	"math"
	"runtime"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// newConcurrentWithCPUs creates a cache as if the machine had the given number of CPUs.
func newConcurrentWithCPUs(cpus, capacity int, opts ...lru.Option) *lru.Concurrent[uint64, uint64] {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(cpus))
	return must(lru.NewConcurrent[uint64, uint64](capacity, opts...))
}

func constantWeight(weight uint32) lru.Option {
	return lru.WithWeigher(func(uint64, uint64) uint32 { return weight })
}

// hitRatioOf replays keys against c, setting each key on a miss, and returns the hit ratio.
func hitRatioOf(c *lru.Concurrent[uint64, uint64], keys []uint64) float64 {
	c.Seed(randomSeed)
	hits := 0
	for _, key := range keys {
		if _, had := c.GetOrSet(key, 0); had {
			hits++
		}
	}
	return float64(hits) / float64(len(keys))
}

// The hit ratio should not depend on the number of CPUs. bench/lru runs the same test on recorded
// traces.
func TestHitRatioAcrossCPUCounts(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	testkit.NotUnderRace(t)
	zipf := testkit.Zipf(1, 0.9, 100_000)
	keys := make([]uint64, testkit.Size(t, 30_000, 100_000))
	for i := range keys {
		keys[i] = zipf()
	}

	for name, c := range map[string]struct {
		capacity int
		opts     []lru.Option
	}{
		"64 MB, values of 1 MB":   {64_000_000, []lru.Option{constantWeight(1_000_000)}},
		"64 MB, values of 100 kB": {64_000_000, []lru.Option{constantWeight(100_000)}},
		"the same in kilobytes":   {64_000, []lru.Option{constantWeight(100)}},
		"1 GB, values of 10 MB":   {1_000_000_000, []lru.Option{constantWeight(10_000_000)}},
		"1,000 entries":           {1000, nil},
	} {
		want := hitRatioOf(newConcurrentWithCPUs(2, c.capacity, c.opts...), keys)
		for _, cpus := range testkit.Size(t, []int{192}, []int{1, 16, 192}) {
			got := hitRatioOf(newConcurrentWithCPUs(cpus, c.capacity, c.opts...), keys)
			assert.InDelta(t, want, got, 0.02, "%s, %d CPUs", name, cpus)
		}
	}
}

// startProcessors makes the runtime allocate the given number of processors and their garbage
// collection workers. It never frees them, so they would count toward the first measurement.
func startProcessors(cpus int) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(cpus))
	runtime.GC()
}

func TestMemoryAcrossCPUCounts(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	testkit.NotUnderRace(t)
	startProcessors(192)
	memory := func(cpus, capacity, entries int, opts ...lru.Option) uint64 {
		build := func() any {
			c := newConcurrentWithCPUs(cpus, capacity, opts...)
			for key := range uint64(entries) {
				c.Set(key, 0)
			}
			return c
		}
		return testkit.WithoutNewThreads(func() uint64 { return testkit.LiveBytes(build) })
	}

	for _, capacity := range []int{1000, 20_000, 70_000} {
		assert.InEpsilon(t, memory(2, capacity, capacity), memory(192, capacity, capacity), 0.15, "full with %d entries", capacity)
	}
	for _, unlimited := range []int{math.MaxInt32, math.MaxInt} {
		assert.Less(t, memory(192, unlimited, 1000), uint64(400_000), "capacity %d", unlimited)
		assert.Less(t, memory(192, unlimited, 1000, constantWeight(1)), uint64(400_000), "weighted capacity %d", unlimited)
	}
	assert.Less(t, memory(192, 10_000_000, 0), uint64(1_500_000), "empty")
}

var weighByValue = lru.WithWeigher(func(_, value int) uint32 { return pinZero(value) })

// A value as large as a shard must displace the oldest entries of the whole cache, not all those of
// one shard. It must then stay cached about as long as any other entry.
func TestLargeValueEvictsAcrossShards(t *testing.T) {
	const entries, shards, large = 1600, 8, -1
	for _, p := range []lru.Policy{lru.LRU, lru.Adaptive} {
		c := must(lru.NewConcurrent[int, int](entries, weighByValue, lru.WithShards(shards), lru.WithPolicy(p)))
		for key := range entries {
			c.Set(key, 1)
		}
		c.Set(large, entries/shards)
		lost := 0
		for key := entries / 2; key < entries; key++ {
			if !c.Contains(key) {
				lost++
			}
		}
		assert.Zero(t, lost, "%v: entries evicted from the newer half", p)

		for key := range entries / 4 {
			c.Set(entries+key, 1)
		}
		assert.True(t, c.Contains(large), "%v evicted the large value early", p)
		assert.NoError(t, c.Check())
	}
}

// Making room for a value that grows must not evict that value, even if it is the oldest.
func TestGrowingValueIsNotEvicted(t *testing.T) {
	const capacity = 200
	for _, shards := range []int{2, 8} {
		c := must(lru.NewConcurrent[int, int](capacity, weighByValue, lru.WithShards(shards), lru.WithPolicy(lru.FIFO)))
		for key := range capacity {
			c.Set(key, 1)
			c.Set(-1-key, 0) // pinned, so a shard can have many entries but none to evict
		}
		for _, weight := range []int{capacity / 2, capacity} {
			_, stored := c.Update(0, func(_ int, ok bool) (int, lru.Action) { return weight, putIf(ok) })
			require.True(t, stored, "%d shards, weight %d", shards, weight)
		}
		assert.Equal(t, capacity+1, c.Len())
		assert.NoError(t, c.Check())
	}
}
