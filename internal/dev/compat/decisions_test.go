package compat

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/quorum/expr"
	"github.com/distkit/distkit/quorum/gossip"
)

func quorumGroups() map[string]func(out *queryResults) {
	return map[string]func(out *queryResults){
		"quorum/levels":      queryLevels,
		"quorum/expressions": queryExpressions,
		"quorum/gossip":      queryMessages,
	}
}

// queryLevels records whether a write to five nodes in three zones succeeds, for each consistency
// level and each possible set of failed nodes.
func queryLevels(out *queryResults) {
	nodes := []string{"a1", "a2", "b1", "b2", "c1"}
	for _, level := range []quorum.Level{
		quorum.One(), quorum.Count(2), quorum.Majority(), quorum.All(), quorum.InZone("a", quorum.One()),
		quorum.EachZone(quorum.Majority()), quorum.SomeZones(2, quorum.One()),
	} {
		c := must(quorum.New(5, 1, 1, quorum.WithWriteLevel(level), quorum.WithZones(func(node string) string { return node[:1] })))
		enough := make([]byte, 1<<len(nodes))
		for failing := range enough {
			_, err := quorum.Write(context.Background(), c, nodes, quorum.WriteOp{Call: func(_ context.Context, t quorum.Target) error {
				for i, node := range nodes {
					if node == t.Node && failing>>i&1 == 1 {
						return errors.New("down")
					}
				}
				return nil
			}})
			enough[failing] = '1'
			if err != nil {
				enough[failing] = '0'
			}
		}
		out.add(level.String(), c.Strict(), string(enough))
	}
}

func queryExpressions(out *queryResults) {
	for _, text := range []string{"a*b + c*d", "majority(a, b, c, d)", "choose2(a*b, c, d)", "weighted3(a=2, b=1, c=1, d=1)"} {
		e := must(expr.Parse(text))
		out.add(text, e, e.Dual(), e.Resilience())
		rule := must(e.Compile([]string{"a", "b", "c", "d"}))
		out.digest("decisions", func(w io.Writer) {
			for yes := range uint64(16) {
				for no := range uint64(16) {
					fmt.Fprintln(w, rule.Decide(yes, no&^yes))
				}
			}
		})
	}
}

// queryMessages runs gossip rounds among five tables in a fixed order, and records the messages
// that each would send next.
func queryMessages(out *queryResults) {
	tables := make([]*gossip.Table, 5)
	for i := range tables {
		tables[i] = must(gossip.New(key(i)))
		out.add("joined", tables[i].Join(key(i), float64(i+1), fmt.Sprint("zone ", i%2)), tables[i].Join(key(0), 1, "zone 0"))
	}
	for round := range 60 {
		now := start.Add(time.Duration(round) * time.Second)
		for i, t := range tables {
			if i == 4 && round > 20 { // node 4 is down
				continue
			}
			t.TickAt(now)
			if peer := tables[(i+round%3+1)%5]; peer != tables[4] || round <= 20 {
				out.add("applied", t.ApplyAt(now, must(peer.AppendDelta(nil, t.AppendDigest(nil)))))
			}
		}
	}
	for _, t := range tables {
		out.digest("digest", func(w io.Writer) { must(w.Write(t.AppendDigest(nil))) })
		out.digest("delta", func(w io.Writer) { must(w.Write(must(t.AppendDelta(nil, must(gossip.New("x")).AppendDigest(nil))))) })
		for name, s := range t.Members() {
			out.add("member", name, s.Live, s.Incarnation, s.Heartbeat, s.Observers)
		}
	}
}
