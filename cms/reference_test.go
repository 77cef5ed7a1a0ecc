package cms_test

import (
	"fmt"
	"math"
	"math/bits"
	"slices"
	"testing"

	"github.com/distkit/distkit/cms"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/internal/hash64"
	"github.com/stretchr/testify/require"
)

// reference is a naive count-min sketch that follows the paper. Its cell function can be replaced,
// so that textbook examples can use their own hash functions.
type reference struct {
	rows         [][]uint64
	cell         func(h uint64, row int) int
	conservative bool
	maxCount     uint64 // value at which a counter saturates
	total        uint64
}

func newReference(width, depth int, conservative bool, maxCount uint64) *reference {
	t := &reference{conservative: conservative, maxCount: maxCount}
	for range depth {
		t.rows = append(t.rows, make([]uint64, width))
	}
	t.cell = func(h uint64, row int) int {
		x := hash64.Mix(h, hash64.SaltCMS)
		g := x
		for range 2 {
			g ^= g >> 32
			g *= 0xd6e8feb86659fd93
		}
		g = (g ^ g>>32) | 1
		rotated := x<<(13*row%64) | x>>(64-13*row%64)
		hi, _ := bits.Mul64(rotated+uint64(row)*g, uint64(width))
		return int(hi)
	}
	return t
}

func (t *reference) add(h, n uint64) uint64 {
	target := t.sum(t.count(h), n)
	for i, row := range t.rows {
		c := &row[t.cell(h, i)]
		if !t.conservative {
			*c = t.sum(*c, n)
		} else if *c < target {
			*c = target
		}
	}
	if t.total+n < n {
		t.total = math.MaxUint64
	} else {
		t.total += n
	}
	return t.count(h)
}

// sum returns a+b, saturating at maxCount.
func (t *reference) sum(a, b uint64) uint64 {
	if b > t.maxCount || a > t.maxCount-b {
		return t.maxCount
	}
	return a + b
}

func (t *reference) count(h uint64) uint64 {
	minCount := uint64(math.MaxUint64)
	for i, row := range t.rows {
		minCount = min(minCount, row[t.cell(h, i)])
	}
	return minCount
}

// countsByKey holds the exact count of each key.
type countsByKey map[uint64]uint64

func (e countsByKey) add(h uint64) { e[h]++ }

// top returns the n most frequent keys.
func (e countsByKey) top(n int) (keys []uint64) {
	for k := range e {
		keys = append(keys, k)
	}
	slices.SortFunc(keys, func(a, b uint64) int {
		if e[a] != e[b] {
			return int(e[b]) - int(e[a])
		}
		return int(a) - int(b)
	})
	return keys[:min(n, len(keys))]
}

// zipf returns a stream of n Zipf-distributed keys, along with their exact counts.
func zipf(seed uint64, s float64, ranks uint64, n int) (stream []uint64, truth countsByKey) {
	next := testkit.Zipf(seed, s, ranks)
	truth = countsByKey{}
	for range n {
		k := next()
		stream = append(stream, k)
		truth.add(k)
	}
	return stream, truth
}

func userKey(rank uint64) string { return fmt.Sprint("user:", rank) }

// checkSketch verifies the invariants of any Sketch.
func checkSketch(t *testing.T, s *cms.Sketch) {
	t.Helper()
	require.True(t, s.Equal(s.Clone()))
	require.GreaterOrEqual(t, s.SizeBytes(), 4*s.Width()*s.Depth())
	require.GreaterOrEqual(t, float64(s.ErrorBound()), s.Epsilon()*float64(s.Total())*(1-1e-12))
	for row := range slices.Chunk(s.Cells(), max(s.Width(), 1)) {
		sum := uint64(0)
		for _, c := range row {
			sum += c
			if sum < c {
				sum = math.MaxUint64
				break
			}
		}
		require.LessOrEqual(t, sum, s.Total())
	}
	if s.Width() == 0 {
		return
	}
	encoded := must(s.MarshalBinary())
	g := s.Clone()
	g.Reset()
	require.NoError(t, g.UnmarshalBinary(encoded))
	require.True(t, s.Equal(g))
}

// checkTopK verifies the invariants of any TopK: its items are sorted and have valid bounds, its
// heap is consistent, and it survives an encoding round trip.
func checkTopK(t *testing.T, k *cms.TopK) {
	t.Helper()
	require.NoError(t, k.CheckSlots())
	items := slices.Collect(k.Items())
	require.LessOrEqual(t, len(items), k.K())
	for i, it := range items {
		require.Less(t, it.Error, it.Count)
		if i > 0 {
			require.GreaterOrEqual(t, items[i-1].Count, it.Count, "item %d is out of order", i)
		}
	}
	if len(items) < k.K() {
		require.Zero(t, k.MinCount())
	}
	require.True(t, k.Equal(k.Clone()))
	if k.K() == 0 {
		return
	}
	g := k.Clone()
	g.Reset()
	require.NoError(t, g.UnmarshalBinary(must(k.MarshalBinary())))
	require.True(t, k.Equal(g))
	require.NoError(t, g.CheckSlots())
}

// must returns v, or panics if err is not nil.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
