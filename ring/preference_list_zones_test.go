package ring_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/distkit/distkit"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/ring"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// applyZoneRule is a reference implementation of the zone rule. It reorders a preference list that
// was computed without zones by filling each slot with the first eligible node.
//
// A node without a zone is always eligible. If the list already has c nodes from a node's zone,
// that node is eligible once the preceding slots could hold c nodes from every zone, or all the
// nodes of a smaller zone.
func applyZoneRule(order []ring.Node) []ring.Node {
	sizes, inList := map[string]int{}, map[string]int{}
	for _, n := range order {
		if n.Zone != "" {
			sizes[n.Zone]++
		}
	}
	fits := func(n ring.Node, slot int) bool {
		if n.Zone == "" {
			return true
		}
		before := 0
		for _, size := range sizes {
			before += min(size, inList[n.Zone])
		}
		return before <= slot
	}
	rest, list := slices.Clone(order), []ring.Node{}
	for slot := range order {
		i := slices.IndexFunc(rest, func(n ring.Node) bool { return fits(n, slot) })
		inList[rest[i].Zone]++
		list = append(list, rest[i])
		rest = slices.Delete(rest, i, i+1)
	}
	return list
}

// movedCopies estimates the average number of replicas per key that move to a different node.
func movedCopies(before, after ring.Locator, copies int) float64 {
	const keys = 2000
	moved := 0
	for k := range keys {
		h := distkit.HashInteger(k)
		old := before.AppendLocate(nil, h, copies)
		for _, i := range after.AppendLocate(nil, h, copies) {
			if !slices.Contains(old, i) {
				moved++
			}
		}
	}
	return float64(moved) / keys
}

// largestShare estimates the fraction of keys held by the most loaded node, and returns it with
// that node's ID.
func largestShare(l ring.Locator, copies int) (share float64, id string) {
	const keys = 2000
	counts := make([]int, l.Len())
	for k := range keys {
		for _, i := range l.AppendLocate(nil, distkit.HashInteger(k), copies) {
			counts[i]++
		}
	}
	largest := slices.Max(counts)
	return float64(largest) / keys, l.Node(slices.Index(counts, largest)).ID
}

// Assigning zones one node at a time should move only slightly more data than assigning them in a
// single step, and should not overload any node along the way. For example, a 12-node Ring moves
// the following amounts, where 1.00 is one copy of the data set:
//
//	zones  copies  single step  node by node  peak load / fair share
//	2      2       0.46         0.54          1.4
//	2      3       0.19         0.21          1.1
//	3      2       0.28         0.29          1.2
//	3      3       0.75         1.00          1.5
func TestGradualZoneRollout(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	const size = 24
	constructors := map[string]func(nodes []ring.Node) (ring.Locator, error){
		"Ring":       func(nodes []ring.Node) (ring.Locator, error) { return ring.New(nodes) },
		"Maglev":     func(nodes []ring.Node) (ring.Locator, error) { return ring.NewMaglev(nodes, ring.WithTableSize(4093)) },
		"Rendezvous": func(nodes []ring.Node) (ring.Locator, error) { return ring.NewRendezvous(nodes) },
	}
	for name, newLocator := range constructors {
		for _, zones := range testkit.Size(t, []int{3}, []int{2, 3, 4}) {
			for _, copies := range testkit.Size(t, []int{2, 5}, []int{2, 3, 5}) {
				t.Run(fmt.Sprintf("%s with %d copies in %d zones", name, copies, zones), func(t *testing.T) {
					nodes := ring.Nodes(nodeIDs(size)...)
					first, err := newLocator(nodes)
					require.NoError(t, err)
					moved, last := 0., first
					for i := range nodes {
						nodes[i].Zone = fmt.Sprint("zone ", i%zones)
						next, err := newLocator(nodes)
						require.NoError(t, err)
						step := movedCopies(last, next, copies)
						if i < zones {
							require.Zero(t, step, "assigning a zone's first node should move nothing")
						}
						assert.Less(t, step, 1.5*float64(copies)/size, "data moved by assigning a zone to node %d", i)
						share, id := largestShare(next, copies)
						assert.Less(t, share, 2.1*float64(copies)/size, "%s, after %d nodes have a zone", id, i+1)
						moved, last = moved+step, next
					}
					assert.Less(t, moved, 1.5*movedCopies(first, last, copies), "total data moved")
				})
			}
		}
	}
}

// When only some nodes have a zone, preference lists of every length must follow the zone rule, and
// Ranges must agree with them.
func TestSomeNodesWithoutZone(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 4))
	for trial := range testkit.Cases(t, testkit.Size(t, 18, 60)) {
		var nodes []ring.Node
		for zone, size := range [][]int{{4, 3}, {70, 1, 1, 2}, {5, 4, 3, 2, 1}, {9}, {1, 1, 1}, {40, 40, 1}}[trial%6] {
			for i := range size {
				nodes = append(nodes, ring.Node{ID: fmt.Sprint(zone, "-", i), Zone: fmt.Sprint("zone ", zone)})
			}
		}
		for i := range 1 + rng.IntN(1+trial) {
			nodes = append(nodes, ring.Node{ID: fmt.Sprint("free ", i)})
		}
		r := mustNew(t, nodes, ring.WithVirtualNodes(1+rng.IntN(20)))
		n := 1 + rng.IntN(len(nodes))
		id := nodes[rng.IntN(len(nodes))].ID
		ranges := slices.Collect(r.Ranges(id, n))
		for range 20 {
			h := rng.Uint64()
			want := referencePreferenceList(r, h)
			for _, n := range []int{1, 2, 3, 5, 8, 9, 20, 64, len(nodes)} {
				require.Equal(t, want[:min(n, len(want))], r.AppendLocate(nil, h, n), "trial %d, %d nodes of %d", trial, n, len(nodes))
			}
			among := slices.Contains(r.AppendOwnersHash(nil, h, n), id)
			require.Equal(t, among, slices.ContainsFunc(ranges, func(r ring.Range) bool { return r.Contains(h) }), "trial %d: %q among the first %d for %#x", trial, id, n, h)
		}
	}
}
