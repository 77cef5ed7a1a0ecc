// Package ring compares distkit's consistent hashing with that of other Go libraries. The lookup
// rows use each library's recommended token count, of which distkit's is the highest. The rows that
// build or change a ring use distkit's token count for all libraries.
package ring

import (
	"fmt"

	"github.com/cespare/xxhash/v2"
	"github.com/dgryski/go-jump"
	"github.com/dgryski/go-rendezvous"
	"github.com/distkit/distkit/bench/bar"
	"github.com/distkit/distkit/ring"
)

// tokens is distkit's default number of tokens per node.
const tokens = 512

// Suite returns the comparisons for package ring.
func Suite() bar.Suite {
	large := owner(1000)
	large.Note = "512 tokens per node exceed the CPU's L2 cache"
	largeRendezvous := rendezvousOwner(100)
	largeRendezvous.Note = "both score every node; a `Ring` is faster at this size"
	return bar.Suite{Package: "ring", Rows: []bar.Row{owner(10), owner(100), large, rendezvousOwner(10), largeRendezvous, owners, build, change, rebalance}}
}

func newRing(n int) *ring.Ring { return bar.Must(ring.New(ring.Nodes(names(n)...))) }

func keys() bar.Keys { return bar.Uniform(1 << 16) }

func owner(n int) bar.Row {
	return bar.Row{Name: fmt.Sprintf("`OwnerString`, %d nodes", n), Ours: func() bar.Op {
		live, keys := ring.NewLive(newRing(n)), keys()
		return func(i int) uint64 {
			id, _ := live.Load().OwnerString(keys.String(i))
			return uint64(len(id))
		}
	}, Peers: bar.Peers{"go-jump": func() bar.Op {
		nodes, keys := names(n), keys()
		return func(i int) uint64 { return uint64(len(nodes[jump.Hash(xxhash.Sum64String(keys.String(i)), n)])) }
	}, "go-rendezvous": func() bar.Op {
		r, keys := rendezvous.New(names(n), xxhash.Sum64String), keys()
		return func(i int) uint64 { return uint64(len(r.Lookup(keys.String(i)))) }
	}, "buraksezer": func() bar.Op {
		c, keys := newBuraksezer(n, max(271, 10*n+7)), keys()
		return func(i int) uint64 { return uint64(len(c.LocateKey(keys.Bytes(i)).String())) }
	}, "groupcache": func() bar.Op {
		m, keys := newGroupcache(n, 50), keys()
		return func(i int) uint64 { return uint64(len(m.Get(keys.String(i)))) }
	}}}
}

func rendezvousOwner(n int) bar.Row {
	const peer = "go-rendezvous"
	return bar.Row{Name: fmt.Sprintf("`Rendezvous.OwnerString`, %d nodes", n), Ours: func() bar.Op {
		r, keys := bar.Must(ring.NewRendezvous(ring.Nodes(names(n)...))), keys()
		return func(i int) uint64 {
			id, _ := r.OwnerString(keys.String(i))
			return uint64(len(id))
		}
	}, Peers: bar.Peers{peer: owner(n).Peers[peer]}}
}

var owners = bar.Row{Name: "`AppendOwnersString`, 3 of 100 nodes", Ours: func() bar.Op {
	live, keys, ids := ring.NewLive(newRing(100)), keys(), make([]string, 0, 3)
	return func(i int) uint64 { return uint64(len(live.Load().AppendOwnersString(ids, keys.String(i), 3))) }
}, Peers: bar.Peers{"stathat": func() bar.Op {
	c, keys := newStathat(100, 20), keys()
	return func(i int) uint64 { return uint64(len(bar.Must(c.GetN(keys.String(i), 3)))) }
}, "authzed": func() bar.Op {
	r, keys := newAuthzed(100, 100), keys()
	return func(i int) uint64 { return uint64(len(bar.Must(r.FindN(keys.Bytes(i), 3)))) }
}}, Note: "distkit reuses the result slice"}

var build = bar.Row{Name: "`New`, 100 nodes with 512 tokens each", Ours: func() bar.Op {
	return func(int) uint64 { return uint64(newRing(100).Len()) }
}, Peers: bar.Peers{"groupcache": func() bar.Op {
	return func(int) uint64 { return bar.Count(newGroupcache(100, tokens).IsEmpty()) }
}}, Note: "both use 512 tokens; groupcache defaults to 50"}

const extra = "extra.example.com:8080"

var change = bar.Row{Name: "`Add` and `Remove`, 100 nodes with 512 tokens each", Ours: func() bar.Op {
	r := newRing(100)
	return func(int) uint64 { return uint64(bar.Must(bar.Must(r.Add(ring.Node{ID: extra})).Remove(extra)).Len()) }
}, Peers: bar.Peers{"stathat": func() bar.Op {
	c := newStathat(100, tokens)
	return func(int) uint64 {
		c.Add(extra)
		c.Remove(extra)
		return 1
	}
}, "authzed": func() bar.Op {
	r := newAuthzed(100, tokens)
	return func(int) uint64 {
		bar.Check(r.Add(member(extra)))
		bar.Check(r.Remove(member(extra)))
		return 1
	}
}}, Note: "both use 512 tokens; stathat defaults to 20"}

// rebalance uses one replica per partition, because buraksezer assigns only one owner to each.
var rebalance = bar.Row{Name: "`Table.Rebalance`, a node joins and leaves, 100 nodes, 4,096 partitions", Ours: func() bar.Op {
	fewer, more := ring.Nodes(names(100)...), ring.Nodes(names(101)...)
	t := bar.Must(ring.NewTable(fewer, 1, ring.WithPartitions(4096)))
	return func(int) uint64 { return uint64(bar.Must(bar.Must(t.Rebalance(more)).Rebalance(fewer)).Len()) }
}, Peers: bar.Peers{"buraksezer": func() bar.Op {
	c := newBuraksezer(100, 4093) // buraksezer needs a prime partition count
	return func(int) uint64 {
		c.Add(member(extra))
		c.Remove(extra)
		return 1
	}
}}, Note: "distkit balances nodes to within one partition and minimizes moves"}
