package quorum_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/quorum/expr"
	"github.com/distkit/distkit/quorum/pbs"
)

// version is a value with the time it was written.
type version struct {
	at    int
	value string
}

// newer breaks timestamp ties by value. Otherwise each replica would keep whichever write arrived
// first, and they would never converge.
func newer(a, b version) version {
	if b.at > a.at || (b.at == a.at && b.value > a.value) {
		return b
	}
	return a
}

// store keeps the data of all nodes in memory.
type store struct {
	mu    sync.Mutex
	nodes map[string]version
	dead  string
}

func newStore() *store { return &store{nodes: make(map[string]version)} }

func (s *store) get(_ context.Context, t quorum.Target) (version, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t.Node == s.dead {
		return version{}, errors.New("connection refused")
	}
	return s.nodes[t.Node], nil
}

func (s *store) put(v version) func(context.Context, quorum.Target) error {
	return func(_ context.Context, t quorum.Target) error {
		s.mu.Lock()
		defer s.mu.Unlock()
		if t.Node == s.dead {
			return errors.New("connection refused")
		}
		s.nodes[t.Node] = newer(s.nodes[t.Node], v)
		return nil
	}
}

func ExampleCoordinator() {
	c, err := quorum.New(3, 2, 2)
	if err != nil {
		panic(err)
	}
	ctx, prefs, s := context.Background(), []string{"a", "b", "c"}, newStore()
	s.dead = "b"
	_, err = quorum.Write(ctx, c, prefs, quorum.WriteOp{Call: s.put(version{1, "hello"})})
	fmt.Println("write:", err)
	res, err := quorum.Read(ctx, c, prefs, quorum.Op[version]{Call: s.get, Merge: newer})
	fmt.Println("read:", res.Value.value, err)
	fmt.Println("a read sees the last completed write:", c.Strict())
	fmt.Println("close:", c.Close(ctx))
	// Output:
	// write: <nil>
	// read: hello <nil>
	// a read sees the last completed write: true
	// close: <nil>
}

// Use a joint quorum while a key moves from nodes a, b, c to b, c, d.
func ExampleWithSystem() {
	nodes := func(names ...string) (out []expr.Expr) {
		for _, name := range names {
			out = append(out, expr.Node(name))
		}
		return out
	}
	before, after := expr.Majority(nodes("a", "b", "c")...), expr.Majority(nodes("b", "c", "d")...)
	sys, err := expr.NewSystem(before, expr.All(before, after))
	if err != nil {
		panic(err)
	}
	c, _ := quorum.New(3, 2, 2)
	joint, err := c.With(quorum.WithSystem(sys))
	if err != nil {
		panic(err)
	}
	s := newStore()
	s.dead = "c"
	_, err = quorum.Write(context.Background(), joint, []string{"a", "b", "c", "d"}, quorum.WriteOp{Call: s.put(version{1, "x"})})
	fmt.Println(err, joint.Strict())
	_, err = expr.NewSystem(before, after)
	fmt.Println(err)
	// Output:
	// <nil> true
	// expr: read and write quorums do not always intersect: read quorum a*c and write quorum b*d
}

func ExampleLevel() {
	c, err := quorum.New(6, 1, 1,
		quorum.WithZones(func(node string) string { return node[:1] }),
		quorum.WithReadLevel(quorum.InZone("a", quorum.Majority())),
		quorum.WithWriteLevel(quorum.EachZone(quorum.Majority())))
	fmt.Println(c.Strict(), err)
	_, err = c.With(quorum.WithReadLevel(quorum.Count(7)))
	fmt.Println(err)
	// Output:
	// true <nil>
	// quorum: level Count(7) of 6 replicas, want 1 to 6
}

func ExampleError() {
	c, _ := quorum.New(3, 2, 3)
	s := newStore()
	s.dead = "b"
	_, err := quorum.Write(context.Background(), c, []string{"a", "b", "c"}, quorum.WriteOp{Call: func(ctx context.Context, t quorum.Target) error {
		if t.Node == "b" {
			return s.put(version{1, "x"})(ctx, t)
		}
		<-ctx.Done() // slow
		return ctx.Err()
	}})
	var e *quorum.Error
	fmt.Println(errors.As(err, &e), errors.Is(err, quorum.ErrNoQuorum), e.Indeterminate())
	fmt.Println(err)
	// Output:
	// true true true
	// quorum: write: no quorum; failed b: connection refused; pending a, c
}

// Owner a is down, so fallback d accepts the write on its behalf.
func ExampleWithSloppy() {
	c, _ := quorum.New(3, 2, 3, quorum.WithSloppy(1),
		quorum.WithHealth(func(node string) bool { return node != "a" }))
	s := newStore()
	receipt, err := quorum.Write(context.Background(), c, []string{"a", "b", "c", "d"}, quorum.WriteOp{Call: s.put(version{1, "x"})})
	fmt.Println(receipt.Acked, receipt.Hinted, err)
	// Output: [b c] [{d a}] <nil>
}

func ExampleWriteOp() {
	c, _ := quorum.New(3, 2, 2)
	s := newStore()
	s.dead = "b"
	_, err := quorum.Write(context.Background(), c, []string{"a", "b", "c"}, quorum.WriteOp{
		Call:   s.put(version{1, "x"}),
		Missed: func(owner string, err error) { fmt.Println("keep a hint for", owner, "after error:", err) },
		Done:   func(r quorum.Receipt) { fmt.Println("done:", r.Acked) },
	})
	if err != nil {
		panic(err)
	}
	_ = c.Close(context.Background())
	// Output:
	// keep a hint for b after error: connection refused
	// done: [a c]
}

// Use read repair to update a replica that missed a write.
func ExampleOp() {
	c, _ := quorum.New(2, 2, 2, quorum.WithRepair(quorum.RepairBlocking))
	s := newStore()
	s.nodes["a"] = version{1, "old"}
	s.nodes["b"] = version{2, "new"}
	res, err := quorum.Read(context.Background(), c, []string{"a", "b"}, quorum.Op[version]{
		Call:   s.get,
		Merge:  newer,
		Same:   func(a, b version) bool { return a == b },
		Repair: func(ctx context.Context, t quorum.Target, v version) error { return s.put(v)(ctx, t) },
	})
	fmt.Println(res.Value.value, res.Repaired, err)
	// Output: new [a] <nil>
}

func ExampleStats() {
	c, _ := quorum.New(3, 1, 1)
	s := newStore()
	_, _ = quorum.Read(context.Background(), c, []string{"a", "b", "c"}, quorum.Op[version]{Call: s.get})
	stats := c.Stats()
	fmt.Println(stats.Reads, "read,", stats.Calls, "call")
	// Output: 1 read, 1 call
}

// Call two of three replicas, and the third only if they are slow.
func ExampleHedge() {
	c, err := quorum.New(3, 2, 2, quorum.WithHedge(quorum.Hedge{Quantile: 0.95, Max: 50 * time.Millisecond}))
	if err != nil {
		panic(err)
	}
	s := newStore()
	_, err = quorum.Read(context.Background(), c, []string{"a", "b", "c"}, quorum.Op[version]{Call: s.get, Merge: newer})
	fmt.Println(err, c.Stats().Calls)
	// Output: <nil> 2
}

// The new version reached only a. The first read copies it to b before it returns it, so
// the next read finds it even though a is down.
func ExampleRepairMode() {
	c, err := quorum.New(3, 2, 2, quorum.WithRepair(quorum.RepairBlocking),
		quorum.WithHealth(func(node string) bool { return node != "c" }))
	if err != nil {
		panic(err)
	}
	s := newStore()
	s.nodes["a"] = version{2, "new"}
	s.nodes["b"], s.nodes["c"] = version{1, "old"}, version{1, "old"}
	op := quorum.Op[version]{
		Call: s.get, Merge: newer,
		Same:   func(a, b version) bool { return a == b },
		Repair: func(ctx context.Context, t quorum.Target, v version) error { return s.put(v)(ctx, t) },
	}
	res, err := quorum.Read(context.Background(), c, []string{"a", "b", "c"}, op)
	fmt.Println(res.Value.value, res.Repaired, err)

	later, _ := c.With(quorum.WithHealth(func(node string) bool { return node != "a" }))
	res, err = quorum.Read(context.Background(), later, []string{"a", "b", "c"}, op)
	fmt.Println(res.Value.value, res.Repaired, err)
	// Output:
	// new [b] <nil>
	// new [c] <nil>
}

func ExampleEvent() {
	c, _ := quorum.New(1, 1, 1, quorum.WithObserver(func(e quorum.Event) {
		fmt.Println(e.Op, e.Target.Node, e.Err)
	}))
	_, _ = quorum.Read(context.Background(), c, []string{"a"}, quorum.Op[version]{Call: newStore().get})
	// Output: read a <nil>
}

// New validates the options after applying all of them.
func ExampleOption() {
	_, err := quorum.New(3, 2, 2, quorum.WithSloppy(-1))
	fmt.Println(err)
	_, err = quorum.New(3, 2, 2, quorum.WithReadLevel(quorum.EachZone(quorum.One())))
	fmt.Println(err)
	// Output:
	// quorum: number of fallbacks is -1, want 0 or more
	// quorum: level EachZone(Count(1)) without WithZones
}

// Print which replicas stored a write, and which one missed it and needs a hint.
func ExampleReceipt() {
	c, err := quorum.New(3, 2, 2)
	if err != nil {
		panic(err)
	}
	s := newStore()
	s.dead = "c"
	_, err = quorum.Write(context.Background(), c, []string{"a", "b", "c"}, quorum.WriteOp{
		Call: s.put(version{1, "x"}),
		Done: func(r quorum.Receipt) { fmt.Println("acked", r.Acked, "failed", r.Failed, "pending", r.Pending) },
	})
	if err != nil {
		panic(err)
	}
	_ = c.Close(context.Background())
	// Output: acked [a b] failed [c: connection refused] pending []
}

// Print each reply that counted toward the read level.
func ExampleResult() {
	c, err := quorum.New(3, 3, 1)
	if err != nil {
		panic(err)
	}
	s := newStore()
	s.nodes["b"] = version{1, "x"}
	res, err := quorum.Read(context.Background(), c, []string{"a", "b", "c"}, quorum.Op[version]{Call: s.get, Merge: newer})
	if err != nil {
		panic(err)
	}
	for _, reply := range res.Replies {
		fmt.Printf("%s has %q\n", reply.Target.Node, reply.Value.value)
	}
	fmt.Printf("merged %q\n", res.Value.value)
	// Output:
	// a has ""
	// b has "x"
	// c has ""
	// merged "x"
}

// A reply identifies the responding node and whether the call was hedged.
func ExampleReply() {
	c, err := quorum.New(1, 1, 1)
	if err != nil {
		panic(err)
	}
	res, err := quorum.Read(context.Background(), c, []string{"a"}, quorum.Op[version]{Call: newStore().get})
	fmt.Println(res.Replies[0].Target, res.Replies[0].Hedged, err)
	// Output: {a a} false <nil>
}

// A server stores writes it owns as data, and writes for other owners as hints.
func ExampleTarget() {
	for _, t := range []quorum.Target{{Node: "a", Owner: "a"}, {Node: "d", Owner: "a"}} {
		if t.Node == t.Owner {
			fmt.Println(t.Node, "writes to its own data")
		} else {
			fmt.Println(t.Node, "keeps a hint for", t.Owner)
		}
	}
	// Output:
	// a writes to its own data
	// d keeps a hint for a
}

func ExampleNodeError() {
	err := quorum.NodeError{Node: "a", Err: context.DeadlineExceeded}
	fmt.Println(err, errors.Is(err, context.DeadlineExceeded))
	// Output: a: context deadline exceeded true
}

// Write six keys to four nodes with four calls instead of eighteen. Each key whose level
// was not met gets an error.
func ExampleWriteBatch() {
	c, err := quorum.New(3, 2, 2)
	if err != nil {
		panic(err)
	}
	nodes := []string{"a", "b", "c", "d"}
	errs := quorum.WriteBatch(context.Background(), c, 6, func(i int, buf []string) []string {
		return append(buf, nodes[i%4], nodes[(i+1)%4], nodes[(i+2)%4])
	}, func(_ context.Context, node string, keys []int) error {
		if node == "a" || node == "b" {
			return errors.New("connection refused")
		}
		return nil
	})
	for key, err := range errs {
		fmt.Println(key, errors.Is(err, quorum.ErrNoQuorum))
	}
	// Output:
	// 0 true
	// 1 false
	// 2 false
	// 3 true
	// 4 true
	// 5 false
}

// Compare the common settings of R and W for N = 3.
func ExampleCoordinator_Strict() {
	for _, x := range [][2]int{{2, 1}, {2, 2}, {3, 1}, {1, 3}, {1, 1}} {
		c, err := quorum.New(3, x[0], x[1])
		if err != nil {
			panic(err)
		}
		fmt.Printf("R %d, W %d: %-5v worst-case stale rate %.3f\n", x[0], x[1], c.Strict(), pbs.StaleProbability(3, x[0], x[1], 1))
	}
	// Output:
	// R 2, W 1: false worst-case stale rate 0.333
	// R 2, W 2: true  worst-case stale rate 0.000
	// R 3, W 1: true  worst-case stale rate 0.000
	// R 1, W 3: true  worst-case stale rate 0.000
	// R 1, W 1: false worst-case stale rate 0.667
}

// replication writes to a leader and two followers and prints whether the write failed, first with
// all nodes up and then with each node in dead down.
func replication(reads, writes string, dead ...string) {
	r, _ := expr.Parse(reads)
	w, _ := expr.Parse(writes)
	sys, err := expr.NewSystem(r, w)
	if err != nil {
		fmt.Println(err)
		return
	}
	c, err := quorum.New(3, 1, 1, quorum.WithSystem(sys))
	if err != nil {
		panic(err)
	}
	for _, node := range append([]string{""}, dead...) {
		s := newStore()
		s.dead = node
		_, err := quorum.Write(context.Background(), c, []string{"leader", "f1", "f2"}, quorum.WriteOp{Call: s.put(version{1, "x"})})
		fmt.Printf("without %q: write failed: %v\n", node, errors.Is(err, quorum.ErrNoQuorum))
	}
}

// With synchronous replication, the leader and all followers store a write before it is
// acknowledged. Reads may go to any one of them, but writes fail while a node is down.
func ExampleWithSystem_synchronous() {
	replication("leader + f1 + f2", "leader*f1*f2", "f1", "leader")
	// Output:
	// without "": write failed: false
	// without "f1": write failed: true
	// without "leader": write failed: true
}

// With semi-synchronous replication, the leader and one follower store a write before it
// is acknowledged. Writes succeed while one follower is down. Reads must go to the
// leader, because a follower may have missed the write.
func ExampleWithSystem_semiSynchronous() {
	replication("leader", "leader*(f1 + f2)", "f1", "leader")
	replication("leader + f1 + f2", "leader*(f1 + f2)")
	// Output:
	// without "": write failed: false
	// without "f1": write failed: false
	// without "leader": write failed: true
	// expr: read and write quorums do not always intersect: read quorum f2 and write quorum f1*leader
}

// With asynchronous replication, only the leader stores a write before it is
// acknowledged. The write expression names the followers in a term that is never needed,
// so that they get the write in the background.
func ExampleWithSystem_asynchronous() {
	replication("leader", "leader + leader*f1*f2", "f1", "leader")
	replication("leader + f1 + f2", "leader")
	// Output:
	// without "": write failed: false
	// without "f1": write failed: false
	// without "leader": write failed: true
	// expr: read and write quorums do not always intersect: read quorum f1 and write quorum leader
}

// A fallback serves reads from its hints. Its responses count toward R, but not toward PR.
func ExampleWithPrimaries() {
	up := func(node string) bool { return node == "c" || node == "d" }
	c, err := quorum.New(3, 2, 2, quorum.WithSloppy(1), quorum.WithHealth(up))
	if err != nil {
		panic(err)
	}
	owners, hints := newStore(), newStore()
	hints.nodes["d for a"] = version{2, "new"}
	owners.nodes["c"] = version{1, "old"}
	op := quorum.Op[version]{
		Call: func(_ context.Context, t quorum.Target) (version, error) {
			if t.Node != t.Owner {
				return hints.nodes[t.Node+" for "+t.Owner], nil
			}
			return owners.nodes[t.Node], nil
		},
		Merge: newer,
	}
	prefs := []string{"a", "b", "c", "d"}
	res, err := quorum.Read(context.Background(), c, prefs, op)
	fmt.Println(res.Value.value, res.Replies[0].Target, err)
	primaries, _ := c.With(quorum.WithPrimaries(2, 2))
	_, err = quorum.Read(context.Background(), primaries, prefs, op)
	fmt.Println(errors.Is(err, quorum.ErrUnavailable))
	// Output:
	// new {d a} <nil>
	// true
}

// Provide read-your-writes consistency. A client passes the version of its last write and never
// receives an older one.
func ExampleCoordinator_With() {
	c, err := quorum.New(3, 1, 1)
	if err != nil {
		panic(err)
	}
	all, err := c.With(quorum.WithReadLevel(quorum.All()))
	if err != nil {
		panic(err)
	}
	s := newStore()
	prefs := []string{"a", "b", "c"}
	get := func(session int) string {
		op := quorum.Op[version]{Call: s.get, Merge: newer}
		res, err := quorum.Read(context.Background(), c, prefs, op)
		if err == nil && res.Value.at >= session {
			return res.Value.value
		}
		if res, err = quorum.Read(context.Background(), all, prefs, op); err == nil && res.Value.at >= session {
			return res.Value.value + ", from all"
		}
		return "unavailable"
	}
	s.nodes["a"], s.nodes["c"] = version{1, "old"}, version{2, "mine"}
	fmt.Println(get(1))
	fmt.Println(get(2))
	s.dead = "c"
	fmt.Println(get(2))
	// Output:
	// old
	// mine, from all
	// unavailable
}
