package ring_test

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/internal/hash64"
	"github.com/distkit/distkit/ring"
	"github.com/stretchr/testify/require"
)

// Compare Rendezvous, which uses fixed-point logarithms, with a floating-point reference.
func TestRendezvousAgainstReference(t *testing.T) {
	rng := rand.New(rand.NewPCG(2, 15))
	for _, equal := range []bool{true, false} {
		nodes := ring.Nodes(nodeIDs(12)...)
		if !equal {
			for i := range nodes {
				nodes[i].Weight = []float64{1, 0.1, 7, 2.5}[i%4]
			}
		}
		v := mustRendezvous(t, nodes)
		cost := func(n ring.Node, h uint64) float64 {
			draw := hash64.Mix(h^hash64.String(n.ID), 0)
			return -math.Log2(float64(draw)/(1<<64)) / n.Weight
		}
		for range testkit.Cases(t, 3000) {
			h := rng.Uint64()
			want := slices.Clone(nodes)
			slices.SortFunc(want, func(a, b ring.Node) int { return cmp.Compare(cost(a, h), cost(b, h)) })
			var ids []string
			for _, n := range want {
				ids = append(ids, n.ID)
			}
			require.Equal(t, ids, v.AppendOwnersHash(nil, h, 12))
		}
	}
}

// When a node joins, leaves or changes weight, keys move only to or from that node.
func TestRendezvousMinimalMovement(t *testing.T) {
	nodes := []ring.Node{{ID: "a", Weight: 1}, {ID: "b", Weight: 2}, {ID: "c", Weight: 3}, {ID: "d", Weight: 1}}
	before := mustRendezvous(t, nodes)
	joined := mustRendezvous(t, append(slices.Clone(nodes), ring.Node{ID: "e", Weight: 100}))
	left := mustRendezvous(t, nodes[1:])
	nodes[2].Weight = 2
	lighter := mustRendezvous(t, nodes)
	rng := rand.New(rand.NewPCG(4, 15))
	for range testkit.Cases(t, 20_000) {
		h := rng.Uint64()
		was, _ := before.OwnerHash(h)
		now, _ := joined.OwnerHash(h)
		require.True(t, now == was || now == "e", "adding e moved %#x from %s to %s", h, was, now)
		now, _ = left.OwnerHash(h)
		require.True(t, now == was || was == "a", "removing a moved %#x from %s to %s", h, was, now)
		now, _ = lighter.OwnerHash(h)
		require.True(t, now == was || was == "c", "reducing c's weight moved %#x from %s to %s", h, was, now)
	}
}
