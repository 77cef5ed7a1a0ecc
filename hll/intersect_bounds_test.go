package hll_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/distkit/distkit/hll"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// randomSketch returns a simulated sketch with about n keys. It samples each register from its
// distribution, so the cost does not depend on n.
func randomSketch(rng *rand.Rand, p uint8, n float64) *hll.Sketch {
	registers := make([]uint8, 1<<p)
	for i := range registers {
		rank := math.Ceil(math.Log2(n / float64(len(registers)) / rng.ExpFloat64()))
		registers[i] = uint8(min(max(rank, 0), float64(65-p)))
	}
	return hll.FromRegisters(registers, p)
}

// coverage counts how often the 1-, 2- and 3-sigma intervals contain the true value.
type coverage struct {
	trials int
	within [3]int
}

func (c *coverage) add(truth float64, bounds func(sigmas float64) (lower, upper uint64)) {
	c.trials++
	for i := range c.within {
		if lower, upper := bounds(float64(i + 1)); float64(lower) <= truth && truth <= float64(upper) {
			c.within[i]++
		}
	}
}

func (c *coverage) assertAtLeast(t *testing.T, shares [3]float64) {
	t.Helper()
	for i, want := range shares {
		low, _ := testkit.RateBounds(want, c.trials, 3)
		assert.GreaterOrEqual(t, float64(c.within[i])/float64(c.trials), low, "%d sigmas", i+1)
	}
}

var normalCoverage = [3]float64{0.683, 0.954, 0.997}

// The error of an overlap estimate varies most sharply when the overlap is close to zero or close
// to an entire set, so check the bounds there.
func TestOverlapBoundsAtExtremes(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	testkit.NotUnderRace(t)
	for _, c := range []struct {
		p                  uint8
		onlyA, onlyB, both float64
	}{
		{12, 19_800, 19_800, 200},
		{12, 19_700, 19_700, 300},
		{12, 100, 1e6, 0},
		{8, 1e5, 1e5, 0},
		{8, 1e5, 1e5, 1e4},
		{8, 0, 0, 1e5},
		{8, 8e18, 8e18, 2e18},
		{4, 1e5, 1e5, 1e4},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(1, 2))
			var covered coverage
			for range numTrials(t, 100, 1000) {
				both := randomSketch(rng, c.p, c.both)
				a := must(hll.Union(both, randomSketch(rng, c.p, c.onlyA)))
				b := must(hll.Union(both, randomSketch(rng, c.p, c.onlyB)))
				o := must(hll.Intersect(a, b))
				covered.add(c.both, func(sigmas float64) (uint64, uint64) { return o.Bounds(int(c.p), sigmas) })
			}
			covered.assertAtLeast(t, normalCoverage)
		})
	}
}

// Even with very few registers, the upper bound must not exceed the size of the union.
func TestOverlapBoundsAtLowPrecision(t *testing.T) {
	_, upper := hll.Overlap{OnlyA: 1000, OnlyB: 1000}.Bounds(4, 6)
	require.LessOrEqual(t, upper, uint64(2000))
}

// The bounds must contain the true overlap with the documented probability.
func TestOverlapBounds(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	testkit.NotUnderRace(t)
	trials := numTrials(t, 100, 1000)
	for _, c := range []struct {
		p int
		n [3]int
	}{
		{12, [3]int{10_000, 10_000, 10_000}},
		{12, [3]int{50_000, 5_000, 500}},
		{10, [3]int{0, 20_000, 5_000}},
		{9, [3]int{3_000, 3_000, 30_000}},
		{14, [3]int{500, 500, 500}}, // both sketches are sparse
	} {
		within := [3]int{}
		for trial := range trials {
			a, b := overlapping(rand.New(rand.NewPCG(uint64(trial), 61)), c.p, c.n[0], c.n[1], c.n[2])
			o := must(hll.Intersect(a, b))
			for i := range within {
				if lower, upper := o.Bounds(c.p, float64(i+1)); lower <= uint64(c.n[2]) && uint64(c.n[2]) <= upper {
					within[i]++
				}
			}
		}
		for i, want := range []float64{0.683, 0.954, 0.997} {
			low, high := testkit.RateBounds(want, trials, 4)
			got := float64(within[i]) / float64(trials)
			require.GreaterOrEqual(t, got, low-0.01, "%v within %d sigmas", c, i+1)
			if c.p < 14 { // the bounds are conservative for sparse sketches
				require.LessOrEqual(t, got, high+0.01, "%v within %d sigmas", c, i+1)
			}
		}
	}
	// Small sets have a larger error in dense sketches than in sparse ones, and the bounds must
	// cover that too.
	missed := 0
	for trial := range uint64(trials) {
		a, b := must(hll.New(14, hll.WithDense())), must(hll.New(14, hll.WithDense()))
		for h := range uint64(3000) {
			a.AddHash(trial<<32 + h)
			b.AddHash(trial<<32 + h + 1000)
		}
		if lower, upper := must(hll.Intersect(a, b)).Bounds(14, 3); lower > 2000 || upper < 2000 {
			missed++
		}
	}
	require.LessOrEqual(t, missed, 2+trials/100)
	for _, o := range []hll.Overlap{{}, {OnlyA: 1}, {Both: 1}, {OnlyA: 3, OnlyB: 1e6}} {
		lower, upper := o.Bounds(14, 2)
		require.LessOrEqual(t, lower, uint64(o.Both))
		require.LessOrEqual(t, upper, uint64(o.Both)+50, "%v", o)
	}
	lower, upper := hll.Overlap{OnlyA: 40_000, OnlyB: 40_000}.Bounds(12, 2)
	require.Zero(t, lower)
	require.Positive(t, upper)
	lower, upper = hll.Overlap{OnlyA: 1e5, OnlyB: 1e5, Both: 1e5}.Bounds(12, -1)
	require.Equal(t, [2]uint64{1e5, 1e5}, [2]uint64{lower, upper})
	for _, o := range []hll.Overlap{{Both: 1e300}, {OnlyA: 1e20, OnlyB: 1e20, Both: 1e20}} {
		lower, upper = o.Bounds(12, 2)
		require.LessOrEqual(t, lower, upper)
	}
	lower, upper = hll.Overlap{OnlyA: 1e5, OnlyB: 1e5, Both: 1e5}.Bounds(99, 2)
	require.Equal(t, [2]uint64{0, math.MaxUint64}, [2]uint64{lower, upper})
}
