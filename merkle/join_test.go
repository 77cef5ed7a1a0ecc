package merkle_test

import (
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/distkit/distkit/merkle"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Join trees whose positions interleave to varying degrees, from two long runs to many short ones.
func TestJoinAgainstReference(t *testing.T) {
	rng := rand.New(rand.NewPCG(5, 6))
	for _, bits := range []uint{1, 2, 4, 8, 64} { // which bit, counting from the top, selects the tree
		for _, opts := range optionSets {
			w := [2]reference{{}, {}}
			for range 3000 {
				h := rng.Uint64()
				side := h >> (64 - bits) & 1
				w[side][h] = rng.Uint64()
			}
			a, b := treeOf(t, w[0], opts...), treeOf(t, w[1], opts...)
			require.NoError(t, a.Join(b))
			checkTree(t, w[1], b)
			maps.Copy(w[0], w[1])
			checkTree(t, w[0], a)
			before := a.Summary(merkle.Range{})
			assert.ErrorIs(t, a.Join(b), merkle.ErrIncompatible, "the trees overlap after the first Join")
			assert.ErrorIs(t, a.Join(a), merkle.ErrIncompatible)
			assert.Equal(t, before, a.Summary(merkle.Range{}))
			checkTree(t, w[0], a)
		}
	}
}

func TestMerge(t *testing.T) {
	rng := rand.New(rand.NewPCG(7, 8))
	w := [2]reference{{}, {}}
	for range 4000 {
		w[rng.IntN(2)][rng.Uint64N(3000)] = rng.Uint64()
	}
	a, b := treeOf(t, w[0]), treeOf(t, w[1], merkle.WithoutSketches())
	require.NoError(t, a.Merge(b))
	maps.Copy(w[0], w[1])
	checkTree(t, w[0], a)
	checkTree(t, w[1], b)
	require.NoError(t, a.Merge(a))
	checkTree(t, w[0], a)
}

func TestJoinIntoZeroTree(t *testing.T) {
	full := newTree(t)
	full.PutHash(1, 1)
	var zero merkle.Tree
	assert.PanicsWithValue(t, "merkle: Join called on a zero Tree; use NewTree", func() { _ = zero.Join(full) })
	assert.PanicsWithValue(t, "merkle: Merge called on a zero Tree; use NewTree", func() { _ = zero.Merge(full) })
	assert.NoError(t, zero.Join(new(merkle.Tree)))
	assert.NoError(t, zero.Merge(new(merkle.Tree)))
}
