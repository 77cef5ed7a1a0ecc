package testkit

import (
	"iter"
	"math/bits"
	"math/rand/v2"
	"testing"

	"golang.org/x/exp/constraints"
)

// Seeds yields the seeds 0 through n-1. If the test fails in the loop, it logs the first failing
// seed.
func Seeds[N constraints.Integer](t testing.TB, n N) iter.Seq[N] {
	return loggedRange(t, "seed", n)
}

// Cases is like [Seeds], but for loops whose iterations share one random number generator.
func Cases[N constraints.Integer](t testing.TB, n N) iter.Seq[N] {
	return loggedRange(t, "random case", n)
}

// loggedRange yields 0 through n-1, and logs the iteration in which the test fails, labeled with
// noun.
func loggedRange[N constraints.Integer](t testing.TB, noun string, n N) iter.Seq[N] {
	return func(yield func(N) bool) {
		var i N
		failed := t.Failed()
		inBody := false
		defer func() {
			if inBody && !t.Skipped() { // the loop body called FailNow or panicked
				t.Logf("failed with %s %d", noun, i)
			}
		}()
		for more := true; more && i < n; i++ {
			inBody = true
			more = yield(i)
			inBody = false
			if !failed && t.Failed() {
				failed = true
				t.Logf("failed with %s %d", noun, i)
			}
		}
	}
}

// Amount returns a random number in [0, n), biased toward small values: 50% of draws are uniform,
// 25% have a random order of magnitude, and 25% are below 4. Uniform draws from a large range would
// almost never hit 0 or 1, where boundary bugs are most common.
func Amount[N constraints.Integer](rnd *rand.Rand, n N) N {
	limit := uint64(n)
	switch rnd.IntN(4) {
	case 0:
		limit = min(limit, 4)
	case 1:
		limit >>= rnd.IntN(bits.Len64(limit))
	}
	return N(rnd.Uint64N(limit))
}
