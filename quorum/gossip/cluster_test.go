package gossip_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/distkit/distkit/quorum/gossip"
	"github.com/stretchr/testify/require"
)

func TestClusterIsolation(t *testing.T) {
	east, west := newTable(t, "e", gossip.WithCluster("east")), newTable(t, "w", gossip.WithCluster("west"))
	unnamed, migrating := newTable(t, "u"), newTable(t, "n", gossip.WithCluster("east", ""))
	for name, tab := range map[string]*gossip.Table{"e": east, "w": west, "u": unnamed, "n": migrating} {
		require.NoError(t, tab.Join(name, 1, ""))
		tab.TickAt(noon)
	}
	for _, pair := range [][2]*gossip.Table{{east, west}, {east, unnamed}, {unnamed, west}} {
		for _, from := range pair {
			to := pair[0]
			if from == to {
				to = pair[1]
			}
			before := to.Stats()
			_, err := to.AppendDelta(nil, from.AppendDigest(nil))
			require.ErrorIs(t, err, gossip.ErrIncompatible)
			full := mustDelta(t, from, from.AppendDigest(nil))
			require.ErrorIs(t, to.ApplyAt(noon, full), gossip.ErrIncompatible)
			before.Foreign += 2
			require.Equal(t, before, to.Stats(), "a foreign message may change only Stats.Foreign")
		}
	}
	pushPull(t, noon, east, migrating)
	require.Equal(t, 2, east.Stats().Members)
	// While a cluster name is being rolled out, unnamed nodes can still receive updates from named
	// ones.
	ack, err := migrating.AppendDelta(nil, unnamed.AppendDigest(nil))
	require.NoError(t, err)
	require.NoError(t, unnamed.ApplyAt(noon, ack))
	require.Equal(t, 3, unnamed.Stats().Members)
}

func TestEmptyClusterName(t *testing.T) {
	unnamed, explicit := newTable(t, "a"), newTable(t, "a", gossip.WithCluster(""))
	require.Equal(t, unnamed.AppendDigest(nil), explicit.AppendDigest(nil))
	require.Equal(t, unnamed.AppendSummary(nil), explicit.AppendSummary(nil))
	_, err := explicit.AppendDelta(nil, newTable(t, "b", gossip.WithCluster("east")).AppendDigest(nil))
	require.ErrorIs(t, err, gossip.ErrIncompatible)
}

// A cluster is renamed in two rolling restarts: first to accept both names, then only the new one.
// No node may be suspected at any point.
func TestRenameRunningCluster(t *testing.T) {
	for name, step := range map[string]struct{ before, between, after []gossip.Option }{
		"add a name": {nil, []gossip.Option{gossip.WithCluster("east", "")}, []gossip.Option{gossip.WithCluster("east")}},
		"change the name": {
			[]gossip.Option{gossip.WithCluster("west")},
			[]gossip.Option{gossip.WithCluster("east", "west")},
			[]gossip.Option{gossip.WithCluster("east")},
		},
		"accept several names": {
			[]gossip.Option{gossip.WithCluster("west")},
			[]gossip.Option{gossip.WithCluster("east", "north", "", "west")},
			[]gossip.Option{gossip.WithCluster("east")},
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 5, step.before...)
			c.rounds(60)
			for _, opts := range [][]gossip.Option{step.between, step.after} {
				for i, tab := range c.tables {
					encoding, err := tab.MarshalBinary()
					require.NoError(t, err)
					c.tables[i] = newTable(t, fmt.Sprint("node-", i), opts...)
					require.NoError(t, c.tables[i].UnmarshalBinary(encoding))
					for range 60 {
						c.rounds(1)
						for _, tab := range c.tables {
							s := tab.Stats()
							require.Zero(t, s.Suspect+s.Down, "after node %d restarted", i)
							require.Zero(t, s.Foreign)
						}
					}
				}
			}
			for _, opts := range [][]gossip.Option{step.before, {gossip.WithCluster("south", "west", "")}} {
				foreign := newTable(t, "stranger", opts...)
				_, err := c.tables[0].AppendDelta(nil, foreign.AppendDigest(nil))
				require.ErrorIs(t, err, gossip.ErrIncompatible)
				_, err = foreign.AppendDelta(nil, c.tables[0].AppendDigest(nil))
				require.ErrorIs(t, err, gossip.ErrIncompatible)
			}
		})
	}
}

func TestClusterNameValidation(t *testing.T) {
	long := strings.Repeat("x", 256)
	for want, opt := range map[string]gossip.Option{
		"cluster name has 256 bytes, want at most 255":            gossip.WithCluster(long),
		"additional cluster name has 256 bytes, want at most 255": gossip.WithCluster("east", "west", long),
	} {
		_, err := gossip.New("a", opt)
		require.EqualError(t, err, "gossip: "+want)
	}
	also := []string{"west"}
	opt := gossip.WithCluster("east", also...)
	also[0] = "north"
	west := newTable(t, "w", gossip.WithCluster("west"))
	pushPull(t, noon, west, newTable(t, "e", opt))
}
