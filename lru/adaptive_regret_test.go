package lru_test

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/distkit/distkit/internal/testkit"
	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/assert"
)

// syntheticWorkloads returns workloads of n requests each that distinguish the policies. LRU is the
// best policy for some of them.
func syntheticWorkloads(n int) map[string][]uint64 {
	requests := func(key func(i uint64) uint64) []uint64 {
		keys := make([]uint64, n)
		for i := range keys {
			keys[i] = key(uint64(i))
		}
		return keys
	}
	rank := testkit.Zipf(1, 1, 20_000)
	flat := testkit.Zipf(2, 0.7, 20_000)
	rng := rand.New(rand.NewPCG(3, 4))
	span := uint64(n)
	reuseSoon := func(i uint64) uint64 { // two new keys, then a repeat of the first
		if i%3 == 2 {
			i -= 2
		}
		return 1<<32 + i
	}
	workloads := map[string][]uint64{
		"popular":        requests(func(uint64) uint64 { return rank() }),
		"hardly popular": requests(func(uint64) uint64 { return flat() }),
		"loop":           requests(func(i uint64) uint64 { return i % 700 }),
		"used soon":      requests(reuseSoon),
		"scans": requests(func(i uint64) uint64 {
			if i%2000 < 700 {
				return 1<<32 + i
			}
			return rank()
		}),
		"shifting": requests(func(i uint64) uint64 { return rank() + i*20/span*300 }),
		"used soon, then loop": requests(func(i uint64) uint64 {
			if i < span/2 {
				return reuseSoon(i)
			}
			return i % 700
		}),
		"popular, loop, used soon, popular": requests(func(i uint64) uint64 {
			switch i * 4 / span {
			case 1:
				return 1<<40 + i%250
			case 2:
				return reuseSoon(i)
			}
			return rank() + i*2/span
		}),
	}
	recent := make([]uint64, 0, n) // log-normal reuse distances
	for i := range span {
		key := i
		if back := int(math.Exp(5+2*rng.NormFloat64())) + 1; back <= len(recent) && rng.IntN(5) > 0 {
			key = recent[len(recent)-back]
		}
		recent = append(recent, key)
	}
	workloads["used lately"] = recent
	return workloads
}

// Adaptive must be a safe default for unknown workloads, so its hit ratio may never fall more than
// one percentage point below LRU's.
func TestAdaptiveRegretAgainstLRU(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	n, capacities := 60_000, testkit.Size(t, []int{100}, []int{20, 100, 500, 2000})
	if testkit.Slow() { // the test is single-threaded, so -race has nothing to find
		n, capacities = 5000, []int{20, 100}
	}
	for name, keys := range syntheticWorkloads(n) {
		for _, capacity := range capacities {
			got := readThroughHitRatio(lru.Adaptive, capacity, keys)
			baseline := readThroughHitRatio(lru.LRU, capacity, keys)
			t.Logf("%s, %d entries: %.2f %%, LRU %.2f %%", name, capacity, 100*got, 100*baseline)
			assert.GreaterOrEqual(t, got, baseline-0.01, "%s, %d entries", name, capacity)
		}
	}
}
