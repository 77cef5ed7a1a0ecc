package merkle_test

import (
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/merkle"
)

// Trees that pass nodes back and forth must never modify each other.
func TestSharedNodeIsolation(t *testing.T) {
	for seed := range testkit.Seeds(t, uint64(20)) {
		rng := rand.New(rand.NewPCG(seed, 11))
		trees := []*merkle.Tree{newTree(t), newTree(t), newTree(t)}
		want := []reference{{}, {}, {}}
		for range 40 {
			order := rng.Perm(len(trees))
			i, j := order[0], order[1]
			switch rng.IntN(8) {
			case 0:
				trees[j] = trees[i].Snapshot()
				want[j] = maps.Clone(want[i])
			case 1, 2:
				var r merkle.Range // the whole tree
				if rng.IntN(3) > 0 {
					r = merkle.Range{Start: rng.Uint64(), End: rng.Uint64()}
				}
				trees[j] = trees[i].Cut(r)
				want[j] = want[i].in(r)
				maps.DeleteFunc(want[i], func(h, _ uint64) bool { return r.Contains(h) })
			case 3, 4, 5:
				if trees[i].Join(trees[j]) == nil {
					maps.Copy(want[i], want[j])
				}
			default:
				for range testkit.Amount(rng, 200) {
					h := rng.Uint64()
					trees[i].PutHash(h, 1)
					want[i][h] = 1
				}
			}
			for k, tree := range trees {
				checkTree(t, want[k], tree)
			}
		}
	}
}
