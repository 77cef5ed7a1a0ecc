package compat

import (
	"fmt"
	"strings"
	"testing"

	"github.com/distkit/distkit/quorum/gossip"
	"github.com/stretchr/testify/require"
)

// withContacts wraps part so that each node gets metadata and a new address whenever it starts. It
// checks that both propagate within the group, even when heartbeats are relayed by nodes that do
// not set them.
func withContacts(part func() error) func() error {
	return func() error {
		port := 9000
		afterStart = func(t *gossip.Table) {
			port--
			must(0, t.SetAddress(fmt.Sprint(t.Name(), ":", port)))
			must(0, t.SetMeta(strings.ToUpper(t.Name())))
		}
		afterPhase = func(s *nodeGroup) error {
			for _, t := range s.nodes[:2] {
				for _, other := range s.nodes {
					got, want := t.State(other.Name()), other.State(other.Name())
					if got.Address != want.Address || got.Meta != strings.ToUpper(other.Name()) {
						return fmt.Errorf("%s sees %+v, want %+v", t.Name(), got, want)
					}
				}
			}
			return nil
		}
		return part()
	}
}

// gossipContacts returns the subject for the table and messages of a node that has an address and
// metadata.
func gossipContacts() subject {
	table := func(self string) *gossip.Table {
		t := newGossipTable(self)
		must(0, t.SetAddress("http://"+self+":8080/gossip"))
		must(0, t.SetMeta("\x00größe "+self))
		return t
	}
	return subject{
		name: "quorum/gossip-contacts",
		write: func(t *testing.T) []byte {
			a, digest := table("a"), table("b").AppendDigest(nil)
			return files{"table": must(a.MarshalBinary()), "digest": digest, "delta": must(a.AppendDelta(nil, digest))}.encoded(t)
		},
		query: func(t *testing.T, encoded []byte, out *queryResults) {
			sent := untar(t, encoded)
			decoded, receiver, initiator := new(gossip.Table), newGossipTable("b"), newGossipTable("b")
			require.NoError(t, decoded.UnmarshalBinary(sent["table"]))
			require.NoError(t, receiver.ApplyAt(start, sent["delta"]))
			require.NoError(t, initiator.ApplyAt(start, must(table("a").AppendDelta(nil, sent["digest"]))))
			for _, g := range []*gossip.Table{decoded, receiver, initiator} {
				out.add("contact", fmt.Sprintf("%q %q", g.State("a").Address, g.State("a").Meta))
			}
		},
	}
}
