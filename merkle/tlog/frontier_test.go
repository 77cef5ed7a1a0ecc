package tlog_test

import (
	"math"
	"testing"

	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/merkle/tlog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// frontier builds a frontier by appending the leaves d[begin:end] one at a time.
func frontier(d reference, begin, end int) *tlog.Frontier {
	f := tlog.NewFrontierAt(uint64(begin))
	for _, leaf := range d[begin:end] {
		f.Append(leaf)
	}
	return f
}

// Check the frontier of every range in a 24-entry log. If the range is a valid subtree, the
// frontier must have that subtree's root. Splitting the range anywhere and merging the two parts
// must reproduce the frontier.
func TestFrontierExhaustive(t *testing.T) {
	const maxSize = 24
	l, d := newLogAndReference(maxSize)
	for begin := range maxSize + 1 {
		for end := begin; end <= maxSize; end++ {
			f := frontier(d, begin, end)
			assert.EqualValues(t, begin, f.Begin())
			assert.EqualValues(t, end-begin, f.Size())
			switch {
			case begin == end:
				require.Equal(t, tlog.EmptyRoot(), f.Root())
			case validSubtree(begin, end):
				require.Equal(t, d[begin:end].mth(), f.Root(), "[%d, %d)", begin, end)
			default:
				require.Equal(t, merkle.Hash{}, f.Root(), "[%d, %d)", begin, end)
			}
			for mid := begin; mid <= end; mid++ {
				left, right := frontier(d, begin, mid), frontier(d, mid, end)
				before := right.Clone()
				require.NoError(t, left.Merge(right))
				require.True(t, f.Equal(left), "[%d, %d, %d)", begin, mid, end)
				require.True(t, before.Equal(right), "Merge should not modify its argument")
			}
		}
		v := l.Snapshot()
		require.EqualValues(t, maxSize, v.Size())
		at := tlog.NewLog()
		for _, leaf := range d[:begin] {
			at.AppendHash(leaf)
		}
		require.True(t, frontier(d, 0, begin).Equal(at.Frontier()))
	}
}

func TestFrontierMatchesLog(t *testing.T) {
	l, _ := newLogAndReference(1000)
	var f tlog.Frontier
	g := tlog.NewFrontier()
	for i := range uint64(1000) {
		leaf := must(l.Leaf(i))
		f.Append(leaf)
		g.Append(leaf)
		require.Equal(t, must(l.RootAt(i+1)), f.Root())
	}
	clone := f.Clone()
	assert.True(t, clone.Equal(g))
	clone.Append(merkle.Hash{})
	assert.False(t, clone.Equal(&f))
	assert.True(t, f.Equal(g), "modifying a clone should not affect the original")
}

func TestMergeRequiresAdjacentFrontiers(t *testing.T) {
	_, d := newLogAndReference(10)
	f := frontier(d, 0, 5)
	err := f.Merge(frontier(d, 6, 9))
	assert.ErrorIs(t, err, merkle.ErrIncompatible)
	assert.EqualError(t, err, "tlog: incompatible: frontier ends before entry 5, but the next one begins with entry 6")
	assert.ErrorIs(t, f.Merge(f), merkle.ErrIncompatible)
	assert.True(t, f.Equal(frontier(d, 0, 5)))
	empty := tlog.NewFrontierAt(5)
	assert.NoError(t, empty.Merge(empty))
	assert.NoError(t, f.Merge(empty))
	assert.True(t, f.Equal(frontier(d, 0, 5)))
}

// The last valid index is 2^64-2. Appending beyond it must panic rather than overflow.
func TestFrontierAtMaxIndex(t *testing.T) {
	f := tlog.NewFrontierAt(math.MaxUint64 - 3)
	for range 3 {
		f.Append(merkle.Hash{7})
	}
	assert.EqualValues(t, 3, f.Size())
	assert.PanicsWithValue(t, "tlog: frontier is full; the largest index is 2^64-2", func() { f.Append(merkle.Hash{}) })
	var back tlog.Frontier
	require.NoError(t, back.UnmarshalBinary(must(f.MarshalBinary())))
	assert.True(t, back.Equal(f))
	assert.ErrorIs(t, tlog.NewFrontierAt(math.MaxUint64).Merge(f), merkle.ErrIncompatible)
}

// A frontier resumed from another's hashes must equal it, both before and after an append.
func TestResumeFrontier(t *testing.T) {
	_, d := newLogAndReference(70)
	for begin := range 70 {
		for end := begin; end <= 70; end++ {
			f := frontier(d, begin, end)
			hashes := f.Hashes()
			resumed := must(tlog.ResumeFrontier(uint64(begin), uint64(end), hashes))
			require.True(t, f.Equal(resumed))
			clear(hashes)
			require.True(t, f.Equal(resumed), "ResumeFrontier should copy the hashes")
			require.Equal(t, f.Root(), resumed.Root())
			f.Append(merkle.Hash{1})
			resumed.Append(merkle.Hash{1})
			require.True(t, f.Equal(resumed))
		}
	}
}
