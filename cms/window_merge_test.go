package cms_test

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/distkit/distkit/cms"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/require"
)

// Merging the windows of several nodes must give the same bytes as adding all events to one window.
func TestWindowMerge(t *testing.T) {
	r := rand.New(rand.NewPCG(7, 8))
	for round := range testkit.Cases(t, 40) {
		opts := [][]cms.Option{nil, {cms.WithPanes(3)}}[round%2]
		whole := must(cms.NewWindow(0.05, 0.05, time.Minute, opts...))
		if round%4 == 1 {
			whole.Widen()
		}
		parts := []*cms.Window{whole.Clone(), whole.Clone(), whole.Clone()}
		now := noon.Add(time.Duration(round) * time.Second)
		for i := range r.IntN(500) {
			now = now.Add(time.Duration(r.IntN(1000)) * time.Millisecond)
			h := r.Uint64N(100)
			whole.AddHashAt(now, h)
			parts[(i/(1+round))%(1+round%3)].AddHashAt(now, h)
		}
		left, right := parts[0].Clone(), parts[2].Clone()
		require.NoError(t, left.Merge(parts[1]))
		require.NoError(t, left.Merge(parts[2]))
		require.NoError(t, right.Merge(parts[1]))
		before := parts[0].Clone()
		require.NoError(t, right.Merge(parts[0]))
		require.True(t, parts[0].Equal(before), "Merge must not modify its argument")
		require.True(t, left.Equal(whole))
		require.True(t, right.Equal(whole))
		require.Equal(t, must(whole.MarshalBinary()), must(right.MarshalBinary()))
		checkWindow(t, left)
	}
}
