package merkle_test

import (
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/merkle"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// During a live move, a write can reach the new owner before the copied rows do. Putting each row
// as Cut describes keeps the tree consistent, whereas Join fails.
func TestMoveRangeDuringWrites(t *testing.T) {
	old, next := newTree(t), newTree(t)
	old.PutHash(1, 1)
	old.PutHash(2, 1)
	rows := map[uint64]uint64{} // on the new owner
	store := func(h, version uint64) {
		rows[h] = max(rows[h], version)
		next.PutHash(h, rows[h])
	}
	moving := merkle.Range{End: 10}
	store(1, 2)
	for h, version := range old.Entries(moving) {
		store(h, version)
	}

	require.ErrorIs(t, next.Join(old.Cut(moving)), merkle.ErrIncompatible)
	assert.Equal(t, map[uint64]uint64{1: 2, 2: 1}, maps.Collect(next.Entries(moving)))
}

func TestCutAndJoinAgainstReference(t *testing.T) {
	testkit.NotUnderRace(t)
	for distribution, position := range distributions {
		for name, opts := range optionSets {
			t.Run(distribution+"/"+name, func(t *testing.T) {
				rng := rand.New(rand.NewPCG(3, 4))
				w, tree := reference{}, newTree(t, opts...)
				for range 4000 {
					h, v := position(rng), rng.Uint64()
					tree.PutHash(h, v)
					w[h] = v
				}
				whole := tree.Summary(merkle.Range{})
				for range testkit.Cases(t, testkit.Size(t, 2, 6)) {
					snapshot, snapshotWant := tree.Snapshot(), maps.Clone(w)
					r := merkle.Range{Start: position(rng), End: position(rng)}
					in := w.in(r)
					maps.DeleteFunc(w, func(h, _ uint64) bool { return r.Contains(h) })
					cut := tree.Cut(r)
					checkTree(t, in, cut)
					checkTree(t, w, tree)
					checkTree(t, snapshotWant, snapshot)
					for range 10 { // modifying the cut part must not affect the original
						h := position(rng)
						cut.PutHash(h, 7)
						cut.DeleteHash(h)
						delete(in, h)
					}
					checkTree(t, in, cut)
					checkTree(t, w, tree)
					require.NoError(t, tree.Join(cut))
					maps.Copy(w, in)
					checkTree(t, w, tree)
					checkTree(t, in, cut)
					checkTree(t, snapshotWant, snapshot)
				}
				if distribution == "uniform" {
					assert.Equal(t, whole, tree.Summary(merkle.Range{}))
				}
			})
		}
	}
}
