package hll_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/distkit/distkit/hll"
	"github.com/distkit/distkit/internal/testkit"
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

// Inclusion-exclusion often estimates a small overlap as zero. The likelihood search starts from
// that estimate and must not get stuck there.
func TestIntersectSmallOverlap(t *testing.T) {
	testkit.NotUnderRace(t)
	rng := rand.New(rand.NewPCG(3, 4))
	for range testkit.Cases(t, 100) {
		both := randomSketch(rng, 12, 700)
		a := must(hll.Union(both, randomSketch(rng, 12, 20_000)))
		b := must(hll.Union(both, randomSketch(rng, 12, 20_000)))
		require.Greater(t, must(hll.Intersect(a, b)).Both, 50.0)
	}
}

// Verify the coverage probabilities quoted in the documentation of Sketch.Bounds.
func TestBoundsAtLowPrecisions(t *testing.T) {
	testkit.NotUnderRace(t)
	for p, want := range map[uint8][3]float64{
		4: {0.675, 0.92, 0.975},
		5: {0.675, 0.935, 0.986},
		6: {0.68, 0.945, 0.991},
		7: {0.68, 0.948, 0.994},
		8: {0.68, 0.95, 0.995},
	} {
		t.Run(fmt.Sprint(p), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(5, 6))
			var covered coverage
			for range numTrials(t, 2000, 20_000) {
				covered.add(1e6, randomSketch(rng, p, 1e6).Bounds)
			}
			covered.assertAtLeast(t, want)
		})
	}
}

// Even with very few registers, the upper bound must not exceed the size of the union.
func TestOverlapBoundsAtLowPrecision(t *testing.T) {
	_, upper := hll.Overlap{OnlyA: 1000, OnlyB: 1000}.Bounds(4, 6)
	require.LessOrEqual(t, upper, uint64(2000))
}
