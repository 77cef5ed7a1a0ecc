package tracker

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/require"
)

// countedResult returns the result of a key with the given owners' states, if need must acknowledge it.
func countedResult(owners []int32, states []State, need int) Result {
	count := map[State]int{}
	for _, node := range owners {
		count[states[node]]++
	}
	switch {
	case count[Acked] >= need:
		return Won
	case len(owners)-count[Failed] < need:
		return Lost
	}
	return Pending
}

// After every response, each key's result must match a recount of its owners. A result is final, so
// acknowledgments must not revive a key that a permanent error has rejected.
func TestBatchMatchesRecount(t *testing.T) {
	const keys = 12
	for seed := range testkit.Seeds(t, uint64(300)) {
		rng := rand.New(rand.NewPCG(1, seed))
		owners := []int{1, 2, 3, 5, MaxOwners}[rng.IntN(5)]
		q := Quorum{Count: 1 + rng.IntN(owners), Primaries: rng.IntN(owners + 1)}
		need := max(q.Count, q.Primaries)
		b := NewBatch(q, keys, owners)
		states := make([]State, owners+rng.IntN(5))
		for node := range states {
			if rng.IntN(2*len(states)) == 0 {
				states[node] = Failed
			}
			b.AddNode(states[node])
		}
		want := make([]Result, keys)
		for key := range want {
			for i, node := range rng.Perm(len(states))[:owners] {
				b.Owners(key)[i] = int32(node)
			}
			want[key] = countedResult(b.Owners(key), states, need)
			require.Equal(t, want[key] == Pending, b.Add(key))
		}
		b.Seal()

		called := nextCalls(b)
		for _, i := range rng.Perm(len(called)) {
			node := called[i]
			kind := []Failure{Transient, Permanent}[rng.IntN(2)]
			if fails := rng.IntN(len(called)) == 0; fails {
				states[node] = Failed
				b.Fail(node, kind)
			} else {
				states[node] = Acked
				b.Ack(node, true)
			}
			rejects := states[node] == Failed && kind == Permanent
			for _, key := range b.Keys(node) {
				switch {
				case want[key] != Pending:
				case rejects:
					want[key] = Rejected
				default:
					want[key] = countedResult(b.Owners(key), states, need)
				}
			}
			require.Equal(t, want, b.results)
			require.Equal(t, slices.Contains(want, Pending), b.Result() == Pending)
		}
	}
}
