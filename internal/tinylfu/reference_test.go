package tinylfu_test

import (
	"math/rand/v2"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/internal/hash64"
	"github.com/distkit/distkit/internal/tinylfu"
	"github.com/stretchr/testify/require"
)

// reference is a straightforward model of the sketch, with one byte per counter, indexed by block,
// row and column.
type reference struct {
	n, additions int
	seed         uint64
	cells        [][4][32]uint8
}

func newReference(n int, seed uint64) *reference {
	t := &reference{seed: seed}
	t.resize(n)
	return t
}

// columns returns a key's block index and its column in each row.
func (t *reference) columns(h uint64) (block int, columns [4]int) {
	x := hash64.Mix(h, t.seed)
	for row := range columns {
		columns[row] = int(x >> (32 + 8*row) % 32)
	}
	return int(x % uint64(len(t.cells))), columns
}

func (t *reference) touch(h uint64) {
	block, columns := t.columns(h)
	added := false
	for row, column := range columns {
		if c := &t.cells[block][row][column]; *c < 15 {
			*c++
			added = true
		}
	}
	if added {
		t.additions++
	}
	t.age()
}

func (t *reference) estimate(h uint64) uint8 {
	block, columns := t.columns(h)
	minCount := uint8(15)
	for row, column := range columns {
		minCount = min(minCount, t.cells[block][row][column])
	}
	return minCount
}

func (t *reference) age() {
	for t.additions >= 10*t.n {
		odd := 0
		for b := range t.cells {
			for row := range 4 {
				for column := range 32 {
					odd += int(t.cells[b][row][column]) % 2
					t.cells[b][row][column] /= 2
				}
			}
		}
		t.additions = max(t.additions-odd/4, 0) / 2
	}
}

func (t *reference) resize(n int) {
	t.n = max(n, 8)
	words := 8
	for words < n {
		words *= 2
	}
	old := t.cells
	t.cells = make([][4][32]uint8, words/8)
	for b := range max(len(old), len(t.cells)) {
		if len(old) == 0 {
			break
		}
		from, to := old[b%len(old)], &t.cells[b%len(t.cells)]
		for row := range 4 {
			for column := range 32 {
				to[row][column] = max(to[row][column], from[row][column])
			}
		}
	}
	t.age()
}

// Estimates must match the reference exactly, including after halving and resizing.
func TestAgainstReference(t *testing.T) {
	testkit.NotUnderRace(t)
	for seed := range testkit.Seeds(t, uint64(4)) {
		s, ref := tinylfu.New(100, seed), newReference(100, seed)
		next := testkit.Zipf(seed, 0.9, 1000)
		for i := range 30_000 {
			h := next()
			switch {
			case i%1500 == 1499:
				n := []int{0, 1, 8, 9, 63, 64, 65, 500, 100}[i/1500%9]
				s.Resize(n)
				ref.resize(n)
				require.Equal(t, 64*len(ref.cells), s.SizeBytes())
			case i == 20_000:
				s.Reset()
				ref.cells = make([][4][32]uint8, len(ref.cells))
				ref.additions = 0
			case i%3 == 0:
				require.Equal(t, ref.estimate(h), s.Estimate(h), "step %d", i)
			default:
				s.Touch(h)
				ref.touch(h)
			}
		}
		for h := range uint64(1000) {
			require.Equal(t, ref.estimate(h), s.Estimate(h))
		}
	}
}

// A sketch that is split into parts must match the reference through its first halving. After that,
// it slightly overcounts additions until every part has been accessed, so its second halving may
// come earlier.
func TestPartsAgainstReference(t *testing.T) {
	testkit.NotUnderRace(t)
	const n = 1 << 18
	s, ref := tinylfu.New(n/32, 1), newReference(n/32, 1)
	r := rand.New(rand.NewPCG(1, 1))
	next := func() uint64 { return r.Uint64N(1 + r.Uint64N(2*n)) } // skewed toward low keys
	halvings := 0
	for i := range testkit.Cases(t, 12*n) {
		h := next()
		switch i {
		case n / 32, n / 16, n / 4:
			s.Resize(n)
			ref.resize(n)
		case n / 8:
			s.Resize(n / 32)
			ref.resize(n / 32)
		}
		before := ref.additions
		s.Touch(h)
		ref.touch(h)
		if ref.additions < before-10 {
			halvings++
		}
		if i%64 == 0 {
			require.Equal(t, ref.estimate(h), s.Estimate(h), "step %d", i)
		}
	}
	require.Equal(t, 1, halvings)
	require.Equal(t, 8*n, s.SizeBytes())
	for h := range uint64(2 * n) {
		if got, want := s.Estimate(h), ref.estimate(h); got != want { // require.Equal would dominate the run time
			t.Fatalf("estimate for key %d is %d, want %d", h, got, want)
		}
	}
	s.Reset()
	require.Zero(t, s.Estimate(1))
}
