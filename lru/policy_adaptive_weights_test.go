package lru_test

import (
	"bytes"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/assert"
)

const (
	kB = 1000
	mB = 1000 * kB
)

// weightedCaches returns a Cache, a Concurrent with one shard and a default Concurrent. They use
// the Adaptive policy, and each value is its own weight. The first two are deterministic.
func weightedCaches(seed uint64, capacity int) map[string]cache[int, int] {
	caches := map[string]cache[int, int]{
		"Cache":     must(lru.New[int, int](capacity, weighByValue, lru.WithPolicy(lru.Adaptive))),
		"one shard": must(lru.NewConcurrent[int, int](capacity, weighByValue, lru.WithShards(1))),
		"sharded":   must(lru.NewConcurrent[int, int](capacity, weighByValue)),
	}
	for _, c := range caches {
		c.Seed(seed)
	}
	return caches
}

// hitRatioAmongOneOffs reads through 3 kB values, and stores an unread value of about the given size
// at regular intervals. It returns the hit ratio for the second half of the reads.
func hitRatioAmongOneOffs(c cache[int, int], nextKey func() int, interval, size int) float64 {
	const requests = 200_000
	r := rand.New(rand.NewPCG(1, 2))
	hits := 0
	for i := range requests {
		if i%interval == 0 {
			c.Set(-1-i, size*9/10+r.IntN(size/5))
		}
		if _, ok := c.GetOrSet(nextKey(), 3*kB); ok && i >= requests/2 {
			hits++
		}
	}
	return float64(hits) / (requests / 2)
}

// The small values take less than half of the cache, but LRU would lose many of them to the large
// ones.
func TestOneOffValuesDoNotFlushCache(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	for _, oneOffs := range []struct{ interval, size int }{{100, mB}, {20, 200 * kB}} {
		for name, c := range weightedCaches(randomSeed, 64*mB) {
			r := rand.New(rand.NewPCG(3, 4))
			got := hitRatioAmongOneOffs(c, func() int { return r.IntN(8000) }, oneOffs.interval, oneOffs.size)
			assert.Greater(t, got, 0.95, "%s, %+v", name, oneOffs)
			check(t, c)
		}
	}
}

// The cache holds half of the loop's bytes, so at best half of the bytes that are read can hit.
func TestLoopOverMixedWeights(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	const rounds = 100
	weights := logNormalWeights(2000, 1)
	total := 0
	for _, w := range weights {
		total += w
	}
	for name, c := range weightedCaches(randomSeed, total/2) {
		hitBytes := 0.0
		for round := range rounds {
			for key, w := range weights {
				if _, ok := c.GetOrSet(key, w); ok && round >= rounds/2 {
					hitBytes += float64(w)
				}
			}
		}
		got := hitBytes / float64(total) / (rounds / 2)
		assert.Greater(t, got, 0.41, name)
	}
}

// Set must store each large value, but the next one should then replace it, leaving the rest of
// the cache to the popular values.
func TestLargeValuesFaceAdmission(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	for name, c := range weightedCaches(randomSeed, 32*mB) {
		rank := testkit.Zipf(1, 1, 50_000)
		got := hitRatioAmongOneOffs(c, func() int { return int(rank()) }, 100, 5*mB)
		assert.Greater(t, got, 0.75, name)

		assert.True(t, c.Set(-1, 32*mB), name)
		assert.True(t, c.Contains(-1), name)
		check(t, c)
	}
}

// A loop over small values selects the 1% window and fills the protected list. The large values that
// follow fit in the cache, so they must soon stop missing.
func TestLargeWorkingSetReplacesSmallOne(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	const warmUp, requests = 1500, 500
	for _, loop := range testkit.Size(t, []int{20_000}, []int{14_000, 20_000, 30_000}) {
		for _, values := range testkit.Size(t, []int{25}, []int{8, 25}) {
			caches := weightedCaches(randomSeed, 32*mB)
			delete(caches, "sharded") // evicts from random shards, so a few values keep missing
			for name, c := range caches {
				for i := range 150_000 {
					c.GetOrSet(i%loop, 3*kB)
				}
				misses := 0
				for i := range warmUp + requests {
					if _, ok := c.GetOrSet(-1-i%values, 25*mB/values); !ok && i >= warmUp {
						misses++
					}
				}
				assert.Zero(t, misses, "%s, %d small values, %d large ones", name, loop, values)
				check(t, c)
			}
		}
	}
}

// A loop over large values saturates their frequencies. The small values that follow fit in the
// cache, so they must stop missing.
func TestSmallWorkingSetReplacesLargeOne(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	const warmUp, requests = 100_000, 10_000
	for seed := range testkit.Seeds(t, testkit.Size[uint64](t, 2, 6)) {
		for name, c := range weightedCaches(seed, 32*mB) {
			for i := range 5000 + 500*int(seed) {
				c.GetOrSet(-1-i%64, mB)
			}
			misses := 0
			for i := range warmUp + requests {
				if _, ok := c.GetOrSet(i%1000, 8*kB); !ok && i >= warmUp {
					misses++
				}
			}
			assert.Less(t, misses, requests/50, name)
		}
	}
}

// The simulated scans that select the mode must not affect the estimates.
func TestHitRatioAtAmongOneOffs(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	replay := func(capacity int) lru.Stats {
		c := must(lru.New[int, int](capacity, weighByValue, lru.WithPolicy(lru.Adaptive), lru.WithStats()))
		c.Seed(1)
		r := rand.New(rand.NewPCG(5, 6))
		for i := range 100_000 {
			if i%20 == 0 {
				c.Set(-1-i, mB*9/10+r.IntN(mB/5))
			}
			c.GetOrSet(i/2+i%2*250, 3*kB) // each key is read twice, 500 reads apart
		}
		return c.Stats()
	}
	estimate, _ := replay(32 * mB).HitRatioAt(0.25)
	assert.InDelta(t, replay(8*mB).HitRatio(), estimate, 0.1)
}

// Parallel writers store values of very different sizes, with and without TTLs, while the cache is
// resized, saved and restored.
func TestMixedWeightsUnderLoad(t *testing.T) {
	for _, shards := range []int{1, 8} {
		c := must(lru.NewConcurrent[int, int](mB, weighByValue, lru.WithShards(shards), lru.WithStats()))
		runParallel(4, func(g int, r *rand.Rand) {
			for i := range 10_000 {
				key := r.IntN(1 + r.IntN(3000))
				weight := 500 + key%500
				if r.IntN(50) == 0 {
					weight = r.IntN(mB / 4)
				}
				switch {
				case g == 0 && i%500 == 0: // only this goroutine resizes
					capacity := 1 + r.IntN(2*mB)
					assert.NoError(t, c.Resize(capacity))
					assert.LessOrEqual(t, c.Weight(), uint64(capacity))
				case g == 1 && i%2000 == 0:
					var snapshot bytes.Buffer
					must(c.WriteTo(&snapshot))
					must(c.ReadFrom(&snapshot))
				case i%10 == 0:
					c.SetWithTTL(key, weight, time.Duration(1+r.IntN(5))*time.Millisecond)
				case i%10 == 1:
					c.Delete(key)
				default:
					c.GetOrSet(key, weight)
				}
			}
		})
		assert.LessOrEqual(t, c.Weight(), uint64(c.Cap()))
		check(t, c)
	}
}
