package ghost

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/require"
)

// A partition behaves like a FIFO slice of hashes that also supports removing any element.
func TestPartitionMatchesSlice(t *testing.T) {
	testkit.NotUnderRace(t)
	for _, spread := range []uint32{3, 50, 1 << 30} { // a small spread produces many duplicates
		var g partition
		var model []uint32
		r := rand.New(rand.NewPCG(uint64(spread), 1))
		limit := 60
		t.Log("spread and seed", spread)
		for step := range testkit.Cases(t, 20_000) {
			h := r.Uint32N(spread) * 7919
			if len(model) > 0 && r.IntN(3) == 0 {
				h = model[r.IntN(len(model))]
			}
			if step%5000 == 4999 {
				limit = 10
			} else if step%5000 == 2500 {
				limit = 300
			}
			switch r.IntN(3) {
			case 0:
				held := slices.Contains(model, h)
				require.Equal(t, held, g.take(h), "step %d", step)
				if held && spread == 1<<30 {
					model = without(model, h)
				} else if held {
					// take may remove any one of several duplicates, so compare only the length.
					n := len(model)
					model = without(model, h)
					require.Equal(t, n-1, int(g.live))
				}
			default:
				if spread < 1<<30 && slices.Contains(model, h) {
					continue // the order of duplicates is unspecified
				}
				g.add(h)
				model = append(model, h)
				for len(model) > limit {
					model = model[1:]
					g.drop()
				}
			}
			require.Equal(t, len(model), int(g.live))
			if step%50 == 0 {
				require.NoError(t, g.check())
			}
		}
		for _, h := range model {
			require.True(t, g.take(h))
		}
		require.Zero(t, int(g.live))
	}
}

// A hash that is added several times is stored once per add.
func TestPartitionWithDuplicateHashes(t *testing.T) {
	var g partition
	for range 100 {
		g.add(7)
	}
	for range 40 {
		require.True(t, g.take(7))
		g.drop()
	}
	require.NoError(t, g.check())
	require.Equal(t, 20, int(g.live))
	require.False(t, g.take(8))
}

// An attacker who can see the hashes must not be able to force long probe sequences.
func TestPartitionSpreadsHashes(t *testing.T) {
	var g partition
	r := rand.New(rand.NewPCG(1, 1))
	for range 5000 {
		g.add(r.Uint32() >> 12)
	}
	require.Less(t, g.longestProbe(), 1000)
	require.NoError(t, g.check())
}

// A queue with many partitions should hold about as many hashes as an unpartitioned one, and find
// all the recent ones.
func TestQueueWithManyPartitions(t *testing.T) {
	testkit.NotUnderRace(t)
	defer func(before uint64) { maxPartitionSize = before }(maxPartitionSize)
	maxPartitionSize = 64
	var q Queue
	var added []uint32
	for step := range 40_000 {
		limit := min(uint64(step/2+1), 10_000)
		h := uint32(step) * 0x9e3779b1 // distinct for every step
		q.Add(h, limit)
		added = append(added, h)
		if step%1000 == 999 {
			require.NoError(t, q.Check())
			require.InDelta(t, float64(limit), float64(q.len()), float64(limit)/8)
		}
	}
	require.Equal(t, 256, len(q.parts))
	for _, h := range added[len(added)-5000:] {
		require.True(t, q.Take(h))
		require.False(t, q.Take(h))
	}
	for _, h := range added[:20_000] {
		require.False(t, q.Take(h))
	}
	q.Trim(100)
	require.LessOrEqual(t, q.len(), 256)
	require.NoError(t, q.Check())
}

// longestProbe returns the maximum number of slots that a lookup visits.
func (g *partition) longestProbe() (longest int) {
	for _, h := range g.ring {
		probes := 0
		for s := g.start(h); h != 0 && g.slots[s] != 0; s = g.next(s) {
			probes++
		}
		longest = max(longest, probes)
	}
	return longest
}

// len returns the number of hashes in the queue.
func (q *Queue) len() int {
	n := int(q.single.live)
	for k, g := range q.parts {
		if k == 0 || g != q.parts[k-1] {
			n += int(g.live)
		}
	}
	return n
}

// without removes the first occurrence of h from s.
func without(s []uint32, h uint32) []uint32 {
	i := slices.Index(s, h)
	return slices.Delete(s, i, i+1)
}
