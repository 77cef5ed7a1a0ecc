//go:build invariants

package ring

import (
	"fmt"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/require"
)

func TestInvariantsDetectCorruption(t *testing.T) {
	for want, corrupt := range map[string]func(r *Ring){
		"gives": func(r *Ring) { r.idx.entries[100] ^= 1 },
		"follows": func(r *Ring) {
			p := r.idx.points
			p[7], p[8] = p[8], p[7]
		},
		"the search for":                func(r *Ring) { r.idx.groupStart[50] += 5 },
		"node 2, {ID:c ":                func(r *Ring) { r.ids[2] = "b" },
		`"b" of weight 2 has 512 token`: func(r *Ring) { r.nodes[1].Weight = 2 },
	} {
		t.Run(want, func(t *testing.T) {
			r, err := New(Nodes("a", "b", "c"))
			require.NoError(t, err)
			l := NewLive(r)
			corrupt(r)
			testkit.BreaksInvariant(t, want, func() { l.CompareAndSwap(r, r) })
		})
	}
}

// Add and Remove reuse the old ring's points, so corruption carries over and must be detected in
// the new ring.
func TestInvariantsDetectCorruptionOnChange(t *testing.T) {
	r, err := New(Nodes("a", "b", "c"))
	require.NoError(t, err)
	r.idx.points[7]++ // corrupt the node index
	testkit.BreaksInvariant(t, "has 511 tokens", func() { _, _ = r.Add(Node{ID: "d"}) })
	r.idx.points[7]--
	r.idx.points[7] += nodeMask + 1 // corrupt the token
	testkit.BreaksInvariant(t, "points differ from those of a new ring", func() { _, _ = r.Remove("c") })
}

func TestTableInvariantsDetectCorruption(t *testing.T) {
	nodes := Nodes("a", "b", "c", "d", "e", "f")
	for i := range nodes {
		nodes[i].Zone = fmt.Sprint(i % 3)
	}
	for want, corrupt := range map[string]func(tab *Table){
		"has node ":        func(tab *Table) { tab.cells[1] = tab.cells[0] },
		"partitions, want": func(tab *Table) { tab.cells[0] = (tab.cells[0] + 3) % 6 },
		"of the ": func(tab *Table) {
			row := tab.row(5)
			row[0], row[1] = row[1], row[0]
		},
		"replicas, want": func(tab *Table) { tab.cells = tab.cells[1:] },
	} {
		tab, err := NewTable(nodes, 2, WithPartitions(512))
		require.NoError(t, err)
		require.NoError(t, tab.checkInvariants())
		corrupt(tab)
		require.ErrorContains(t, tab.checkInvariants(), want)
		if tab.checkRows() != nil { // Rebalance checks only the rows, since a decoded table may be unbalanced
			testkit.BreaksInvariant(t, want, func() { _, _ = tab.Rebalance(nodes[1:]) })
		}
	}
}

func TestBoundedInvariantsDetectCorruption(t *testing.T) {
	for want, corrupt := range map[string]func(b *Bounded, r *nodeSet){
		"loads add up to 3, but the total is 4":        func(b *Bounded, _ *nodeSet) { b.total.Add(1) },
		"has a load of -":                              func(_ *Bounded, r *nodeSet) { r.loads[1].Add(-9) },
		"does not use the counter stored under its ID": func(_ *Bounded, r *nodeSet) { r.loads[1] = new(paddedCounter) },
	} {
		t.Run(want, func(t *testing.T) {
			r, err := New(Nodes("a", "b", "c"))
			require.NoError(t, err)
			b, err := NewBounded(r, 1.25)
			require.NoError(t, err)
			_, _ = b.Acquire(1 << 60)
			_, _ = b.Acquire(1 << 60)
			corrupt(b, b.nodeSet.Load())
			testkit.BreaksInvariant(t, want, func() { _, _ = b.Acquire(1 << 60) })
		})
	}
}
