package cms_test

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/distkit/distkit/cms"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/require"
)

// Merging the parts of a stream must give the same result in any order, even if their landmarks
// differ, and the error bounds must hold for the combined stream.
func TestTrendingMerge(t *testing.T) {
	r := rand.New(rand.NewPCG(5, 6))
	for round := range testkit.Cases(t, 60) {
		truth, newest := newExactTrending(time.Second), noon
		var parts []*cms.Trending
		for i := range 4 {
			k := must(cms.NewTrending(1+round%5, time.Second, cms.WithCounters(8)))
			for range r.IntN(40) * (i + round%2) {
				at := noon.Add(time.Duration(r.Int64N(int64(20*time.Second)) + int64(i*(round%7)*300)*int64(time.Second)))
				h := min(r.Uint64N(20), r.Uint64N(20))
				k.AddStringAt(at, userKey(h))
				truth.add(at, h)
				if at.After(newest) {
					newest = at
				}
			}
			parts = append(parts, k)
		}
		left, right := parts[0].Clone(), parts[3].Clone()
		require.NoError(t, left.Merge(parts[1]))
		require.NoError(t, right.Merge(parts[2]))
		untouched, reverse := left.Clone(), right.Clone()
		require.NoError(t, reverse.Merge(left))
		require.True(t, left.Equal(untouched), "Merge must not modify its argument")
		require.NoError(t, left.Merge(right))
		require.True(t, left.Equal(reverse), "Merge must be commutative")
		checkTrendingBounds(t, left, truth, newest)
		left.AddStringAt(newest, userKey(3)) // adds must still work after a merge
		truth.add(newest, 3)
		checkTrendingBounds(t, left, truth, newest.Add(time.Second))
	}
}
