package compat

import (
	"encoding/hex"
	"slices"

	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/merkle/blob"
	"github.com/distkit/distkit/merkle/tlog"
)

func merkleSubjects() []subject {
	tree := func(opts ...merkle.TreeOption) func() *merkle.Tree {
		return func() *merkle.Tree { return withRows(must(merkle.NewTree(opts...)), 0, 30) }
	}
	empty := func(opts ...merkle.TreeOption) func() *merkle.Tree {
		return func() *merkle.Tree { return must(merkle.NewTree(opts...)) }
	}
	log := func(n int) func() *tlog.Log {
		return func() *tlog.Log {
			l := tlog.NewLog()
			for i := range n {
				l.Append([]byte(key(i)))
			}
			return l
		}
	}
	frontier := func(begin uint64, n int) func() *tlog.Frontier {
		return func() *tlog.Frontier {
			f := tlog.NewFrontierAt(begin)
			for i := range n {
				f.Append(tlog.LeafHash([]byte(key(i))))
			}
			return f
		}
	}
	return slices.Concat(
		encodings(
			value("merkle/tree", tree(), zero, queryTree),
			value("merkle/tree-empty", empty(), zero, queryTree),
			value("merkle/tree-without-sketches", tree(merkle.WithoutSketches()), zero, queryTree),
			value("merkle/tree-secret", tree(merkle.WithSecret(secret)), empty(merkle.WithSecret(secret)), queryTree),
			value("merkle/tree-sum-secret", tree(merkle.WithSumSecret(secret)), empty(merkle.WithSumSecret(secret)), queryTree),
		),
		encodings(
			value("merkle/log", log(21), zero, queryLog),
			value("merkle/log-empty", log(0), zero, queryLog),
			value("merkle/log-full", log(16), zero, queryLog),
		),
		encodings(
			value("merkle/frontier", frontier(0, 21), zero, queryFrontier),
			value("merkle/frontier-empty", frontier(0, 0), zero, queryFrontier),
			value("merkle/frontier-later", frontier(24, 7), zero, queryFrontier),
		),
		encodings(
			value("merkle/blob", newDescriptor(70_000), zero, queryBlob),
			value("merkle/blob-empty", newDescriptor(0), zero, queryBlob),
			value("merkle/blob-small-chunks", newDescriptor(5000, blob.WithChunkSize(1024)), zero, queryBlob),
			value("merkle/blob-bittorrent", newDescriptor(50_000, blob.WithProfile(blob.BitTorrentV2)), zero, queryBlob),
		),
		marshalSubjects("merkle/hash", tlog.LeafHash([]byte("leaf")), func(out *queryResults, h merkle.Hash) { out.add("hash", h) }),
	)
}

// withRows adds version 1 of the rows in [first, last) to t.
func withRows(t *merkle.Tree, first, last int) *merkle.Tree {
	for i := first; i < last; i++ {
		t.PutString(key(i), []byte("version 1"))
	}
	return t
}

func queryTree(out *queryResults, t *merkle.Tree) {
	query := func() {
		all, half := t.Summary(merkle.Range{}), t.Summary(merkle.Range{Start: 1 << 62, End: 3 << 62})
		out.add("length", t.Len(), all.Count, half.Count)
		out.add("summaries", hex.EncodeToString(all.Sum[:]), hex.EncodeToString(half.Sum[:]))
	}
	for h, version := range t.Entries(merkle.Range{}) {
		out.add("entry", h, version)
	}
	query()
	out.add("deleted", t.DeleteString(key(3)), t.DeleteString("none"))
	withRows(t, 25, 200)
	query()
}

func queryLog(out *queryResults, l *tlog.Log) {
	query := func() {
		for size := range l.Size() + 1 {
			out.add("root", size, must(l.RootAt(size)))
		}
	}
	query()
	if l.Size() > 10 {
		out.add("inclusion", must(l.Inclusion(9, l.Size())))
		out.add("consistency", must(l.Consistency(6, l.Size())))
	}
	for i := range 3 {
		l.Append([]byte(key(i)))
	}
	query()
}

func queryFrontier(out *queryResults, f *tlog.Frontier) {
	for i := range 9 {
		out.add("begin, size, root", f.Begin(), f.Size(), f.Root())
		f.Append(tlog.LeafHash([]byte(key(i))))
	}
}

// content returns n bytes of deterministic blob data.
func content(n int) []byte {
	data := make([]byte, n)
	for i := range data {
		data[i] = byte(i * i >> 8)
	}
	return data
}

func newDescriptor(n int, opts ...blob.Option) func() *blob.Descriptor {
	return func() *blob.Descriptor {
		b := must(blob.New(opts...))
		must(b.Write(content(n)))
		d := b.Sum()
		return &d
	}
}

func queryBlob(out *queryResults, d *blob.Descriptor) {
	out.add("descriptor", d.Profile, d.ChunkSize, d.Size, d.Root)
	out.add("id and chunks", d.ID(), d.Chunks())
	// The chunks must verify against the stored descriptor.
	opts := []blob.Option{blob.WithProfile(d.Profile)}
	if d.Profile == blob.RFC9162 {
		opts = append(opts, blob.WithChunkSize(int(d.ChunkSize)))
	}
	b, v := must(blob.New(opts...)), must(blob.NewVerifier(*d))
	data := content(int(d.Size))
	must(b.Write(data))
	for chunk := range d.Chunks() {
		start, end := d.Bounds(chunk)
		proof := must(b.Proof(chunk, 1))
		out.add("chunk", start, end, proof, v.Verify(chunk, data[start:end], proof))
	}
	out.add("done", v.Done())
}
