package riblt

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNumBuckets(t *testing.T) {
	require.EqualValues(t, numBuckets, sharedBucketIndex().first[MaxCells])
}

// Each pattern's bucket must reach exactly the pattern's cells, and be empty after a drain.
func TestDrainEveryPattern(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	pending := new(buckets)
	for pattern := range uint64(1 << patternBits) {
		e := Entry{Hash: rng.Uint64(), Version: rng.Uint64(), Hi: rng.Uint64()}
		for g := range groups {
			e.Lo |= pattern << (g * patternBits)
		}
		var got, want Cells
		SharedPatterns().Apply(want[:], e.Hash, e.Version, e.Lo, e.Hi, 1)
		pending.add([]Entry{e}, 1)
		pending.drain(got[:])
		require.Equal(t, want, got, "pattern %d", pattern)
	}
	require.Zero(t, *pending)
}

// After each Drain, the sketch must hold every entry so far exactly once.
func TestBatchDrain(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 4))
	var b Batch
	var got, want Cells
	entries := make([]Entry, directEntries/2)
	for step := range 6 {
		for i := range entries {
			e := Entry{rng.Uint64(), rng.Uint64(), rng.Uint64(), rng.Uint64()}
			SharedPatterns().Apply(want[:], e.Hash, e.Version, e.Lo, e.Hi, 1)
			entries[i] = e
		}
		b.Apply(got[:], entries, 1)
		b.Drain(got[:])
		require.Equal(t, want, got, "step %d", step)
		require.Equal(t, (step+1)*len(entries), b.Applied())
	}
	b.Flush(got[:])
	require.Equal(t, want, got)
	require.Zero(t, b.Applied())
}
