package compat

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"slices"

	"github.com/distkit/distkit"
	"github.com/distkit/distkit/ring"
)

var (
	plainNodes    = ring.Nodes("a", "b", "c", "d", "node-1", "node-11", "größe")
	weightedNodes = []ring.Node{{ID: "a", Weight: 1}, {ID: "b", Weight: 2.5}, {ID: "c", Weight: 0.1}, {ID: "d"}, {ID: "e", Weight: 7}}
	zonedNodes    = []ring.Node{
		{ID: "a", Zone: "1"},
		{ID: "b", Zone: "1"},
		{ID: "c", Zone: "1"},
		{ID: "d", Zone: "2"},
		{ID: "e", Zone: "2"},
		{ID: "f", Zone: "3", Weight: 2},
	}
	partlyZonedNodes = []ring.Node{
		{ID: "a", Zone: "1"}, {ID: "b", Zone: "1"}, {ID: "c", Zone: "2"}, {ID: "d"}, {ID: "e"}, {ID: "f"},
	}
)

func ringSubjects() []subject {
	newRing := func(nodes []ring.Node, opts ...ring.Option) func() *ring.Ring {
		return func() *ring.Ring { return must(ring.New(nodes, append(opts, ring.WithVirtualNodes(64))...)) }
	}
	table := func(nodes []ring.Node, replicas int, opts ...ring.Option) func() *ring.Table {
		return func() *ring.Table {
			return must(ring.NewTable(nodes, replicas, append(opts, ring.WithPartitions(64))...))
		}
	}
	return slices.Concat(
		encodings(
			value("ring/ring", newRing(plainNodes), zero, queryRing),
			value("ring/ring-empty", newRing(nil), zero, queryRing),
			value("ring/ring-weights", newRing(weightedNodes), zero, queryRing),
			value("ring/ring-zones", newRing(zonedNodes), zero, queryRing),
			value("ring/ring-some-zones", newRing(partlyZonedNodes), zero, queryRing),
			value("ring/ring-tolerance", newRing(weightedNodes, ring.WithTolerance(0.05)), zero, queryRing),
			value("ring/ring-changed", func() *ring.Ring {
				r := must(newRing(zonedNodes)().Remove("a", "e"))
				r = must(r.Add(ring.Node{ID: "g", Weight: 3, Zone: "2"}))
				return must(r.Update(ring.Node{ID: "b", Weight: 0.5, Zone: "4"}))
			}, zero, queryRing),
			value("ring/ring-secret", newRing(plainNodes, ring.WithSecret(secret)), newRing(nil, ring.WithSecret(secret)), queryRing),
			value("ring/ring-ketama", func() *ring.Ring {
				return must(ring.New(plainNodes, ring.WithTokens(ring.KetamaTokens), ring.WithVirtualNodes(12)))
			}, zero, queryPlacement),
			value("ring/ring-envoy", func() *ring.Ring {
				return must(ring.New(plainNodes, ring.WithTokens(ring.EnvoyTokens), ring.WithVirtualNodes(12)))
			}, zero, queryPlacement),
		),
		encodings(
			value("ring/table", table(plainNodes, 3), zero, queryTable),
			value("ring/table-empty", table(nil, 3), zero, queryTable),
			value("ring/table-weights", table(weightedNodes, 2), zero, queryTable),
			value("ring/table-zones", table(zonedNodes, 3), zero, queryTable),
			value("ring/table-some-zones", table(partlyZonedNodes, 3), zero, queryTable),
			value("ring/table-few-nodes", table(ring.Nodes("a", "b"), 3), zero, queryTable),
			value("ring/table-rebalanced", func() *ring.Table {
				return must(must(table(plainNodes, 3)().Rebalance(weightedNodes)).Rebalance(zonedNodes))
			}, zero, queryTable),
			value("ring/table-secret", table(plainNodes, 3, ring.WithSecret(secret)), table(nil, 1, ring.WithSecret(secret)), queryTable),
		),
	)
}

// locator is the interface common to all placement algorithms.
type locator interface {
	Len() int
	Node(i int) ring.Node
	OwnerString(key string) (string, bool)
	AppendOwnersString(dst []string, key string, n int) []string
}

// queryOwners records the nodes, the owners of ten keys, and a digest of the owners of 2,000 keys.
func queryOwners(out *queryResults, l locator) {
	for i := range l.Len() {
		n := l.Node(i)
		out.add("node", n.ID, n.Weight, fmt.Sprintf("%q", n.Zone))
	}
	for i := range 10 {
		out.add("owners of "+key(i), l.AppendOwnersString(nil, key(i), 3))
	}
	out.digest("owners of 2000 keys", func(w io.Writer) {
		for i := range 2000 {
			fmt.Fprintln(w, l.AppendOwnersString(nil, key(i), l.Len()))
		}
	})
}

// digest records a hash of write's output, for results that are too long to store in full.
func (out *queryResults) digest(label string, write func(w io.Writer)) {
	h := sha256.New()
	write(h)
	out.add(label, hex.EncodeToString(h.Sum(nil)[:16]))
}

func queryPlacement(out *queryResults, r *ring.Ring) {
	queryOwners(out, r)
	out.add("fingerprint", r.Fingerprint())
	for i := range r.Len() {
		out.add("share", r.Node(i).ID, r.Share(r.Node(i).ID, 1), r.Share(r.Node(i).ID, 2))
	}
}

func queryRing(out *queryResults, r *ring.Ring) {
	queryPlacement(out, r)
	out.add("after another node joined")
	queryPlacement(out, must(r.Add(ring.Node{ID: "new", Weight: 2})))
}

func queryTable(out *queryResults, t *ring.Table) {
	out.add("version, partitions, replicas", t.Version(), t.Partitions(), t.Replicas())
	queryOwners(out, t)
	out.add("partition of "+key(0), t.Partition(distkit.HashString(key(0))))
	for p := range t.Partitions() {
		if p%8 == 0 {
			out.add("replicas", p, t.AppendReplicas(nil, p))
		}
	}
	next := must(t.Rebalance(ring.Nodes("a", "b", "new")))
	out.add("after a change of the nodes, version", next.Version())
	queryOwners(out, next)
}
