package lru_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// policies lists the policies that have a simulator.
var policies = []lru.Policy{lru.LRU, lru.FIFO, lru.LIFO, lru.MRU, lru.LFU, lru.Random, lru.SIEVE, lru.S3FIFO, lru.Adaptive}

// mixedWorkload returns n keys that mix typical access patterns: a shifting hot set, scans and
// loops.
func mixedWorkload(n, capacity int) []uint64 {
	zipf := testkit.Zipf(uint64(capacity), 0.9, uint64(5*capacity+3))
	r := rand.New(rand.NewPCG(uint64(capacity), 3))
	keys := make([]uint64, 0, n)
	for scan := uint64(1 << 32); len(keys) < n; {
		shift := uint64(len(keys) * 4 / n * capacity)
		switch r.IntN(3 * capacity) {
		case 0:
			for range 2 * capacity {
				scan++
				keys = append(keys, scan)
			}
		case 1:
			for i := range 3 * uint64(capacity+1) {
				keys = append(keys, 1<<40+i%uint64(capacity+1))
			}
		default:
			keys = append(keys, zipf()+shift)
		}
	}
	return keys[:n]
}

// For up to 20,000 read-through requests, the cache and the simulator must agree on every hit and
// miss.
func TestPolicyHitsMatchSimulator(t *testing.T) {
	testkit.NotUnderRace(t)
	for _, p := range policies {
		for _, capacity := range []int{1, 2, 3, 10, 100, 1000} {
			t.Run(fmt.Sprintf("%v/%d", p, capacity), func(t *testing.T) {
				c := must(lru.New[uint64, uint64](capacity, lru.WithPolicy(p), lru.WithStats()))
				ref := newReference[uint64, uint64](p, capacity, nil)
				seedBoth(ref, c)
				hits := uint64(0)
				n := 20_000
				if p == lru.Adaptive && capacity > 10 { // the Adaptive simulator is slow because its shadow caches also use linear search
					n = 10_000
				}
				n = testkit.Size(t, n/4, n)
				if testkit.Slow() {
					n = 2000
				}
				for i, k := range mixedWorkload(n, capacity) {
					_, want := ref.entries[k]
					_, got := c.Get(k)
					if want != got {
						t.Fatalf("request %d of key %d: hit is %v, want %v", i, k, got, want)
					}
					if want {
						ref.get(k)
						hits++
						continue
					}
					ref.set(k, uint64(i))
					c.Set(k, uint64(i))
				}
				require.Equal(t, hits, c.Stats().Hits)
				require.Equal(t, ref.sim.ghostHits(), c.Stats().GhostHits)
				require.Greater(t, hits, uint64(0))
				requireMatchesReference(t, ref, c)
				check(t, c)
			})
		}
	}
}

func TestPoliciesMatchReference(t *testing.T) {
	testkit.NotUnderRace(t)
	number := func(i int) int { return i }
	weights := func(maxWeight int) func(int, int) uint32 {
		return func(_, v int) uint32 { return uint32(v % maxWeight) }
	}
	for _, p := range policies[1:] { // LRU is tested separately
		t.Run(p.String(), func(t *testing.T) {
			for capacity, n := range map[int]int{1: 1000, 2: 2000, 3: 2000, 20: 5000, 300: 3000} {
				if testkit.Slow() {
					n /= 4
				}
				compareWithReference(t, p, capacity, n, number, nil)
				compareWithReference(t, p, capacity, n, number, weights(capacity+2)) // includes pinned (weight 0) and oversized entries
				compareWithReference(t, p, capacity, n, number, weights(4))
			}
			compareWithReference(t, p, 50, 5000, func(i int) string { return fmt.Sprint(i) }, nil)
			if p == lru.S3FIFO || p == lru.Adaptive {
				return // these policies identify evicted keys by hash alone
			}
			compareWithReference(t, p, 60, 3000, number, weights(9), lru.WithHasher(func(k int) uint64 { return uint64(k) % 3 << 57 }))
		})
	}
}

// Each Set evicts one of 101 entries at random, so each of the first entries survives 100
// evictions with a probability of (1 - 1/101)^100.
func TestRandomEvictsUniformly(t *testing.T) {
	const trials, n = 400, 101
	survivors := 0
	for seed := range uint64(trials) {
		c := must(lru.New[int, int](n, lru.WithPolicy(lru.Random)))
		lru.Seed(c, seed)
		for i := range n + 100 {
			c.Set(i, i)
		}
		for i := range n {
			if c.Contains(i) {
				survivors++
			}
		}
	}
	const want = 0.3697 // (100/101)^100
	lo, hi := testkit.RateBounds(want, trials*n, 5)
	rate := float64(survivors) / (trials * n)
	assert.True(t, lo < rate && rate < hi, "%v survive, want %v to %v", rate, lo, hi)
}

func TestRandomIsSeededPerCache(t *testing.T) {
	survivors := func() (keys []int) {
		c := must(lru.New[int, int](100, lru.WithPolicy(lru.Random)))
		for i := range 300 {
			c.Set(i, i)
		}
		return keysOf(c.All())
	}
	assert.NotEqual(t, survivors(), survivors())
}

// This is the pathological case from the SIEVE documentation. After 1,000 entries are read five
// times each, every new key is read twice, 200 keys apart. LRU hits on every second read, but SIEVE
// almost never does.
func TestSIEVECanFreeze(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	const n = 100_000
	ratio := func(p lru.Policy) float64 {
		c := must(lru.New[uint64, uint64](1000, lru.WithPolicy(p), lru.WithStats()))
		lru.Seed(c, randomSeed)
		for range 5 {
			for k := range uint64(1000) {
				c.GetOrSet(k, 0)
			}
		}
		before := c.Stats().Hits
		for i := range uint64(n) {
			c.GetOrSet(1000+i, 0)
			c.GetOrSet(1000+i-200, 0)
		}
		return float64(c.Stats().Hits-before) / (2 * n)
	}
	assert.InDelta(t, 0.499, ratio(lru.LRU), 0.002)
	assert.Less(t, ratio(lru.SIEVE), 0.05)
	assert.Greater(t, ratio(lru.Adaptive), 0.45, "Adaptive should recover")
}

// No policy can beat the optimal offline policy (Belady 1966), which keeps the keys whose next
// access is soonest. This variant may also decline to admit the requested key.
func TestPoliciesBoundedByBelady(t *testing.T) {
	testkit.NotUnderRace(t)
	for _, capacity := range []int{1, 10, 100} {
		keys := mixedWorkload(10_000, capacity)
		next := make([]int, len(keys)) // index of the next request for the same key
		last := map[uint64]int{}
		for i := len(keys) - 1; i >= 0; i-- {
			next[i] = len(keys)
			if at, ok := last[keys[i]]; ok {
				next[i] = at
			}
			last[keys[i]] = i
		}
		held, best := map[uint64]int{}, uint64(0)
		for i, k := range keys {
			if _, ok := held[k]; ok {
				best++
			}
			held[k] = next[i]
			for len(held) > capacity {
				latest := k
				for other, at := range held {
					if at > held[latest] {
						latest = other
					}
				}
				delete(held, latest)
			}
		}
		for _, p := range policies {
			c := must(lru.New[uint64, uint64](capacity, lru.WithPolicy(p), lru.WithStats()))
			for i, k := range keys {
				c.GetOrSet(k, uint64(i))
			}
			require.LessOrEqual(t, c.Stats().Hits, best, p)
		}
		require.Greater(t, best, uint64(0))
	}
}
