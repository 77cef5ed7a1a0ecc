package compat

import (
	"fmt"
	"io"

	"github.com/distkit/distkit"
	"github.com/distkit/distkit/ring"
)

// members returns n nodes, assigning zones and weights round-robin.
func members(n int, zones []string, weights ...float64) []ring.Node {
	nodes := make([]ring.Node, n)
	for i := range nodes {
		nodes[i] = ring.Node{ID: fmt.Sprintf("node-%d", i), Zone: zones[i%len(zones)], Weight: weights[i%len(weights)]}
	}
	return nodes
}

func ringGroups() map[string]func(out *queryResults) {
	g := map[string]func(out *queryResults){
		"ring/buckets":         queryBuckets,
		"ring/bounded":         queryBounded,
		"ring/ketama":          func(out *queryResults) { queryTokens(out, ring.KetamaTokens) },
		"ring/envoy":           func(out *queryResults) { queryTokens(out, ring.EnvoyTokens) },
		"ring/subset":          func(out *queryResults) { querySubsets(out, members(30, []string{""}, 1, 2)) },
		"ring/subset-in-zones": func(out *queryResults) { querySubsets(out, members(30, []string{"x", "y", "z"}, 1, 2)) },
		"ring/subset-in-some-zones": func(out *queryResults) {
			querySubsets(out, members(30, []string{"x", "y", ""}, 1, 2))
		},
	}
	for name, nodes := range map[string][]ring.Node{
		"equal":      members(40, []string{""}, 1),
		"weights":    members(40, []string{""}, 1, 2.5, 0.3),
		"zones":      members(40, []string{"x", "y", "z", "x"}, 1, 2),
		"some-zones": members(40, []string{"x", "", "y", ""}, 1, 2),
		"few":        members(2, []string{"x", "y"}, 1),
	} {
		g["ring/ring-"+name] = func(out *queryResults) {
			r := must(ring.New(nodes))
			queryRingValues(out, r)
			next := must(must(r.Remove(nodes[0].ID)).Add(ring.Node{ID: "new", Weight: 3, Zone: nodes[1].Zone}))
			queryRingValues(out, next)
			out.digest("moves", func(w io.Writer) {
				for m := range must(ring.Moves(r, next, 3)) {
					fmt.Fprintln(w, m.Range, m.From, m.To)
				}
			})
		}
		g["ring/tolerance-"+name] = func(out *queryResults) {
			queryRingValues(out, must(ring.New(nodes, ring.WithTolerance(0.1), ring.WithVirtualNodes(100))))
		}
		g["ring/secret-"+name] = func(out *queryResults) {
			queryRingValues(out, must(ring.New(nodes, ring.WithSecret(secret), ring.WithVirtualNodes(100))))
		}
		g["ring/table-"+name] = func(out *queryResults) { queryOwnerValues(out, must(ring.NewTable(nodes, 3))) }
		g["ring/table-rebalance-"+name] = func(out *queryResults) {
			t := must(ring.NewTable(nodes, 3, ring.WithPartitions(512)))
			t = must(t.Rebalance(append(nodes[1:len(nodes):len(nodes)], ring.Node{ID: "new", Weight: 3, Zone: nodes[1].Zone})))
			queryOwnerValues(out, t)
		}
		g["ring/rendezvous-"+name] = func(out *queryResults) {
			queryOwnerValues(out, must(ring.NewRendezvous(nodes)))
			queryOwnerValues(out, must(ring.NewRendezvous(nodes, ring.WithSecret(secret))))
		}
		g["ring/maglev-"+name] = func(out *queryResults) {
			queryOwnerValues(out, must(ring.NewMaglev(nodes)))
			queryOwnerValues(out, must(ring.NewMaglev(nodes, ring.WithSecret(secret), ring.WithTableSize(1009))))
		}
	}
	return g
}

// queryOwnerValues records the owners of eight keys in full, and the owners of 5,000 keys as a
// digest.
func queryOwnerValues(out *queryResults, l locator) {
	for i := range 8 {
		out.add("owners of "+key(i), l.AppendOwnersString(nil, key(i), 5))
	}
	out.digest("owners of 5000 keys", func(w io.Writer) {
		for i := range 5000 {
			fmt.Fprintln(w, l.AppendOwnersString(nil, key(i), 5))
		}
	})
	out.digest("all nodes in the order of preference", func(w io.Writer) {
		for i := range 50 {
			fmt.Fprintln(w, l.AppendOwnersString(nil, key(i), l.Len()))
		}
	})
}

func queryRingValues(out *queryResults, r *ring.Ring) {
	out.add("fingerprint", r.Fingerprint())
	queryOwnerValues(out, r)
	out.digest("ranges and shares", func(w io.Writer) {
		for i := range r.Len() {
			id := r.Node(i).ID
			fmt.Fprintf(w, "%s %.9g\n", id, r.Share(id, 2))
			for arc := range r.Ranges(id, 2) {
				fmt.Fprintln(w, arc)
			}
		}
	})
}

func queryTokens(out *queryResults, tokens func(dst []uint64, n ring.Node, count int) []uint64) {
	out.add("tokens", tokens(nil, ring.Node{ID: "10.0.0.1:80"}, 8))
	queryRingValues(out, must(ring.New(members(20, []string{""}, 1, 2), ring.WithTokens(tokens), ring.WithVirtualNodes(100))))
}

func querySubsets(out *queryResults, nodes []ring.Node) {
	r := must(ring.New(nodes, ring.WithVirtualNodes(50)))
	for i := range 100 {
		s := must(r.Subset(distkit.HashString(key(i)), 5))
		out.add("subset of "+key(i), s.Fingerprint(), s.AppendOwnersString(nil, "a key", 5))
	}
}

func queryBuckets(out *queryResults) {
	for _, n := range []int{1, 2, 7, 64, 1000, 1 << 20} {
		out.digest(fmt.Sprint("of 5000 keys in ", n), func(w io.Writer) {
			for i := range 5000 {
				h := distkit.HashString(key(i))
				fmt.Fprintln(w, ring.Jump(h, n), ring.JumpBack(h, n), ring.JumpBack(uint64(i), n))
			}
		})
	}
}

// queryBounded acquires enough leases on five keys to overload their owners, and records which node
// each lease goes to.
func queryBounded(out *queryResults) {
	r := must(ring.New(members(10, []string{""}, 1, 2)))
	for _, opts := range [][]ring.Option{nil, {ring.WithJumps()}} {
		b := must(ring.NewBounded(r, 1.25, opts...))
		for i := range 60 {
			lease, _ := b.Acquire(distkit.HashString(key(i % 5)))
			out.add("work on "+key(i%5), lease.Node().ID)
		}
	}
}
