package merkle_test

import (
	"maps"
	"testing"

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
