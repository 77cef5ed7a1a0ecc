package compat

import (
	"fmt"
	"testing"
	"time"

	"github.com/distkit/distkit/quorum/gossip"
	"github.com/stretchr/testify/require"
)

// departures returns the subject for the table and messages of a node with replaceable members.
// Three members have left: one long enough ago that no trace of it remains, one that has been
// forgotten, and one just now.
func departures() subject {
	table := func(self string) *gossip.Table {
		return must(gossip.New(self, gossip.WithAutoLeave(time.Hour), gossip.WithForget(time.Minute)))
	}
	leavers := []string{"first", "second", "gone"}
	return subject{
		name: "quorum/gossip-departures",
		write: func(t *testing.T) []byte {
			g := table("a")
			for _, name := range append([]string{"a", "b"}, leavers...) {
				require.NoError(t, g.Join(name, 1, "zone"))
			}
			old := must(g.AppendDelta(nil, table("b").AppendDigest(nil)))
			for i, rounds := range []int{70, 70, 5} {
				require.NoError(t, g.Leave(leavers[i]))
				for range rounds {
					g.Tick()
					time.Sleep(time.Second)
				}
			}
			return files{
				"table": must(g.MarshalBinary()), "digest": g.AppendDigest(nil), "old delta": old,
				"delta": must(g.AppendDelta(nil, table("b").AppendDigest(nil))),
			}.encoded(t)
		},
		query: func(t *testing.T, encoded []byte, out *queryResults) {
			sent := untar(t, encoded)
			decoded, receiver := table("a"), table("b")
			require.NoError(t, decoded.UnmarshalBinary(sent["table"]))
			require.NoError(t, receiver.ApplyAt(start, sent["delta"]))
			for _, g := range []*gossip.Table{decoded, receiver} {
				require.NoError(t, g.ApplyAt(start, sent["old delta"]))
				for _, name := range leavers {
					out.add("after an old message", name, g.State(name).Status, g.State(name).Generation)
				}
				queryGossip(out, g)
				out.add("delta", fmt.Sprintf("%x", must(g.AppendDelta(nil, sent["digest"]))))
			}
		},
	}
}

// withReplacement wraps part so that the group's members are replaceable. It adds phases in which a
// member leaves and is forgotten, and a new node with an empty table then reuses its name.
func withReplacement(part func() error) func() error {
	return func() error {
		tableOptions = []gossip.Option{gossip.WithAutoLeave(30 * time.Second), gossip.WithForget(time.Minute)}
		extraPhases = func(s *nodeGroup) []phase {
			name := s.self + "-2"
			return []phase{
				{"a node of each station has left by itself", 10, func() error { return s.nodes[2].Leave(name) }},
				{"they are forgotten", 80, func() error {
					s.down = 2
					return nil
				}},
				{"new nodes have taken their names", 40, func() error {
					s.down = -1
					s.nodes[2] = must(gossip.New(name, tableOptions...))
					return s.nodes[2].Join(name, 9, "zone new")
				}},
			}
		}
		return part()
	}
}
