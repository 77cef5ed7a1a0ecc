package expr_test

import (
	"math/rand/v2"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/quorum/expr"
	"github.com/stretchr/testify/require"
)

var names = []string{"a", "b", "c", "d", "e", "f", "g"}

// reference pairs an expression with an independent implementation of its quorum test. Sets are
// bitmasks in which bit i represents names[i].
type reference struct {
	expr.Expr
	isQuorum func(set int) bool
}

// randomExpr returns a random expression over the first n names. A node may appear more than once.
func randomExpr(rng *rand.Rand, n, depth int) reference {
	if depth == 0 || rng.IntN(4) == 0 {
		i := rng.IntN(n)
		return reference{expr.Node(names[i]), func(set int) bool { return set>>i&1 == 1 }}
	}
	if rng.IntN(6) == 0 {
		return randomWeighted(rng, n)
	}
	m := 1 + rng.IntN(4)
	k := 1 + rng.IntN(m)
	operands := make([]reference, m)
	exprs := make([]expr.Expr, m)
	for i := range operands {
		operands[i] = randomExpr(rng, n, depth-1)
		exprs[i] = operands[i].Expr
	}
	e := expr.Choose(k, exprs...)
	switch {
	case k == m:
		e = expr.All(exprs...)
	case k == 1:
		e = expr.Any(exprs...)
	case k == m/2+1:
		e = expr.Majority(exprs...)
	}
	return reference{e, func(set int) bool {
		got := 0
		for _, operand := range operands {
			if operand.isQuorum(set) {
				got++
			}
		}
		return got >= k
	}}
}

func randomWeighted(rng *rand.Rand, n int) reference {
	weights := make(map[string]int)
	sum := 0
	nodeWeights := make([]int, n)
	for i := range n {
		nodeWeights[i] = rng.IntN(4)
		if i == 0 {
			nodeWeights[i] = 1
		}
		if nodeWeights[i] > 0 {
			weights[names[i]] = nodeWeights[i]
			sum += nodeWeights[i]
		}
	}
	limit := 1 + rng.IntN(sum)
	return reference{expr.Weighted(limit, weights), func(set int) bool {
		got := 0
		for i, w := range nodeWeights {
			if set>>i&1 == 1 {
				got += w
			}
		}
		return got >= limit
	}}
}

// members returns the names selected by the bitmask set.
func members(set int) []string {
	out := []string{}
	for i, name := range names {
		if set>>i&1 == 1 {
			out = append(out, name)
		}
	}
	return out
}

// minimal returns the minimal quorums over the first n names, as bitmasks.
func (e reference) minimal(n int) []int {
	var out []int
	for set := range 1 << n {
		ok := e.isQuorum(set)
		for i := range n {
			ok = ok && (set>>i&1 == 0 || !e.isQuorum(set&^(1<<i)))
		}
		if ok {
			out = append(out, set)
		}
	}
	return out
}

func TestExprAgainstBruteForce(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range testkit.Cases(t, 400) {
		n := 1 + rng.IntN(len(names))
		e := randomExpr(rng, n, 3)
		require.NoError(t, e.Err())
		rule, err := e.Compile(names)
		require.NoError(t, err)
		dual := e.Dual()
		again, err := expr.Parse(e.String())
		require.NoError(t, err, e.String())
		require.Equal(t, e.String(), again.String())
		all := 1<<n - 1
		for set := range 1 << n {
			want := e.isQuorum(set)
			require.Equal(t, want, e.Satisfied(members(set)...), "%s of %v", e, members(set))
			require.Equal(t, want, again.Satisfied(members(set)...), "%s of %v", again, members(set))
			require.Equal(t, !want, dual.Satisfied(members(all&^set)...), "dual %s of %v", dual, members(set))
		}
		for range 50 {
			yes := rng.IntN(1 << n)
			no := rng.IntN(1<<n) &^ yes
			want := expr.Pending
			if e.isQuorum(yes) {
				want = expr.Won
			} else if !e.isQuorum(all &^ no) {
				want = expr.Lost
			}
			require.Equal(t, want, e.Decide(members(yes), members(no)))
			require.Equal(t, want, rule.Decide(uint64(yes), uint64(no)), "%s: %b %b", e, yes, no)
		}
	}
}

// TestNewSystemAgainstBruteForce compares NewSystem's intersection check with an exhaustive search
// for disjoint read and write quorums.
func TestNewSystemAgainstBruteForce(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 4))
	var intersecting, disjoint int
	for range testkit.Cases(t, 600) {
		n := 1 + rng.IntN(len(names))
		reads, writes := randomExpr(rng, n, 2), randomExpr(rng, n, 2)
		if rng.IntN(3) == 0 {
			writes = reference{reads.Dual(), func(set int) bool { return !reads.isQuorum((1<<n - 1) &^ set) }}
		}
		intersect := true
		for set := range 1 << n {
			intersect = intersect && !(writes.isQuorum(set) && reads.isQuorum((1<<n-1)&^set))
		}
		s, err := expr.NewSystem(reads.Expr, writes.Expr)
		if intersect {
			intersecting++
			require.NoError(t, err, "%s / %s", reads, writes)
			require.Equal(t, reads.String(), s.Reads().String())
			continue
		}
		disjoint++
		require.ErrorIs(t, err, expr.ErrDisjoint, "%s / %s", reads, writes)
	}
	require.Greater(t, intersecting, 100)
	require.Greater(t, disjoint, 100)
}
