package node

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/examples/internal/wire"
	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/ring"
	"github.com/distkit/distkit/vclock"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Two nodes share a position if and only if both are among its first n owners.
func TestSharedRanges(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for n := 1; n <= 5; n++ {
		r, err := ring.New(ring.Nodes("a", "b", "c", "d", "e"), ring.WithVirtualNodes(8))
		require.NoError(t, err)
		shared := sharedRanges([]*ring.Ring{r}, "b", "d", n)
		for range 2000 {
			h := rng.Uint64()
			owners := r.AppendOwnersHash(nil, h, n)
			want := strings.Contains(strings.Join(owners, ""), "b") && strings.Contains(strings.Join(owners, ""), "d")
			got := 0
			for _, s := range shared {
				if s.Contains(h) {
					got++
				}
			}
			require.Equal(t, want, got == 1, "n %d", n)
			require.LessOrEqual(t, got, 1)
		}
	}
	r, err := ring.New(ring.Nodes("a"))
	require.NoError(t, err)
	assert.Empty(t, sharedRanges([]*ring.Ring{r}, "a", "b", 3))
}

// During a ring change, ownership in either ring counts. Nodes reject queries for ranges that they
// do not share, so all releases must compute the same ranges.
func TestSharedRangesDuringRingChange(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	before := must(ring.New(ring.Nodes("a", "b", "c", "d"), ring.WithVirtualNodes(8)))
	after := must(before.Add(ring.Nodes("e")...))
	shared := sharedRanges([]*ring.Ring{before, after}, "b", "e", 2)
	for range 2000 {
		h := rng.Uint64()
		owners := after.AppendOwnersHash(before.AppendOwnersHash(nil, h, 2), h, 2)
		want := slices.Contains(owners, "b") && slices.Contains(owners, "e")
		require.Equal(t, want, slices.ContainsFunc(shared, func(s ring.Range) bool { return s.Contains(h) }))
	}
}

// A node that restarts with an empty disk recovers all its keys, and the repair transfers little
// more than the missing data.
func TestRepairWipedDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, client := startGroup(t, defaultSettings)
		value := []byte(strings.Repeat("v", 2000))
		for i := range 500 { // with fewer keys, the sessions' fixed cost can exceed the bound on hashes
			_, err := client.Put(t.Context(), fmt.Sprint("key", i), vclock.Clock{}, value)
			require.NoError(t, err)
		}
		g.awaitConvergence()
		lost := g.nodes[victim].Tree()
		actor := g.nodes[victim].actor
		g.kill(victim)
		g.wipe(victim)
		base := g.repairs()
		back := g.restart(victim)
		g.awaitConvergence()
		assert.Equal(t, lost.Summary(merkle.Range{}), back.Tree().Summary(merkle.Range{}), "all lost keys must be restored")
		assert.NotEqual(t, actor, back.actor, "a node that lost its counters must use a new actor")

		cost := g.repairs().Since(base)
		missing := uint64(lost.Len()) * uint64(len(value)+60)
		assert.Less(t, cost.Copies, uint64(lost.Len())*12/10, "each copy must be transferred about once")
		assert.Less(t, cost.CopyBytes, missing*12/10, "bytes of copies sent")
		assert.Less(t, cost.HashBytes, missing*3/100, "bytes of hashes sent")
		t.Logf("%d keys of %d bytes: %d bytes of copies, %d of hashes in %d sessions", lost.Len(), missing,
			cost.CopyBytes, cost.HashBytes, cost.Sessions)
	})
}

// Repair merges differing copies on both nodes, and a node allows only one session at a time.
func TestRepairMergesBothWays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := defaultSettings
		s.RepairEvery = time.Hour
		g, client := startGroup(t, s)
		for i := range 100 {
			_, err := client.Put(t.Context(), fmt.Sprint("key", i), vclock.Clock{}, []byte("one"))
			require.NoError(t, err)
		}
		g.awaitConvergence()
		// Bypass replication to add siblings to a third of the keys on one node, and to a different
		// third on another.
		var nodes []*Node
		for _, name := range g.names { // the first two nodes are in different zones, so they share keys
			nodes = append(nodes, g.nodes[name])
		}
		for i := range 100 {
			key := fmt.Sprint("key", i)
			for k, n := range nodes[:2] {
				if i%3 == k && n.owns(n.prefs(key)) {
					_, _, err := n.change(key, func(v Versions) Versions {
						v, _ = v.Put(vclock.Clock{}, vclock.ResumeActor(n.actor), []byte("two"))
						return v
					}, wire.MaxMessage)
					require.NoError(t, err)
				}
			}
		}
		for range 2 { // the second pass spreads what the first one found
			for _, n := range nodes {
				_, err := n.fetchAll(t.Context(), nil)
				require.NoError(t, err)
			}
		}
		assert.Zero(t, g.divergedKeys())
		siblings := 0
		for i := range 100 {
			a, err := client.Get(t.Context(), fmt.Sprint("key", i), vclock.Clock{})
			require.NoError(t, err)
			siblings += len(a.Values) - 1
		}
		assert.NotZero(t, siblings)

		require.True(t, nodes[0].repairing.acquire("a third", time.Hour))
		_, err := nodes[1].repairWith(t.Context(), nodes[0].name)
		assert.ErrorContains(t, err, "busy with another repair")
		_, err = nodes[0].repairWith(t.Context(), nodes[1].name)
		assert.ErrorIs(t, err, errBusy)
		nodes[0].repairing.release("another")
		_, err = nodes[0].repairWith(t.Context(), nodes[1].name)
		assert.ErrorIs(t, err, errBusy)
		nodes[0].repairing.release("a third")
		_, err = nodes[0].repairWith(t.Context(), nodes[1].name)
		assert.NoError(t, err)
		_, err = nodes[1].repairWith(t.Context(), nodes[0].name)
		assert.NoError(t, err)
	})
}
