package ring_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/internal/hash64"
	"github.com/distkit/distkit/ring"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestRangeContains(t *testing.T) {
	for _, c := range []struct {
		r    ring.Range
		h    uint64
		want bool
	}{
		{ring.Range{Start: 10, End: 20}, 10, false},
		{ring.Range{Start: 10, End: 20}, 11, true},
		{ring.Range{Start: 10, End: 20}, 20, true},
		{ring.Range{Start: 10, End: 20}, 21, false},
		{ring.Range{Start: 20, End: 10}, 20, false},
		{ring.Range{Start: 20, End: 10}, 21, true},
		{ring.Range{Start: 20, End: 10}, math.MaxUint64, true},
		{ring.Range{Start: 20, End: 10}, 0, true},
		{ring.Range{Start: 20, End: 10}, 10, true},
		{ring.Range{Start: 20, End: 10}, 15, false},
		{ring.Range{}, 0, true},
		{ring.Range{Start: 7, End: 7}, 7, true},
		{ring.Range{Start: 7, End: 7}, 8, true},
	} {
		assert.Equal(t, c.want, c.r.Contains(c.h), "%v %d", c.r, c.h)
	}
}

// randomRings returns random rings and their references. Every fourth ring uses coarse tokens that
// often collide.
func randomRings(t *testing.T, seed uint64, rings int) (ws []*reference, rs []*ring.Ring) {
	t.Helper()
	rng := rand.New(rand.NewPCG(seed, 8))
	coarse := func(dst []uint64, n ring.Node, count int) []uint64 {
		for k := range count {
			dst = append(dst, hash64.Mix(hash64.String(n.ID), uint64(k))>>60<<60)
		}
		return dst
	}
	for i := range rings {
		virtual := []int{1, 2, 5, 30}[rng.IntN(4)]
		w := newReference(virtual, randomNodes(rng, 9, rng.IntN(5))...)
		opts := []ring.Option{ring.WithVirtualNodes(virtual)}
		if i%4 == 3 {
			w.tokens = coarse
			opts = append(opts, ring.WithTokens(coarse))
		}
		ws, rs = append(ws, w), append(rs, mustNew(t, w.members(), opts...))
	}
	return ws, rs
}

// boundaryHashes returns the hashes at and on either side of each token, plus a few fixed values.
func boundaryHashes(tokenLists ...[]referenceToken) []uint64 {
	hashes := []uint64{0, 1 << 62, math.MaxUint64}
	for _, c := range tokenLists {
		for _, x := range c {
			hashes = append(hashes, x.token-1, x.token, x.token+1)
		}
	}
	return hashes
}

func TestRangesAgainstReference(t *testing.T) {
	testkit.NotUnderRace(t)
	ws, rs := randomRings(t, 1, testkit.Size(t, 6, 60))
	for i, w := range ws {
		r, tokens := rs[i], w.sortedTokens()
		for _, n := range []int{1, 2, 3, len(w.nodes), len(w.nodes) + 1} {
			total := 0.0
			for _, id := range w.ids() {
				ranges := slices.Collect(r.Ranges(id, n))
				checkMerged(t, ranges)
				for _, h := range boundaryHashes(tokens) {
					prefs := w.prefs(tokens, h)
					want := slices.Contains(prefs[:min(n, len(prefs))], id)
					got := slices.ContainsFunc(ranges, func(r ring.Range) bool { return r.Contains(h) })
					require.Equal(t, want, got, "%s among %d at %#x: %v of %v", id, n, h, ranges, tokens)
				}
				total += r.Share(id, n)
			}
			assert.InDelta(t, min(n, len(w.nodes)), total, 1e-9, "shares should add up to the replica count")
		}
	}
}

// checkMerged checks that ranges are sorted and are neither overlapping nor adjacent.
func checkMerged(t *testing.T, ranges []ring.Range) {
	t.Helper()
	for i, r := range ranges {
		if r.Start == r.End {
			require.Equal(t, []ring.Range{{}}, ranges)
		}
		if i > 0 {
			require.Less(t, ranges[i-1].End, r.Start)
			require.Less(t, ranges[i-1].Start, ranges[i-1].End, "only the last range may wrap around")
		}
	}
	if n := len(ranges); n > 1 && ranges[n-1].Start > ranges[n-1].End {
		require.Less(t, ranges[n-1].End, ranges[0].Start)
	}
}

func TestRangesEdgeCases(t *testing.T) {
	r := mustNew(t, ring.Nodes("a", "b"))
	for _, c := range []struct {
		id string
		n  int
	}{{"c", 1}, {"", 3}, {"a", 0}, {"a", -1}} {
		assert.Empty(t, slices.Collect(r.Ranges(c.id, c.n)))
		assert.Zero(t, r.Share(c.id, c.n))
	}
	assert.Equal(t, []ring.Range{{}}, slices.Collect(r.Ranges("a", 2)))
	assert.Equal(t, 1.0, r.Share("b", 5))
	for range r.Ranges("a", 1) {
		break // stopping early must not panic
	}
}

func TestShareIsExact(t *testing.T) {
	r := mustNew(t, ring.Nodes(nodeIDs(50)...))
	for i, want := range sharesOf(r) {
		assert.InDelta(t, want, r.Share(r.Node(i).ID, 1), 1e-12)
	}
	fixedTokens := func(dst []uint64, n ring.Node, _ int) []uint64 {
		return append(dst, map[string]uint64{"a": 1 << 62, "b": 3 << 62}[n.ID])
	}
	r = mustNew(t, ring.Nodes("a", "b"), ring.WithTokens(fixedTokens))
	assert.Equal(t, 0.5, r.Share("a", 1))
}

// SharedRanges must cover exactly the positions whose owners include both nodes.
func TestSharedRanges(t *testing.T) {
	rng := rand.New(rand.NewPCG(5, 6))
	for size := 1; size <= 7; size++ {
		var nodes []ring.Node
		for i := range size {
			nodes = append(nodes, ring.Node{ID: fmt.Sprint("n", i), Zone: fmt.Sprint("z", i%3)})
		}
		r, err := ring.New(nodes, ring.WithVirtualNodes(1+rng.IntN(8)))
		require.NoError(t, err)
		for copies := 1; copies <= 4; copies++ {
			for _, b := range []string{"n0", "n1", "nobody"} {
				shared := slices.Collect(r.SharedRanges("n0", b, copies))
				positions := []uint64{0, 1, math.MaxUint64}
				for _, arc := range shared {
					positions = append(positions, arc.Start, arc.Start+1, arc.End, arc.End+1)
				}
				for range 200 {
					positions = append(positions, rng.Uint64())
				}
				for _, h := range positions {
					owners := r.AppendOwnersHash(nil, h, copies)
					want := slices.Contains(owners, "n0") && slices.Contains(owners, b)
					got := 0
					for _, arc := range shared {
						if arc.Contains(h) {
							got++
						}
					}
					require.Equal(t, map[bool]int{true: 1}[want], got, "%d nodes, %d copies, %s, %#x in %v", size, copies, b, h, shared)
				}
				if b == "n0" {
					require.Equal(t, slices.Collect(r.Ranges("n0", copies)), shared, "a node should share all of its ranges with itself")
				}
			}
		}
		for range r.SharedRanges("n0", "n0", 1) {
			break
		}
	}
}
