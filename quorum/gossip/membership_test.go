package gossip_test

import (
	"math"
	"strings"
	"testing"

	"github.com/distkit/distkit/quorum/gossip"
	"github.com/stretchr/testify/require"
)

func TestJoinAndLeave(t *testing.T) {
	a := newTable(t, "a", gossip.WithMaxNodes(3))
	require.NoError(t, a.Join("a", 1, "z"))
	require.NoError(t, a.Join("a", 1, "z"))
	require.EqualValues(t, 1, a.State("a").Generation, "a redundant Join must not increment the generation")
	require.NoError(t, a.Join("a", 2, "z"))
	require.NoError(t, a.Leave("a"))
	require.NoError(t, a.Leave("a"))
	require.Equal(t, gossip.Admin{Status: gossip.Left, Weight: 2, Zone: "z", Generation: 3}, a.State("a").Admin)
	require.NoError(t, a.Join("a", 2, "z"))
	require.Equal(t, gossip.Admin{Status: gossip.Member, Weight: 2, Zone: "z", Generation: 4}, a.State("a").Admin)
	for want, err := range map[string]error{
		"has 0 bytes, want 1 to 255":   a.Join("", 1, ""),
		"has 256 bytes, want 1 to 255": a.Join(strings.Repeat("x", 256), 1, ""),
		`weight of "b" is 0, want > 0`: a.Join("b", 0, ""),
		`weight of "b" is NaN`:         a.Join("b", math.NaN(), ""),
		`weight of "b" is +Inf`:        a.Join("b", math.Inf(1), ""),
		`zone of "b" has 256 bytes`:    a.Join("b", 1, strings.Repeat("z", 256)),
		`node "b" is not a member`:     a.Leave("b"),
	} {
		require.ErrorContains(t, err, want)
	}
	require.NoError(t, a.Join("b", 1, ""))
	require.NoError(t, a.Join("c", 1, ""))
	require.ErrorContains(t, a.Join("d", 1, ""), `cannot add node "d": table is at its WithMaxNodes limit of 3 nodes`)
	require.Equal(t, gossip.State{}, a.State("d"))
	checkTable(t, a)
}
