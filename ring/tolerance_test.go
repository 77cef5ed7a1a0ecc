package ring_test

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/bits"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/internal/hash64"
	"github.com/distkit/distkit/ring"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// maxDeviation returns the largest relative difference between a node's actual and fair share.
func maxDeviation(r *ring.Ring) float64 {
	sum, worst := 0.0, 0.0
	for i := range r.Len() {
		sum += r.Node(i).Weight
	}
	for i, s := range sharesOf(r) {
		worst = max(worst, math.Abs(s*sum/r.Node(i).Weight-1))
	}
	return worst
}

func TestToleranceBoundsShares(t *testing.T) {
	testkit.NotUnderRace(t)
	rng := rand.New(rand.NewPCG(1, 18))
	for _, n := range []int{2, 3, 10, 100, 300} {
		for _, eps := range []float64{0.1, 0.05, 0.02} {
			nodes := ring.Nodes(nodeIDs(n)...)
			assert.LessOrEqual(t, maxDeviation(mustNew(t, nodes, ring.WithTolerance(eps))), eps, "%d nodes", n)
			for i := range nodes {
				nodes[i].Weight = 0.5 + 2*rng.Float64()
			}
			assert.LessOrEqual(t, maxDeviation(mustNew(t, nodes, ring.WithTolerance(eps))), eps, "%d nodes with weights", n)
		}
	}
	assert.Greater(t, maxDeviation(mustNew(t, ring.Nodes(nodeIDs(100)...))), 0.08, "baseline deviation without a tolerance")
}

// movement returns the fraction of the ring that changes owner, and the fraction that moves between
// two nodes other than id.
func movement(t *testing.T, before, after *ring.Ring, id string) (all, stray float64) {
	t.Helper()
	moves, err := ring.Moves(before, after, 1)
	require.NoError(t, err)
	for m := range moves {
		part := float64(m.Range.End-m.Range.Start) / (1 << 64)
		all += part
		if m.From[0] != id && m.To[0] != id {
			stray += part
		}
	}
	return all, stray
}

// With a tolerance, adding a node also moves some keys between existing nodes. Check that this
// overhead stays small.
func TestToleranceMovementOverhead(t *testing.T) {
	for _, c := range []struct {
		n                 int
		eps, moved, stray float64 // moved is a multiple of the minimum movement; stray is a fraction of the ring
	}{{10, 0.05, 1.2, 0.010}, {100, 0.10, 1.2, 0.002}, {100, 0.05, 1.4, 0.004}, {100, 0.02, 1.6, 0.006}, {300, 0.05, 1.7, 0.003}} {
		before := mustNew(t, ring.Nodes(nodeIDs(c.n)...), ring.WithTolerance(c.eps))
		joined, err := before.Add(ring.Nodes("new")...)
		require.NoError(t, err)
		all, stray := movement(t, before, joined, "new")
		assert.LessOrEqual(t, all*float64(c.n+1), c.moved, "%+v", c)
		assert.LessOrEqual(t, stray, c.stray, "%+v", c)
	}
}

// Even with a tolerance, a ring depends only on its nodes, not on their order or on earlier
// changes.
func TestToleranceHistoryIndependence(t *testing.T) {
	rng := rand.New(rand.NewPCG(2, 18))
	opts := []ring.Option{ring.WithTolerance(0.05), ring.WithVirtualNodes(100)}
	w := newReference(100, randomNodes(rng, 12, 3)...)
	r := mustNew(t, w.members(), opts...)
	for range testkit.Cases(t, 6) {
		r = randomChange(t, rng, w, r)
		nodes := w.members()
		rng.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
		fresh := mustNew(t, nodes, opts...)
		require.Equal(t, fresh.Fingerprint(), r.Fingerprint())
		require.Equal(t, ring.Layout(fresh), ring.Layout(r))
	}
}

// A tolerance affects only which tokens a ring has. Lookups must match a reference with the same
// tokens.
func TestToleranceAgainstReference(t *testing.T) {
	nodes := ring.Nodes(nodeIDs(20)...)
	for i := range nodes {
		nodes[i].Zone = fmt.Sprint(i % 3)
	}
	r := mustNew(t, nodes, ring.WithTolerance(0.05), ring.WithVirtualNodes(60))
	w := newReference(60, nodes...)
	w.tokens = func(dst []uint64, n ring.Node, _ int) []uint64 {
		for token, m := range r.Tokens() {
			if m.ID == n.ID {
				dst = append(dst, token)
			}
		}
		return dst
	}
	checkRing(t, w, r)
}

func TestToleranceWithCustomTokens(t *testing.T) {
	r := mustNew(t, ring.Nodes(nodeIDs(20)...), ring.WithTokens(ring.EnvoyTokens), ring.WithTolerance(0.05))
	assert.LessOrEqual(t, maxDeviation(r), 0.05)
	// A token function that ignores the requested count makes balancing impossible, so the ring is
	// left unchanged.
	fixed := func(dst []uint64, n ring.Node, _ int) []uint64 { return ring.EnvoyTokens(dst, n, 20) }
	plain := mustNew(t, ring.Nodes(nodeIDs(5)...), ring.WithTokens(fixed))
	r = mustNew(t, ring.Nodes(nodeIDs(5)...), ring.WithTokens(fixed), ring.WithTolerance(0.01))
	assert.Equal(t, plain.Fingerprint(), r.Fingerprint())
}

// defaultTokens reimplements the default token sequence as a custom token function.
func defaultTokens(dst []uint64, n ring.Node, count int) []uint64 {
	state := hash64.String(n.ID)
	for range count {
		state += 0x9E3779B97F4A7C15
		dst = append(dst, hash64.Mix(state, 0))
	}
	return dst
}

// collidingIDs returns n IDs with overlapping token sequences, each starting at the previous ID's
// second token. It finds them by inverting XXH64 for 8-byte inputs.
func collidingIDs(n int) []string {
	const p1, p2, p3, p4, p5 = 0x9E3779B185EBCA87, 0xC2B2AE3D27D4EB4F, 0x165667B19E3779F9, 0x85EBCA77C2B2AE63, 0x27D4EB2F165667C5
	inverse := func(a uint64) uint64 { // multiplicative inverse modulo 2^64; a must be odd
		x := a
		for range 5 {
			x *= 2 - a*x
		}
		return x
	}
	ids := make([]string, n)
	for i := range ids {
		h := uint64(i) * 0x9E3779B97F4A7C15
		h ^= h >> 32
		h *= inverse(p3)
		h ^= h>>29 ^ h>>58
		h *= inverse(p2)
		h ^= h >> 33
		h = bits.RotateLeft64((h-p4)*inverse(p1), -27) ^ (p5 + 8)
		h = bits.RotateLeft64(h*inverse(p1), -31) * inverse(p2)
		ids[i] = string(binary.LittleEndian.AppendUint64(nil, h))
	}
	return ids
}

// Updating a placement incrementally must give the same result as rebuilding it, even with IDs
// chosen to make many tokens collide.
func TestIncrementalPlacement(t *testing.T) {
	testkit.NotUnderRace(t)
	require.Equal(t, defaultTokens(nil, ring.Node{ID: collidingIDs(3)[2]}, 9), defaultTokens(nil, ring.Node{ID: collidingIDs(1)[0]}, 11)[2:])
	rng := rand.New(rand.NewPCG(4, 18))
	for range testkit.Cases(t, testkit.Size(t, 6, 60)) {
		n := 2 + rng.IntN(400)
		nodes := ring.Nodes(nodeIDs(n)...)
		if rng.IntN(2) == 0 {
			nodes = ring.Nodes(collidingIDs(n)...)
		}
		counts := make([]int, n)
		for i := range counts {
			counts[i] = 1 + rng.IntN(300)
		}
		steps := [][]int{counts}
		for range 5 {
			counts = slices.Clone(counts)
			for range 1 + rng.IntN(20) {
				i := rng.IntN(n)
				counts[i] = max(1, counts[i]+rng.IntN(9)-4)
			}
			steps = append(steps, counts)
		}
		points, shares := ring.Place(nodes, steps...)
		wantPoints, wantShares := ring.Place(nodes, counts)
		require.Equal(t, wantPoints, points)
		require.Equal(t, wantShares, shares)
	}

	// Small changes add up, so that many rounds of them end in a rebuild.
	require.Equal(t, 20, ring.ChangesSinceRebuild(ring.Nodes("a", "b"), []int{500, 500}, []int{510, 500}, []int{510, 490}))

	// Start near the limit on colliding tokens, then add enough to exceed it.
	nodes := ring.Nodes(collidingIDs(300)...)
	for each := 60; each < 130; each++ {
		counts := slices.Repeat([]int{each}, len(nodes))
		more := slices.Clone(counts)
		for i := range 50 {
			more[100+i] += 20
		}
		points, _ := ring.Place(nodes, counts, more)
		want, _ := ring.Place(nodes, more)
		require.Equal(t, want, points)
	}
}

// With the default tokens, each balancing round adds and removes only the tokens that changed. The
// result must match a full rebuild in every round, which is what a custom token function gets.
func TestToleranceIncrementalMatchesRebuild(t *testing.T) {
	testkit.NotUnderRace(t)
	rng := rand.New(rand.NewPCG(3, 18))
	for _, n := range []int{1, 2, 3, 10, 100, 700} {
		for _, virtual := range []int{1, 7, 512, 3000} {
			for _, eps := range []float64{0.1, 0.01, 1e-6} {
				for name, weight := range map[string]func(i int) float64{
					"equal":   func(int) float64 { return 1 },
					"heavy":   firstNodeWeight(100),
					"light":   firstNodeWeight(1e-9),
					"uneven":  func(i int) float64 { return float64(int(1) << (i % 3)) },
					"uniform": func(int) float64 { return 0.1 + rng.Float64() },
				} {
					if n*virtual > testkit.Size(t, 700, 30_000) {
						continue
					}
					nodes := ring.Nodes(nodeIDs(n)...)
					for i := range nodes {
						nodes[i].Weight = weight(i)
					}
					got := mustNew(t, nodes, ring.WithTolerance(eps), ring.WithVirtualNodes(virtual))
					want := mustNew(t, nodes, ring.WithTolerance(eps), ring.WithVirtualNodes(virtual), ring.WithTokens(defaultTokens))
					require.Equal(t, ring.Layout(want), ring.Layout(got), "%d nodes, %d virtual nodes, tolerance %g, %s", n, virtual, eps, name)
				}
			}
		}
	}
}

// Weights too small to balance must not stall the search or prevent the other nodes from being
// balanced.
func TestUnreachableTolerance(t *testing.T) {
	nodes := ring.Nodes(nodeIDs(20)...)
	nodes[3].Weight = 1e-12
	nodes[7].Weight = 1e-300
	r := mustNew(t, nodes, ring.WithTolerance(0.05))
	for i, s := range sharesOf(r) {
		if w := r.Node(i).Weight; w == 1 {
			assert.InEpsilon(t, 1./18, s, 0.051, r.Node(i).ID)
		} else {
			assert.Less(t, s, 1e-3, "a tiny node should have only one token's share")
		}
	}
	one := mustNew(t, ring.Nodes("a"), ring.WithTolerance(0.01))
	assert.Equal(t, 1.0, one.Share("a", 1))
	lopsided := mustNew(t, []ring.Node{{ID: "a", Weight: 1e-200}, {ID: "b", Weight: 1}}, ring.WithTolerance(0.01))
	assert.Greater(t, lopsided.Share("b", 1), 0.99)
}

// A small encoding with an unreachable tolerance must not be expensive to decode. Rebuilding the
// placement in every round would allocate all the tokens each time.
func TestUnreachableToleranceDecodeCost(t *testing.T) {
	testkit.NotUnderRace(t)
	measure := func(opts ...ring.Option) uint64 {
		encoded := marshal(t, mustNew(t, ring.Nodes(nodeIDs(300)...), append(opts, ring.WithVirtualNodes(2000))...))
		return testkit.AllocatedBytes(func() { require.NoError(t, new(ring.Ring).UnmarshalBinary(encoded)) })
	}
	require.Less(t, measure(ring.WithTolerance(1e-12)), 6*measure())
}

// An attacker can choose IDs that make each balancing round need many more tokens. The decoder
// limits the total across all rounds to twice the limit for a single ring.
func TestToleranceWorkLimit(t *testing.T) {
	defer ring.LowerDecodeLimits()()
	var payload [][]byte
	for _, id := range slices.Sorted(slices.Values(collidingIDs(100))) {
		payload = append(payload, encodeNode(id, "", 1))
	}
	encoded := craft(0, []uint64{300, math.Float64bits(0.01), 0, 100}, payload...)
	var err error
	used := testkit.AllocatedBytes(func() { err = new(ring.Ring).UnmarshalBinary(encoded) })
	require.ErrorIs(t, err, ring.ErrIncompatible)
	require.ErrorContains(t, err, "reaching a tolerance of 0.01 requires placing more than 237568 tokens for 100 nodes")
	require.Less(t, used, uint64(32<<20))
}
