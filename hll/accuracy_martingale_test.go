package hll_test

import (
	"encoding"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/distkit/distkit/hll"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The martingale estimate depends on how the keys arrive, so check its bias and bounds for every
// way of filling a sketch.
func TestMartingaleFillMethods(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	t.Run("Sketch", func(t *testing.T) { checkFillMethods(t, hll.New, 10) })
	t.Run("ExaLogLog", func(t *testing.T) { checkFillMethods(t, hll.NewExaLogLog, 8) })
}

// martingaleSketch is a Sketch or an ExaLogLog.
type martingaleSketch[S any] interface {
	counter
	encoding.BinaryMarshaler
	encoding.BinaryUnmarshaler
	Merge(other S) error
	Reduce(precision int) error
	Reset()
	Bounds(sigmas float64) (lower, upper uint64)
	RelativeError() float64
}

// checkFillMethods tests sketches of precision p, whose sparse limit must be 192 keys.
func checkFillMethods[S martingaleSketch[S]](t *testing.T, newSketch func(int, ...hll.Option) (S, error), p int) {
	const keys = 1000
	trials := testkit.Size(t, 100, 300)
	empty := func(p int) S { return must(newSketch(p, hll.WithMartingale())) }
	add := func(s S, hs []uint64) S {
		for _, h := range hs {
			s.AddHash(h)
		}
		return s
	}
	merge := func(s S, hs []uint64, partKeys, partPrecision int) S {
		for part := range slices.Chunk(hs, partKeys) {
			require.NoError(t, s.Merge(add(empty(partPrecision), part)))
		}
		return s
	}
	reduce := func(from int, hs []uint64) S {
		s := add(empty(from), hs[:keys/2])
		require.NoError(t, s.Reduce(p))
		return add(s, hs)
	}
	for name, fill := range map[string]func(hs []uint64) S{
		"add":                    func(hs []uint64) S { return add(empty(p), hs) },
		"merge sparse":           func(hs []uint64) S { return merge(empty(p), hs, 190, p) },
		"merge dense":            func(hs []uint64) S { return merge(empty(p), hs, keys/2, p) },
		"merge higher precision": func(hs []uint64) S { return merge(empty(p), hs, keys, p+4) },
		"merge lower precision":  func(hs []uint64) S { return merge(empty(p), hs, 90, p-1) },
		"merge overlapping":      func(hs []uint64) S { return merge(add(empty(p), hs[:keys/2]), hs, keys, p+4) },
		"merge then add":         func(hs []uint64) S { return add(merge(empty(p), hs[:keys/2], keys, p+4), hs) },
		"reduce sparse":          func(hs []uint64) S { return reduce(p+4, hs) },
		"reduce dense":           func(hs []uint64) S { return reduce(p+1, hs) },
		"merge into WithDense": func(hs []uint64) S {
			return merge(must(newSketch(p, hll.WithMartingale(), hll.WithDense())), hs, 190, p)
		},
		"decode": func(hs []uint64) S {
			s := empty(p)
			require.NoError(t, s.UnmarshalBinary(must(add(empty(p), hs[:keys/2]).MarshalBinary())))
			return add(s, hs)
		},
		"reset": func(hs []uint64) S {
			s := merge(empty(p), hs, keys, p)
			s.Reset()
			return merge(s, hs, 190, p)
		},
	} {
		t.Run(name, func(t *testing.T) {
			rng := rand.New(rand.NewPCG(1, 2))
			var covered coverage
			var errs []float64 // in units of the stated error
			for range trials {
				s := fill(randomHashes(rng, keys))
				covered.add(keys, s.Bounds)
				errs = append(errs, (float64(s.Estimate())/keys-1)/s.RelativeError())
			}
			bias, _ := biasAndRMSE(errs)
			assert.InDelta(t, 0, bias, 3/math.Sqrt(float64(trials)), "bias")
			covered.assertAtLeast(t, normalCoverage)
		})
	}
}
