package lru_test

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/distkit/distkit/internal/testkit"
	"github.com/distkit/distkit/lru"
)

// logNormalWeights returns n weights with a median of 4 kB.
func logNormalWeights(n int, sigma float64) []int {
	r := rand.New(rand.NewPCG(1, 2))
	weights := make([]int, n)
	for i := range weights {
		weights[i] = 1 + int(min(4*kB*math.Exp(sigma*r.NormFloat64()), 4*mB))
	}
	return weights
}

// weightedHitRatios requests keys from c, and returns the fractions of requests and of bytes that
// were hits. Measuring outside the timed loop keeps the results independent of b.N.
func weightedHitRatios(c *lru.Concurrent[int, int], keys, weights []int) (requests, bytes float64) {
	var hits, hitBytes, totalBytes float64
	for _, key := range keys {
		totalBytes += float64(weights[key])
		if _, hit := c.GetOrSet(key, weights[key]); hit {
			hits++
			hitBytes += float64(weights[key])
		}
	}
	return hits / float64(len(keys)), hitBytes / totalBytes
}

func BenchmarkWeighted(b *testing.B) {
	const n = 1 << 18
	requests := make([]int, 2*n)
	rank := testkit.Zipf(1, 0.8, n-1)
	for i := range requests {
		requests[i] = int(rank())
	}
	keys, counted := requests[:n], requests[n:]
	for _, tc := range []struct {
		name     string
		weights  []int
		capacity int
	}{
		{"sigma=1/capacity=4MB", logNormalWeights(n, 1), 4 * mB},
		{"sigma=1/capacity=64MB", logNormalWeights(n, 1), 64 * mB},
		{"sigma=2/capacity=64MB", logNormalWeights(n, 2), 64 * mB},
		{"large=1%/capacity=64MB", slices.Repeat(append(logNormalWeights(99, 1), mB), n/100+1), 64 * mB},
	} {
		weights := tc.weights
		warmCache := func() *lru.Concurrent[int, int] {
			c := must(lru.NewConcurrent[int, int](tc.capacity, weighByValue))
			for _, key := range keys {
				c.GetOrSet(key, weights[key])
			}
			return c
		}
		b.Run("op=hit/"+tc.name, func(b *testing.B) {
			c := warmCache()
			cached := slices.DeleteFunc(slices.Clone(keys), func(key int) bool { return !c.Contains(key) })
			for i := 0; b.Loop(); i++ {
				c.Get(cached[i%len(cached)])
			}
		})
		b.Run("op=insert/"+tc.name, func(b *testing.B) {
			c := warmCache()
			for i := 0; b.Loop(); i++ {
				c.Set(n+i, weights[i%n])
			}
		})
		b.Run("op=GetOrSet/"+tc.name, func(b *testing.B) {
			c := warmCache()
			hits, byteHits := weightedHitRatios(c, counted, weights)
			for i := 0; b.Loop(); i++ {
				key := keys[i%n]
				c.GetOrSet(key, weights[key])
			}
			b.ReportMetric(100*hits, "%hits")
			b.ReportMetric(100*byteHits, "%byte-hits")
		})
	}
}

// Each operation evicts up to a million small entries, and should take time proportional to
// that number.
func BenchmarkMassEviction(b *testing.B) {
	const entries, small = 1_000_000, 200
	for _, tc := range []struct {
		name  string
		evict func(c *lru.Concurrent[int, int])
	}{
		{"op=Set", func(c *lru.Concurrent[int, int]) {
			c.Set(-1, 100*mB)
			c.Set(-2, 100*mB)
		}},
		{"op=Resize", func(c *lru.Concurrent[int, int]) { _ = c.Resize(small) }},
	} {
		b.Run(tc.name, func(b *testing.B) {
			for b.Loop() {
				b.StopTimer()
				c := must(lru.NewConcurrent[int, int](entries*small, weighByValue, lru.WithShards(1), lru.WithStats()))
				for key := range entries {
					c.Set(key, small+key%2)
				}
				b.StartTimer()
				tc.evict(c)
			}
		})
	}
}
