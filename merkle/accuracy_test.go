package merkle_test

import (
	"math/rand/v2"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/merkle"
	"github.com/stretchr/testify/assert"
)

// disjointTrees splits d random entries between two trees. The first ours entries go to a and the
// rest to b.
func disjointTrees(t *testing.T, rng *rand.Rand, ours, d int) (a, b *merkle.Tree) {
	a, b = newTree(t), newTree(t)
	for i := range d {
		if i < ours {
			a.PutHash(rng.Uint64(), rng.Uint64())
		} else {
			b.PutHash(rng.Uint64(), rng.Uint64())
		}
	}
	return a, b
}

// Measure how many cells are needed per difference. The ratio approaches 1.35 for large differences
// (Yang, Gilad and Alizadeh) and is somewhat higher for small ones.
func TestCellsPerDifference(t *testing.T) {
	const trials = 200
	for d, limit := range map[int]float64{1: 1, 4: 1.9, 10: 1.85, 20: 1.75, 30: 1.7} {
		rng := rand.New(rand.NewPCG(51, uint64(d)))
		sum := 0
		for range trials {
			a, b := disjointTrees(t, rng, d/3, d)
			n := 1
			for n < 64 && !merkle.Decodes(a, b, n) {
				n++
			}
			sum += n
		}
		mean := float64(sum) / float64(trials*d)
		t.Logf("%d differences: %.2f cells each", d, mean)
		assert.GreaterOrEqual(t, mean, 1.0)
		assert.LessOrEqual(t, mean, limit)
	}
}

// Peeling cannot separate two entries that map to the same subset of the 64 cells. Such collisions
// should account for nearly all decoding failures when there are few differences. A given pair
// collides with probability q = 9.25e-6, the product over all cells i of p^2 + (1-p)^2, where p =
// 1/(1+i/2).
func TestSketchFailureRate(t *testing.T) {
	rng := rand.New(rand.NewPCG(53, 54))
	q := 1.0
	for i := range 64 {
		p := 2 / float64(i+2)
		q *= p*p + (1-p)*(1-p)
	}
	assert.InDelta(t, 9.25e-6, q, 1e-8)
	const trials, d = 10_000, 16
	failed := 0
	for range trials {
		if a, b := disjointTrees(t, rng, d/2, d); !merkle.Decodes(a, b, 64) {
			failed++
		}
	}
	rate := float64(failed) / trials
	lo, hi := testkit.RateBounds(q*d*(d-1)/2, trials, 5)
	t.Logf("%d of %d trials failed: rate %.2g, predicted %.2g", failed, trials, rate, q*d*(d-1)/2)
	assert.GreaterOrEqual(t, rate, max(0, lo))
	assert.LessOrEqual(t, rate, hi)
}

// An estimate from 64 cell counts behaves like the mean of 63 squared normal variables, so its
// relative standard deviation is sqrt(2/63), or 18%. At least 99% of estimates must be within a
// factor of 2.5 of the true value.
func TestEstimateAccuracy(t *testing.T) {
	testkit.NotUnderRace(t)
	const trials = 1000
	for _, d := range []int{40, 300} {
		for cells, limit := range map[int]float64{64: 0.21, 32: 0.30} {
			rng := rand.New(rand.NewPCG(uint64(d), uint64(cells)))
			var ratios []float64
			good := 0
			for range trials {
				a, b := disjointTrees(t, rng, rng.IntN(d), d)
				r := float64(merkle.Estimate(a, b, cells)) / float64(d)
				ratios = append(ratios, r)
				if 0.4 <= r && r <= 2.5 {
					good++
				}
			}
			mean, sd := testkit.MeanSD(ratios)
			t.Logf("%d differences, %d counts: mean %.3f, deviation %.3f, %d of %d within [0.4, 2.5]", d, cells, mean, sd, good, trials)
			assert.InDelta(t, 1, mean, 0.15)
			assert.LessOrEqual(t, sd, limit)
			assert.GreaterOrEqual(t, good, trials*99/100)
		}
	}
}
