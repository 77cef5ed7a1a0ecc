package bloom_test

import (
	"fmt"
	"math"
	"math/bits"
	"testing"

	"github.com/distkit/distkit/bloom"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/internal/hash64"
	"github.com/stretchr/testify/assert"
)

// The measured false-positive rate must match the requested rate and the filter's own estimate.
func TestFilterRate(t *testing.T) {
	n, queries := 400_000, 4_000_000
	if testkit.Slow() || !testkit.Long(t) {
		n, queries = 50_000, 400_000
	}
	for _, p := range []float64{0.3, 0.05, 0.01, 1e-3, 1e-4} {
		for name, newFilter := range map[string]func(uint64, float64, ...bloom.Option) (*bloom.Filter, error){
			"New": bloom.New, "NewParquet": bloom.NewParquet,
		} {
			t.Run(fmt.Sprintf("%s/p=%g", name, p), func(t *testing.T) {
				f := must(newFilter(uint64(n), p))
				for i := range n {
					f.AddHash(hash64.Integer(i))
				}
				found := falsePositiveRate(f, n, queries)
				_, high := testkit.RateBounds(1.03*p, queries, 4)
				low, _ := testkit.RateBounds(0.94*p, queries, 4)
				assert.Less(t, found, high)
				assert.Greater(t, found, low)

				estimated := f.EstimatedFPR()
				low, high = testkit.RateBounds(estimated, queries, 5)
				assert.True(t, low <= found && found <= high, "estimated rate %g, measured %g", estimated, found)
				assert.InEpsilon(t, n, f.EstimatedCount(), 0.01+3/math.Sqrt(float64(n)))
			})
		}
	}
}

// falsePositiveRate returns the fraction of the absent keys n, n+1, ... that f reports as present.
func falsePositiveRate(f *bloom.Filter, n, queries int) float64 {
	found := 0
	hs, out := make([]uint64, 1000), make([]bool, 1000)
	for q := 0; q < queries; q += len(hs) {
		for i := range hs {
			hs[i] = hash64.Integer(n + q + i)
		}
		found += f.ContainsHashes(out, hs)
	}
	return float64(found) / float64(queries)
}

// The rate must hold for poorly distributed hashes: one of 64 shards, selected by the high or low
// bits, and seven patterns of unhashed integer IDs. Without remixing, the false-positive rate for
// these inputs would be 25% or even 100%.
func TestFilterRateWithSkewedHashes(t *testing.T) {
	const n, p = 40_000, 0.01
	shard := func(match func(h uint64) bool) func(i int) uint64 {
		next := 0
		return func(int) uint64 {
			for {
				next++
				if h := hash64.Integer(next); match(h) {
					return h
				}
			}
		}
	}
	for name, key := range map[string]func(i int) uint64{
		"high bits":    shard(func(h uint64) bool { return h>>58 == 17 }),
		"low bits":     shard(func(h uint64) bool { return h&63 == 17 }),
		"i":            func(i int) uint64 { return uint64(i) },
		"i<<32":        func(i int) uint64 { return uint64(i) << 32 },
		"i<<44":        func(i int) uint64 { return uint64(i) << 44 },
		"1024 i":       func(i int) uint64 { return uint64(i) * 1024 },
		"bit-reversed": func(i int) uint64 { return bits.Reverse64(uint64(i)) },
		"i*(2^32+1)":   func(i int) uint64 { return uint64(i) * (1<<32 + 1) },
		"^i":           func(i int) uint64 { return ^uint64(i) },
	} {
		t.Run(name, func(t *testing.T) {
			f := must(bloom.New(n, p))
			for i := range n {
				f.AddHash(key(i))
			}
			found := 0
			const queries = 100_000
			for i := range queries {
				if f.ContainsHash(key(n + i)) {
					found++
				}
			}
			low, _ := testkit.RateBounds(0.9*p, queries, 4)
			_, high := testkit.RateBounds(1.05*p, queries, 4)
			rate := float64(found) / queries
			assert.True(t, low < rate && rate < high, "rate %g", rate)
		})
	}
}
