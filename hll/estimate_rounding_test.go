package hll

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// Up to maxExactTokens, the estimate must round to the token count. The cases include both
// extremes: the estimate is highest if no token has zeros, and lowest if every token has the
// maximum number.
func TestTokenEstimateRounding(t *testing.T) {
	for n := range uint32(maxExactTokens + 1) {
		for _, c := range []zeroCounts{
			{0: n},
			{maxTokenZeros - 1: n},
			{0: n - n/2, 1: n/2 - n/4, 2: n / 4},
			{0: n - min(n, 1), maxTokenZeros - 1: min(n, 1)},
		} {
			require.EqualValues(t, n, roundEstimate(tokenEstimate(int(n), &c)), "%v", c)
		}
	}
	require.EqualValues(t, 12_001, roundEstimate(tokenEstimate(12_000, &zeroCounts{0: 12_000})), "above maxExactTokens, the estimate can exceed the token count")
}
