package merkle_test

import (
	"math/rand/v2"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/merkle"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A session recomputes sketches only for nodes that have changed since the previous session.
func TestSessionReadsChangedNodesOnly(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	a, b := newTree(t), newTree(t)
	for range 100_000 {
		h := rng.Uint64()
		a.PutHash(h, 1)
		b.PutHash(h, 1)
	}
	b.PutHash(7, 7)
	require.Greater(t, a.Height(), 2)
	require.Greater(t, a.UncachedSketches(), a.Height()-1)
	exchange(t, a, b)
	assert.Zero(t, a.UncachedSketches())
	assert.Zero(t, b.UncachedSketches())
	a.PutHash(1<<63, 1)
	assert.Equal(t, a.Height()-1, a.UncachedSketches(), "only the path to the changed entry should be invalidated")
	b.PutHash(1<<63, 1)
	found, _ := exchange(t, a, b)
	assert.Len(t, found, 1)
}

// Cached sketches must stay correct across any mix of puts, deletes, cuts, joins and snapshots
// between sessions.
func TestCachedSketchInvalidation(t *testing.T) {
	testkit.NotUnderRace(t)
	for seed := range testkit.Seeds(t, testkit.Size[uint64](t, 1, 3)) {
		rng := rand.New(rand.NewPCG(3, seed))
		a, b := newTree(t), newTree(t)
		for i := range uint64(30_000) {
			a.PutHash(rng.Uint64(), i)
		}
		for range testkit.Size(t, 25, 60) {
			r := merkle.Range{Start: rng.Uint64()}
			r.End = r.Start + rng.Uint64()>>rng.IntN(64)
			switch rng.IntN(5) {
			case 0:
				for range 1 + rng.IntN(1000) {
					a.PutHash(rng.Uint64(), 1)
				}
			case 1:
				for h := range a.Snapshot().Entries(r) {
					a.DeleteHash(h)
					if rng.IntN(100) == 0 {
						break
					}
				}
			case 2:
				require.NoError(t, a.Join(a.Cut(r)))
			case 3:
				b = a.Snapshot()
			case 4:
				for h, v := range b.Entries(r) {
					a.PutHash(h, v+1)
					if rng.IntN(1000) == 0 {
						break
					}
				}
			}
			exchange(t, a, b)
			require.NoError(t, a.Check())
			require.NoError(t, b.Check())
		}
	}
}
