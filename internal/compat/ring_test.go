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
	made := func(nodes []ring.Node, opts ...ring.Option) func() *ring.Ring {
		return func() *ring.Ring { return must(ring.New(nodes, append(opts, ring.WithVirtualNodes(64))...)) }
	}
	table := func(nodes []ring.Node, replicas int, opts ...ring.Option) func() *ring.Table {
		return func() *ring.Table {
			return must(ring.NewTable(nodes, replicas, append(opts, ring.WithPartitions(64))...))
		}
	}
	return slices.Concat(
		encodings(
			value("ring/ring", made(plainNodes), zero, askRing),
			value("ring/ring-empty", made(nil), zero, askRing),
			value("ring/ring-weights", made(weightedNodes), zero, askRing),
			value("ring/ring-zones", made(zonedNodes), zero, askRing),
			value("ring/ring-some-zones", made(partlyZonedNodes), zero, askRing),
			value("ring/ring-tolerance", made(weightedNodes, ring.WithTolerance(0.05)), zero, askRing),
			value("ring/ring-changed", func() *ring.Ring {
				r := must(made(zonedNodes)().Remove("a", "e"))
				r = must(r.Add(ring.Node{ID: "g", Weight: 3, Zone: "2"}))
				return must(r.Update(ring.Node{ID: "b", Weight: 0.5, Zone: "4"}))
			}, zero, askRing),
			value("ring/ring-secret", made(plainNodes, ring.WithSecret(secret)), made(nil, ring.WithSecret(secret)), askRing),
			value("ring/ring-ketama", func() *ring.Ring {
				return must(ring.New(plainNodes, ring.WithTokens(ring.KetamaTokens), ring.WithVirtualNodes(12)))
			}, zero, askPlacement),
			value("ring/ring-envoy", func() *ring.Ring {
				return must(ring.New(plainNodes, ring.WithTokens(ring.EnvoyTokens), ring.WithVirtualNodes(12)))
			}, zero, askPlacement),
		),
		encodings(
			value("ring/table", table(plainNodes, 3), zero, askTable),
			value("ring/table-empty", table(nil, 3), zero, askTable),
			value("ring/table-weights", table(weightedNodes, 2), zero, askTable),
			value("ring/table-zones", table(zonedNodes, 3), zero, askTable),
			value("ring/table-some-zones", table(partlyZonedNodes, 3), zero, askTable),
			value("ring/table-few-nodes", table(ring.Nodes("a", "b"), 3), zero, askTable),
			value("ring/table-rebalanced", func() *ring.Table {
				return must(must(table(plainNodes, 3)().Rebalance(weightedNodes)).Rebalance(zonedNodes))
			}, zero, askTable),
			value("ring/table-secret", table(plainNodes, 3, ring.WithSecret(secret)), table(nil, 1, ring.WithSecret(secret)), askTable),
		),
	)
}

// locator has the methods that all kinds of placement have in common.
type locator interface {
	Len() int
	Node(i int) ring.Node
	OwnerString(key string) (string, bool)
	AppendOwnersString(dst []string, key string, n int) []string
}

// askOwners records the nodes, the owners of ten keys, and a digest of the owners of
// 2000 keys.
func askOwners(a *answers, l locator) {
	for i := range l.Len() {
		n := l.Node(i)
		a.add("node", n.ID, n.Weight, fmt.Sprintf("%q", n.Zone))
	}
	for i := range 10 {
		a.add("owners of "+key(i), l.AppendOwnersString(nil, key(i), 3))
	}
	a.digest("owners of 2000 keys", func(w io.Writer) {
		for i := range 2000 {
			fmt.Fprintln(w, l.AppendOwnersString(nil, key(i), l.Len()))
		}
	})
}

// digest records a hash of what write writes, in place of the long text.
func (a *answers) digest(question string, write func(w io.Writer)) {
	h := sha256.New()
	write(h)
	a.add(question, hex.EncodeToString(h.Sum(nil)[:16]))
}

func askPlacement(a *answers, r *ring.Ring) {
	askOwners(a, r)
	a.add("fingerprint", r.Fingerprint())
	for i := range r.Len() {
		a.add("share", r.Node(i).ID, r.Share(r.Node(i).ID, 1), r.Share(r.Node(i).ID, 2))
	}
}

func askRing(a *answers, r *ring.Ring) {
	askPlacement(a, r)
	a.add("after another node joined")
	askPlacement(a, must(r.Add(ring.Node{ID: "new", Weight: 2})))
}

func askTable(a *answers, t *ring.Table) {
	a.add("version, partitions, replicas", t.Version(), t.Partitions(), t.Replicas())
	askOwners(a, t)
	a.add("partition of "+key(0), t.Partition(distkit.HashString(key(0))))
	for p := range t.Partitions() {
		if p%8 == 0 {
			a.add("replicas", p, t.AppendReplicas(nil, p))
		}
	}
	next := must(t.Rebalance(ring.Nodes("a", "b", "new")))
	a.add("after a change of the nodes, version", next.Version())
	askOwners(a, next)
}
