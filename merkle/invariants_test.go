//go:build invariants

package merkle

import (
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/require"
)

// The invariant checks must detect corruption in a three-level tree of n entries within n/16
// operations, even if those operations do not touch the corrupt node.
func TestInvariantsDetectCorruption(t *testing.T) {
	const n, step = 5000, 1 << 40
	for want, corrupt := range map[string]func(tree *Tree, x *inner){
		"out of order": func(tree *Tree, x *inner) {
			l := x.leaves[1]
			l.entries[3], l.entries[4] = l.entries[4], l.entries[3]
		},
		"adds up to":                 func(tree *Tree, x *inner) { x.totals[1].Lo++ },
		"the node below adds up to":  func(tree *Tree, x *inner) { x.leaves[1].entries[2].Version++ },
		"does not match the entries": func(tree *Tree, x *inner) { x.cells[7].Version++ },
		"cell 0 counts":              func(tree *Tree, x *inner) { x.cells[0].Count++ },
		"are not in ascending order": func(tree *Tree, x *inner) { x.keys[1], x.keys[2] = x.keys[2], x.keys[1] },
		"of the wrong kind":          func(tree *Tree, x *inner) { x.cells = nil },
		"node at level 0 has 3 ": func(tree *Tree, x *inner) {
			left, right := tree.splitLeaf(x.child(1, 1), x.leaves[1].entries[3].Hash)
			x.set(1, left)
			x.insert(2, right)
		},
	} {
		for name, change := range map[string]func(tree *Tree, i uint64){
			"put":    func(tree *Tree, i uint64) { tree.PutHash(i*step, i+1) },
			"delete": func(tree *Tree, i uint64) { tree.DeleteHash(i * step) },
			"cut":    func(tree *Tree, i uint64) { tree.Cut(Range{i * step, (i + 1) * step}) },
		} {
			t.Run(want+"/"+name, func(t *testing.T) {
				tree, err := NewTree()
				require.NoError(t, err)
				for i := range uint64(n) {
					tree.PutHash(i*step, i)
				}
				x := tree.root
				for level := tree.height; level > 1; level-- {
					x = x.children[0]
				}
				corrupt(tree, x)
				testkit.BreaksInvariant(t, want, func() {
					for i := range uint64(n / 16) {
						change(tree, n-1-i) // far from the corrupt node
					}
				})
			})
		}
	}
}
