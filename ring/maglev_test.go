package ring_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/distkit/distkit"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/ring"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// randomFillParams returns the arguments to FillPaced for n nodes: a random permutation per node,
// and paces proportional to the weights.
func randomFillParams(rng *rand.Rand, size, n int, weight func(i int) float64) (next, skip []uint32, paces []uint64) {
	heaviest := 0.0
	weights := make([]float64, n)
	for i := range weights {
		weights[i] = weight(i)
		heaviest = max(heaviest, weights[i])
		next = append(next, rng.Uint32N(uint32(size)))
		skip = append(skip, 1+rng.Uint32N(uint32(size)-1))
	}
	for _, w := range weights {
		paces = append(paces, max(1, uint64(w/heaviest*(1<<32))))
	}
	return next, skip, paces
}

// firstNodeWeight returns a function that assigns the given weight to node 0 and a weight of 1 to
// the rest.
func firstNodeWeight(weight float64) func(i int) float64 {
	return func(i int) float64 {
		if i == 0 {
			return weight
		}
		return 1
	}
}

// For any weight distribution, the optimized fill must produce the same table as the naive one.
func TestMaglevWeightedFill(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 20))
	for name, weight := range map[string]func(i int) float64{
		"equal":             func(int) float64 { return 1 },
		"one heavy":         firstNodeWeight(1e6),
		"one light":         firstNodeWeight(1e-6),
		"one extreme":       firstNodeWeight(1e300),
		"1, 2, 4 and so on": func(i int) float64 { return float64(int(1) << (i % 20)) },
		"a quarter heavy":   func(i int) float64 { return []float64{1e3, 1, 1, 1}[i%4] },
		"uniform":           func(int) float64 { return rng.Float64() },
		"log-uniform":       func(int) float64 { return math.Exp(20 * rng.Float64()) },
	} {
		for _, size := range []int{2, 11, 251, 4099} {
			for _, n := range []int{1, 2, 7, 100, 1000} {
				if n > size {
					continue
				}
				next, skip, paces := randomFillParams(rng, size, n, weight)
				want := ring.FillPaced(size, next, skip, paces, true)
				require.Equal(t, want, ring.FillPaced(size, next, skip, paces, false), "%s, %d nodes, %d entries", name, n, size)
			}
		}
	}
}

// When one node claims nearly every entry, the fill should skip the idle nodes instead of checking
// them every round, which is about 100 times slower.
func TestMaglevWithOneHeavyNode(t *testing.T) {
	next, skip, paces := randomFillParams(rand.New(rand.NewPCG(2, 20)), 65537, 5000, firstNodeWeight(1e6))
	require.Zero(t, ring.IdleChecks(65537, next, skip, paces))
}

// Maglev preference lists must follow the zone rule even if a zone has just one node out of
// hundreds.
func TestMaglevWithRareZones(t *testing.T) {
	rng := rand.New(rand.NewPCG(5, 6))
	for trial, sizes := range [][]int{{60, 40, 1}, {90, 1, 1, 2}, {50, 1}, {30, 30, 30}, {200, 200, 1}, {200, 200, 1}} {
		var nodes []ring.Node
		for zone, size := range sizes {
			for i := range size {
				nodes = append(nodes, ring.Node{ID: fmt.Sprint(zone, "-", i), Zone: fmt.Sprint("zone ", zone)})
			}
		}
		if trial%2 == 1 {
			nodes = append(nodes, ring.Nodes("alone", "and alone")...)
		}
		m := mustMaglev(t, nodes, ring.WithTableSize(1009))
		for range testkit.Cases(t, 30) {
			h := rng.Uint64()
			fast, slow := ring.SkipToRare(m, h, 1+rng.IntN(8))
			require.Equal(t, slow, fast, "trial %d", trial)
			want := []string{}
			for _, n := range applyZoneRule(ring.ProbeOrder(m, h)) {
				want = append(want, n.ID)
			}
			for _, n := range []int{1, 2, 3, 4, 5, 8, 9, 20, len(nodes)} {
				require.Equal(t, want[:min(n, len(want))], m.AppendOwnersHash(nil, h, n), "trial %d, %d nodes of %d", trial, n, len(nodes))
			}
		}
	}
}

// A lookup that must find the only node in a zone passes about 1,000 entries of other nodes. It
// should read only the first few of them.
func TestMaglevRareZoneLookupReads(t *testing.T) {
	nodes := []ring.Node{{ID: "first", Zone: "new"}}
	for i := range 1000 {
		nodes = append(nodes, ring.Node{ID: fmt.Sprint(i), Zone: fmt.Sprint(i % 2)})
	}
	m := mustMaglev(t, nodes)
	for i := range 50 {
		h := distkit.HashInteger(i)
		limited := ring.LimitReads(m, h, 32, "new")
		var got []int
		require.NotPanics(t, func() { got = limited.AppendLocate(nil, h, 3) }, "key %d read too many entries", i)
		require.Equal(t, m.AppendLocate(nil, h, 3), got, "key %d", i)
	}
}

// Reproduce Table 1 of the Maglev paper: three backends and seven entries, before and after
// removing B1.
func TestMaglevPaperExample(t *testing.T) {
	assert.Equal(t, []uint16{1, 0, 1, 0, 2, 2, 0}, ring.Fill(7, []uint32{3, 0, 3}, []uint32{4, 2, 1}))
	assert.Equal(t, []uint16{0, 0, 0, 0, 1, 1, 1}, ring.Fill(7, []uint32{3, 3}, []uint32{4, 1}))
}

func TestMaglevBalance(t *testing.T) {
	m := mustMaglev(t, ring.Nodes(nodeIDs(100)...))
	counts := make([]int, 100)
	for i := range uint64(65537) {
		counts[m.Locate(i*(math.MaxUint64/65537)+1<<40)]++
	}
	assert.LessOrEqual(t, slices.Max(counts)-slices.Min(counts), 3)

	// A node with a tiny weight still gets one table entry and appears in preference lists.
	m = mustMaglev(t, []ring.Node{{ID: "a"}, {ID: "b", Weight: 1e-30}}, ring.WithTableSize(101))
	found := 0
	for i := range uint64(101) {
		found += m.Locate(i*(math.MaxUint64/101) + 1<<50)
	}
	assert.Equal(t, 1, found)
	assert.Equal(t, []int{0, 1}, m.AppendLocate(nil, 1<<63, 2))
}

func TestMaglevErrors(t *testing.T) {
	for _, size := range []int{-7, 0, 1, 4, 65536, 1<<28 + 3} {
		_, err := ring.NewMaglev(nil, ring.WithTableSize(size))
		assert.EqualError(t, err, fmt.Sprintf("ring: table size is %d, want a prime up to 268435456", size))
	}
	_, err := ring.NewMaglev(ring.Nodes(nodeIDs(8)...), ring.WithTableSize(7))
	assert.ErrorIs(t, err, ring.ErrTooManyNodes)
	_, err = ring.NewMaglev(ring.Nodes("a", "a"))
	assert.ErrorIs(t, err, ring.ErrDuplicateNode)
	_, err = ring.NewRendezvous([]ring.Node{{}})
	assert.ErrorIs(t, err, ring.ErrInvalidNode)
	m, err := ring.NewMaglev(ring.Nodes("a", "b"), ring.WithTableSize(2))
	require.NoError(t, err)
	assert.NotEqual(t, m.Locate(0), m.Locate(math.MaxUint64))
}
