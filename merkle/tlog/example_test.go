package tlog_test

import (
	"fmt"
	"maps"
	"slices"

	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/merkle/tlog"
)

// A log publishes its roots. A reader checks that the log contains an entry, and that
// the log did not change the entries that it had yesterday.
func Example() {
	var log tlog.Log
	log.Append([]byte("alice pays bob 5"))
	log.Append([]byte("bob pays carol 3"))
	yesterday, size := log.Root(), log.Size()

	log.Append([]byte("carol pays alice 1"))
	today := log.Root()

	// The auditor trusts the two roots and their sizes, and nothing else.
	proof, _ := log.Inclusion(1, 3)
	leaf := tlog.LeafHash([]byte("bob pays carol 3"))
	fmt.Println("in the log:", tlog.VerifyInclusion(today, 3, 1, leaf, proof) == nil)

	history, _ := log.Consistency(size, 3)
	fmt.Println("nothing rewritten:", tlog.VerifyConsistency(yesterday, size, today, 3, history) == nil)

	forged := tlog.LeafHash([]byte("bob pays carol 300"))
	fmt.Println(tlog.VerifyInclusion(today, 3, 1, forged, proof) != nil)
	// Output:
	// in the log: true
	// nothing rewritten: true
	// true
}

// One proof for many entries is smaller than a proof for each, because these repeat
// hashes.
func ExampleLog_Batch() {
	var log tlog.Log
	for i := range 1000 {
		log.Append(fmt.Appendf(nil, "entry %d", i))
	}
	indexes := []uint64{10, 11, 12, 500}
	var leaves []merkle.Hash
	for _, i := range indexes {
		leaves = append(leaves, tlog.LeafHash(fmt.Appendf(nil, "entry %d", i)))
	}
	proof, _ := log.Batch(1000, indexes...)
	single, _ := log.Inclusion(10, 1000)
	fmt.Println(len(proof), "hashes, and four times", len(single), "one by one")
	fmt.Println(tlog.VerifyBatch(log.Root(), 1000, indexes, leaves, proof))
	// Output:
	// 17 hashes, and four times 10 one by one
	// <nil>
}

// A view does not change while the log grows.
func ExampleView() {
	var log tlog.Log
	log.Append([]byte("first"))
	view := log.Snapshot()
	log.Append([]byte("second"))
	fmt.Println(view.Size(), log.Size())
	_, err := view.Leaf(1)
	fmt.Println(err)
	// Output:
	// 1 2
	// tlog: index is 1, want one of [0, 1): merkle: index or size out of range
}

// Two workers hash one half of a log each. Merge then gives the root of the whole log.
func ExampleFrontier() {
	left, right := tlog.NewFrontier(), tlog.NewFrontierAt(3)
	for i := range 3 {
		left.Append(tlog.LeafHash([]byte{byte(i)}))
	}
	for i := 3; i < 7; i++ {
		right.Append(tlog.LeafHash([]byte{byte(i)}))
	}
	if err := left.Merge(right); err != nil {
		panic(err)
	}
	var log tlog.Log
	log.AppendAll([][]byte{{0}, {1}, {2}, {3}, {4}, {5}, {6}})
	fmt.Println(left.Size(), left.Root() == log.Root())
	// Output:
	// 7 true
}

// Publish a log as files. The server of the files cannot change an entry unnoticed,
// because readers check it against the checkpoint. Package golang.org/x/mod/sumdb/note
// signs the text of the checkpoint.
func ExampleAppender() {
	folder := map[string][]byte{} // a directory, a bucket, or a table
	write := func(path string, data []byte) error {
		folder[path] = data
		return nil
	}
	read := func(path string) ([]byte, error) { return folder[path], nil }

	log, err := tlog.OpenAppender(0, tlog.EmptyRoot(), read)
	if err != nil {
		panic(err)
	}
	for i := range 300 {
		if _, err := log.Append(fmt.Appendf(nil, "entry %d", i)); err != nil {
			panic(err)
		}
	}
	if err := log.Flush(write); err != nil {
		panic(err)
	}
	head := tlog.Checkpoint{Origin: "example.com/log", Size: log.Size(), Root: log.Root()}
	text, _ := head.MarshalText()
	fmt.Print(string(text))
	for _, path := range slices.Sorted(maps.Keys(folder)) {
		fmt.Println(path)
	}
	// Output:
	// example.com/log
	// 300
	// yjk9Apa+xeC43KuYO9H7fRRh9RLnJny4ljGtJv1m2Eg=
	// tile/0/000
	// tile/0/001.p/44
	// tile/1/000.p/1
	// tile/entries/000
	// tile/entries/001.p/44
}

// A reader checks each file against the checkpoint, so it does not have to trust the
// server of the files.
func ExampleTiles() {
	folder := map[string][]byte{}
	read := func(path string) ([]byte, error) { return folder[path], nil }
	log, _ := tlog.OpenAppender(0, tlog.EmptyRoot(), read)
	for i := range 300 {
		log.Append(fmt.Appendf(nil, "entry %d", i))
	}
	log.Flush(func(path string, data []byte) error {
		folder[path] = data
		return nil
	})

	tiles, err := tlog.OpenTiles(log.Size(), log.Root(), read)
	if err != nil {
		panic(err)
	}
	entry, err := tiles.Entry(290)
	fmt.Printf("%s %v\n", entry, err)

	folder["tile/entries/001.p/44"][10] ^= 1 // somebody changes a bit
	_, err = tiles.Entry(290)
	fmt.Println(err)
	// Output:
	// entry 290 <nil>
	// tlog: entry 256 does not have the hash that the log has for it: merkle: proof does not verify
}

// A monitor reads the entries that are new since the last checkpoint, and checks that
// the old ones are still there.
func ExampleTiles_RootAt() {
	folder := map[string][]byte{}
	write := func(path string, data []byte) error {
		folder[path] = data
		return nil
	}
	read := func(path string) ([]byte, error) { return folder[path], nil }
	log, _ := tlog.OpenAppender(0, tlog.EmptyRoot(), read)
	log.Append([]byte("alice pays bob 5"))
	log.Flush(write)
	known := tlog.Checkpoint{Size: log.Size(), Root: log.Root()}
	log.Append([]byte("bob pays carol 3"))
	log.Flush(write)
	latest := tlog.Checkpoint{Size: log.Size(), Root: log.Root()}

	tiles, err := tlog.OpenTiles(latest.Size, latest.Root, read)
	if err != nil {
		panic(err)
	}
	root, err := tiles.RootAt(known.Size)
	fmt.Println("nothing rewritten:", err == nil && root == known.Root)
	for entry, err := range tiles.Entries(known.Size) {
		fmt.Printf("new: %s %v\n", entry, err)
	}
	// Output:
	// nothing rewritten: true
	// new: bob pays carol 3 <nil>
}

// To continue a log that somebody else published, you need only the roots of a few
// subtrees.
func ExampleResumeFrontier() {
	var log tlog.Log
	for i := range 1000 {
		log.Append(fmt.Appendf(nil, "entry %d", i))
	}
	published := log.Frontier().Hashes()

	f, err := tlog.ResumeFrontier(0, 1000, published)
	fmt.Println(len(published), "hashes, the root of the log:", err == nil && f.Root() == log.Root())

	log.Append([]byte("one more"))
	f.Append(tlog.LeafHash([]byte("one more")))
	fmt.Println("they go on alike:", f.Root() == log.Root())
	// Output:
	// 6 hashes, the root of the log: true
	// they go on alike: true
}

// The text of a checkpoint is what a log signs.
func ExampleCheckpoint() {
	var log tlog.Log
	log.Append([]byte("alice pays bob 5"))
	text, err := tlog.Checkpoint{Origin: "example.com/log", Size: log.Size(), Root: log.Root()}.MarshalText()
	fmt.Printf("%s%v\n", text, err)
	// Output:
	// example.com/log
	// 1
	// FMAMlTd/tCAUWRrgUyR/AwAv1qOQdY0Eo+49GMqXhZc=
	// <nil>
}
