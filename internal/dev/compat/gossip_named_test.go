package compat

import (
	"testing"
	"time"

	"github.com/distkit/distkit/quorum/gossip"
	"github.com/stretchr/testify/require"
)

// withClusterName wraps part so that its nodes are in a named cluster, and also accept the given names.
func withClusterName(part func() error, also ...string) func() error {
	return func() error {
		tableOptions = []gossip.Option{gossip.WithCluster("east", also...)}
		return part()
	}
}

// namedCluster returns the subject for the table and messages of a node in a named cluster. One
// member has left and been forgotten, and another has been removed.
func namedCluster() subject {
	table := func(self string) *gossip.Table {
		return must(gossip.New(self, gossip.WithCluster("east"), gossip.WithForget(time.Minute)))
	}
	return subject{
		name: "quorum/gossip-named",
		write: func(t *testing.T) []byte {
			g := table("a")
			for _, name := range []string{"a", "b", "gone", "removed"} {
				require.NoError(t, g.Join(name, 1, "zone"))
			}
			require.NoError(t, g.Leave("gone"))
			require.NoError(t, g.Remove("removed"))
			for range 100 {
				g.Tick()
				time.Sleep(time.Second)
			}
			return files{
				"table": must(g.MarshalBinary()), "digest": g.AppendDigest(nil),
				"delta": must(g.AppendDelta(nil, table("b").AppendDigest(nil))),
			}.encoded(t)
		},
		query: func(t *testing.T, encoded []byte, out *queryResults) {
			sent := untar(t, encoded)
			decoded, receiver := table("a"), table("b")
			require.NoError(t, decoded.UnmarshalBinary(sent["table"]))
			require.NoError(t, receiver.ApplyAt(start, sent["delta"]))
			for _, g := range []*gossip.Table{decoded, receiver} {
				queryGossip(out, g)
				out.add("the removed node may join", g.Join("removed", 1, "") == nil)
				must(g.AppendDelta(nil, sent["digest"]))
			}
			_, err := must(gossip.New("c")).AppendDelta(nil, sent["digest"])
			require.ErrorIs(t, err, gossip.ErrIncompatible, "an unnamed cluster must reject the digest")
		},
	}
}
