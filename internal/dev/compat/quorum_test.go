package compat

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/distkit/distkit/quorum/expr"
	"github.com/distkit/distkit/quorum/gossip"
	"github.com/distkit/distkit/quorum/hints"
	"github.com/stretchr/testify/require"
)

func quorumSubjects() []subject {
	return slices.Concat(
		encodings(
			value("quorum/gossip", func() *gossip.Table { return newGossipTable("a") }, zero, queryGossip),
			value("quorum/gossip-alone", func() *gossip.Table { return must(gossip.New("a")) }, zero, queryGossip),
			value("quorum/gossip-made-table", func() *gossip.Table {
				return newGossipTable("a")
			}, func() *gossip.Table { return must(gossip.New("a", gossip.WithObservers(1))) }, queryGossip),
		),
		[]subject{
			gossipDigest(), gossipDelta(), gossipContacts(), namedCluster(), departures(),
			gossipSummary("quorum/gossip-summary"), gossipSummary("quorum/gossip-summary-named", gossip.WithCluster("shop")),
			expression(), hintsDirectory(), droppedHints(),
		},
	)
}

// newGossipTable returns a table in which four members have joined, one of them has left, and three
// ticks have elapsed.
func newGossipTable(self string) *gossip.Table {
	t := must(gossip.New(self))
	for _, err := range []error{t.Join("a", 1, ""), t.Join("b", 2.5, "zone 1"), t.Join("größe", 0.1, "zone 2"), t.Join("gone", 1, ""), t.Leave("gone")} {
		if err != nil {
			panic(err)
		}
	}
	for i := range 3 {
		t.TickAt(start.Add(time.Duration(i) * time.Second))
	}
	return t
}

func queryGossip(out *queryResults, t *gossip.Table) {
	query := func() {
		for name, s := range t.Members() {
			out.add("member", name, s.Status, s.Weight, fmt.Sprintf("%q", s.Zone), s.Generation, s.Live, s.Incarnation, s.Heartbeat)
		}
		out.add("those who left", t.State("gone").Status, t.State("gone").Generation)
	}
	query()
	t.TickAt(start) // starts an incarnation newer than the stored one
	if err := t.Join("new", 1, ""); err != nil {
		panic(err)
	}
	query()
}

// gossipDigest returns the subject for a digest, the message that a node sends to request updates
// from a peer.
func gossipDigest() subject {
	return subject{
		name:  "quorum/gossip-digest",
		write: func(*testing.T) []byte { return newGossipTable("b").AppendDigest(nil) },
		query: func(t *testing.T, encoded []byte, out *queryResults) {
			// The digest came from node b, which is missing only node a's heartbeats and new zone.
			other := newGossipTable("a")
			require.NoError(t, other.Join("a", 1, "zone 3"))
			reader := newGossipTable("b")
			require.NoError(t, reader.ApplyAt(start, must(other.AppendDelta(nil, encoded))))
			for name, s := range reader.Members() {
				out.add("member", name, fmt.Sprintf("%q", s.Zone), s.Generation, s.Incarnation, s.Heartbeat)
			}
			out.add("applied", reader.Stats().Applied, reader.Stats().Stale)
		},
	}
}

func gossipDelta() subject {
	return subject{
		name: "quorum/gossip-delta",
		write: func(*testing.T) []byte {
			return must(newGossipTable("b").AppendDelta(nil, must(gossip.New("a")).AppendDigest(nil)))
		},
		query: func(t *testing.T, encoded []byte, out *queryResults) {
			reader := must(gossip.New("a"))
			require.NoError(t, reader.ApplyAt(start, encoded))
			queryGossip(out, reader)
		},
	}
}

// expression returns the subject for the text form of a quorum expression.
func expression() subject {
	return subject{
		name: "quorum/expression",
		write: func(*testing.T) []byte {
			a, b, c := expr.Node("a"), expr.Node("node b"), expr.Node("c:7")
			e := expr.Any(expr.All(a, b), expr.Choose(2, a, b, c), expr.Weighted(3, map[string]int{"a": 2, "d": 1, "e": 1}), expr.Majority(a, b, c, expr.Node("d")))
			return []byte(e.String())
		},
		query: func(_ *testing.T, encoded []byte, out *queryResults) {
			e := must(expr.Parse(string(encoded)))
			out.add("nodes and resilience", e.Nodes(), e.Resilience())
			for q := range e.Quorums() {
				out.add("quorum", fmt.Sprintf("%q", q))
			}
			out.add("decided", e.Decide([]string{"a"}, nil), e.Decide([]string{"a", "d"}, []string{"e"}), e.Decide(nil, []string{"a", "node b", "c:7"}))
		},
	}
}

// hintsDirectory returns the subject for a multi-segment hint log that contains delivered, expired
// and pending hints. Most of the pending hints expire during the next replay.
func hintsDirectory() subject {
	const small = 4096 // limits segments to 512 bytes
	open := func(t *testing.T, dir string) *hints.Log {
		l, err := hints.Open(dir, hints.WithMaxBytes(1<<20, small), hints.WithSync(-1))
		require.NoError(t, err)
		return l
	}
	failed := errors.New("the owner is down")
	return subject{
		name: "quorum/hints",
		write: func(t *testing.T) []byte {
			dir := t.TempDir()
			l := open(t, dir)
			for i := range 20 {
				value := fmt.Appendf(nil, "value %d\x00%40d", i, i)
				at := start.Add(time.Duration(i)*time.Hour - 20*time.Hour)
				require.NoError(t, l.PutAt(at, hints.Hint{Owner: "b", Key: key(i), Value: value}))
			}
			require.NoError(t, l.PutAt(start, hints.Hint{Owner: "größe"}))
			require.NoError(t, l.PutAt(start, hints.Hint{Owner: "done", Key: "k"}))
			require.NoError(t, l.Done("b", 18))
			require.NoError(t, l.Done("done", 22))
			// Expire the hints older than ten hours, and fail to deliver the next one.
			err := hints.ReplayAt(t.Context(), start, l, "b", func(context.Context, hints.Hint) error { return failed }, hints.WithWindow(10*time.Hour))
			require.ErrorIs(t, err, failed)
			require.EqualValues(t, 10, l.Stats().Expired)
			require.NoError(t, l.Close())
			return pack(t, dir)
		},
		query: func(t *testing.T, encoded []byte, out *queryResults) {
			dir := unpack(t, encoded)
			l := open(t, dir)
			for _, owner := range l.Owners() {
				for h := range l.Pending(owner) {
					out.add("hint", h.ID, h.Owner, h.Key, fmt.Sprintf("%q", h.Value), h.At.UTC())
				}
			}
			out.add("held and damaged", l.Stats().Hints, l.Stats().Owners, l.Stats().Bytes, l.Stats().Damaged)
			var (
				mu        sync.Mutex
				delivered []string
			)
			require.NoError(t, hints.ReplayAt(t.Context(), start, l, "b", func(_ context.Context, h hints.Hint) error {
				mu.Lock()
				defer mu.Unlock()
				delivered = append(delivered, h.Key)
				return nil
			}, hints.WithWindow(3*time.Hour), hints.WithRate(1)))
			out.add("delivered and expired", delivered, l.Stats().Expired)
			require.NoError(t, l.PutAt(start, hints.Hint{Owner: "b", Key: "new"}))
			require.NoError(t, l.Close())
			l = open(t, dir)
			for h := range l.Pending("b") {
				out.add("after it was opened again", h.ID, h.Key)
			}
			require.NoError(t, l.Close())
		},
	}
}

// droppedHints returns the subject for a hint log in which one owner's hints were dropped.
func droppedHints() subject {
	return subject{
		name: "quorum/hints-dropped",
		write: func(t *testing.T) []byte {
			dir := t.TempDir()
			l := must(hints.Open(dir, hints.WithSync(-1)))
			for i := range 9 {
				require.NoError(t, l.Put(hints.Hint{Owner: key(i % 3), Key: key(i), Value: []byte("value")}))
			}
			must(l.Drop(key(1)))
			require.NoError(t, l.Put(hints.Hint{Owner: key(1), Key: "after the drop"}))
			require.NoError(t, l.Close())
			return pack(t, dir)
		},
		query: func(t *testing.T, encoded []byte, out *queryResults) {
			l := must(hints.Open(unpack(t, encoded), hints.WithSync(-1)))
			for _, owner := range l.Owners() {
				for h := range l.Pending(owner) {
					out.add("hint", h.ID, h.Owner, h.Key, string(h.Value))
				}
			}
			out.add("held and damaged", l.Stats().Hints, l.Stats().Damaged)
			require.NoError(t, l.Close())
		},
	}
}
