package bloom

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/require"
)

// blockLoad returns, at full precision, the highest average number of keys per block that keeps the
// false-positive rate at or below p.
func blockLoad(p, laneSlots float64) float64 {
	low, high := 0.0, float64(maxLoad)
	for range 60 {
		if mid := (low + high) / 2; blockRate(mid, laneSlots) <= p {
			low = mid
		} else {
			high = mid
		}
	}
	return low
}

// Filters with the same parameters must have the same size in every release, or they cannot be merged.
func TestMinBlocksAgainstReference(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range testkit.Cases(t, 2000) {
		n := testkit.Amount(r, uint64(1)<<40)
		p := math.Pow(minRate, r.Float64())
		for _, slots := range []float64{laneBits, countersPerWord} {
			require.Equal(t, math.Ceil(float64(n)/blockLoad(p, slots)), minBlocks(n, p, slots), "n = %d, p = %g", n, p)
		}
	}
}
