package merkle_test

import (
	"fmt"
	"log"
	"net"
	"slices"

	"github.com/distkit/distkit"
	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/ring"
)

// Two replicas differ in one half of the ring and are equal in the other.
func ExampleTree() {
	a, _ := merkle.NewTree()
	b, _ := merkle.NewTree()
	for i := range 1000 {
		key := fmt.Sprint("user:", i)
		a.PutString(key, []byte("v1"))
		b.PutString(key, []byte("v1"))
	}
	b.PutString("user:7", []byte("v2"))

	lower := merkle.Range{Start: 0, End: 1 << 63}
	upper := merkle.Range{Start: 1 << 63, End: 0}
	fmt.Println(a.Summary(lower) == b.Summary(lower), a.Summary(upper) == b.Summary(upper))
	// Output: false true
}

// Transfer a range to a new owner without rehashing its entries.
func ExampleTree_Cut() {
	old, _ := merkle.NewTree()
	for i := range 1000 {
		old.PutString(fmt.Sprint("user:", i), []byte("v1"))
	}
	moved := merkle.Range{Start: 1 << 62, End: 3 << 62}
	want := old.Summary(moved)

	next, _ := merkle.NewTree()
	_ = next.Join(old.Cut(moved))
	fmt.Println(next.Summary(moved) == want, old.Summary(moved).Count, old.Len()+next.Len())
	// Output: true 0 1000
}

// A Hash is encoded as text in JSON and other formats.
func ExampleHash() {
	var h merkle.Hash
	err := h.UnmarshalText([]byte("e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"))
	fmt.Println(h, h.IsZero(), err)
	// Output: e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855 false <nil>
}

// Exchange messages directly to compare two replicas. Only the initiator learns the differences.
func ExampleSession() {
	a, _ := merkle.NewTree()
	b, _ := merkle.NewTree()
	for h := range uint64(1000) {
		a.PutHash(h<<50, 1)
		b.PutHash(h<<50, 1)
	}
	a.PutHash(7<<50, 2)
	b.DeleteHash(8 << 50)

	s, _ := a.Initiate()
	r, _ := b.Respond()
	var in []byte
	for {
		out, _, _ := s.Next(nil, in)
		if len(out) == 0 {
			break
		}
		in, _, _ = r.Next(nil, out)
	}
	for d := range s.Diffs() {
		fmt.Println(d.Hash>>50, d.Local, d.HasLocal, d.Remote, d.HasRemote)
	}
	fmt.Println(s.Stats().Messages, "messages")
	// Output:
	// 7 2 true 1 true
	// 8 1 true 0 false
	// 2 messages
}

// Two replicas index their rows and compare them over a connection.
func ExampleSyncAll() {
	mine := map[string]string{"apple": "red", "banana": "yellow", "cherry": "red"}
	theirs := map[string]string{"apple": "red", "banana": "green", "cherry": "red"}

	a, _ := merkle.NewTree()
	keys := map[uint64]string{} // a Diff identifies a row by its key hash
	for key, value := range mine {
		a.PutString(key, []byte(value))
		keys[distkit.HashString(key)] = key
	}
	b, _ := merkle.NewTree()
	for key, value := range theirs {
		b.PutString(key, []byte(value))
	}

	client, server := net.Pipe() // stands in for a network connection
	go func() {
		responder, _ := b.Respond()
		_, _ = merkle.SyncAll(server, responder)
	}()
	initiator, _ := a.Initiate()
	differences, err := merkle.SyncAll(client, initiator)
	if err != nil {
		log.Fatal(err)
	}
	for _, d := range differences {
		fmt.Println(keys[d.Hash], "is", mine[keys[d.Hash]], "locally but differs on the peer")
	}
	// Output:
	// banana is yellow locally but differs on the peer
}

// With increasing version numbers, a Diff shows which side has the newer row.
func ExampleDiff() {
	a, _ := merkle.NewTree()
	b, _ := merkle.NewTree()
	keys := map[uint64]string{}
	for i, key := range []string{"apple", "banana", "cherry"} {
		keys[distkit.HashString(key)] = key
		a.PutHash(distkit.HashString(key), uint64(i+1))
	}
	b.PutHash(distkit.HashString("banana"), 7)
	b.PutHash(distkit.HashString("cherry"), 2)
	b.PutHash(distkit.HashString("date"), 1)

	s, _ := a.Initiate()
	r, _ := b.Respond()
	out, _, _ := s.Next(nil, nil)
	in, _, _ := r.Next(nil, out)
	_, _, _ = s.Next(nil, in)
	requested := 0
	for d := range s.Diffs() {
		switch {
		case !d.HasRemote, d.HasLocal && d.Local > d.Remote:
			fmt.Println("send", keys[d.Hash])
		default: // the local row is stale or missing
			requested++ // by d.Hash
		}
	}
	fmt.Println("request", requested)
	// Unordered output:
	// send apple
	// send cherry
	// request 2
}

// Compare only the ranges that both nodes replicate.
func ExampleWithRanges() {
	nodes, _ := ring.New(ring.Nodes("a", "b", "c", "d"))
	tree, _ := merkle.NewTree()
	const copies = 2
	held := merkle.WithRanges(slices.Collect(nodes.SharedRanges("a", "b", copies))...)
	_, err := tree.Initiate(held)
	fmt.Println(err)
	// Output: <nil>
}
