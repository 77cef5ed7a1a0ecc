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
			value("merkle/tree", tree(), zero, askTree),
			value("merkle/tree-empty", empty(), zero, askTree),
			value("merkle/tree-without-sketches", tree(merkle.WithoutSketches()), zero, askTree),
			value("merkle/tree-secret", tree(merkle.WithSecret(secret)), empty(merkle.WithSecret(secret)), askTree),
			value("merkle/tree-sum-secret", tree(merkle.WithSumSecret(secret)), empty(merkle.WithSumSecret(secret)), askTree),
		),
		encodings(
			value("merkle/log", log(21), zero, askLog),
			value("merkle/log-empty", log(0), zero, askLog),
			value("merkle/log-full", log(16), zero, askLog),
		),
		encodings(
			value("merkle/frontier", frontier(0, 21), zero, askFrontier),
			value("merkle/frontier-empty", frontier(0, 0), zero, askFrontier),
			value("merkle/frontier-later", frontier(24, 7), zero, askFrontier),
		),
		encodings(
			value("merkle/blob", described(70_000), zero, askBlob),
			value("merkle/blob-empty", described(0), zero, askBlob),
			value("merkle/blob-small-chunks", described(5000, blob.WithChunkSize(1024)), zero, askBlob),
			value("merkle/blob-bittorrent", described(50_000, blob.WithProfile(blob.BitTorrentV2)), zero, askBlob),
		),
		forms("merkle/hash", tlog.LeafHash([]byte("leaf")), func(a *answers, h merkle.Hash) { a.add("hash", h) }),
	)
}

// withRows adds the rows [first, last) in their first version.
func withRows(t *merkle.Tree, first, last int) *merkle.Tree {
	for i := first; i < last; i++ {
		t.PutString(key(i), []byte("version 1"))
	}
	return t
}

func askTree(a *answers, t *merkle.Tree) {
	ask := func() {
		all, half := t.Summary(merkle.Range{}), t.Summary(merkle.Range{Start: 1 << 62, End: 3 << 62})
		a.add("length", t.Len(), all.Count, half.Count)
		a.add("summaries", hex.EncodeToString(all.Sum[:]), hex.EncodeToString(half.Sum[:]))
	}
	for h, version := range t.Entries(merkle.Range{}) {
		a.add("entry", h, version)
	}
	ask()
	a.add("deleted", t.DeleteString(key(3)), t.DeleteString("none"))
	withRows(t, 25, 200)
	ask()
}

func askLog(a *answers, l *tlog.Log) {
	ask := func() {
		for size := range l.Size() + 1 {
			a.add("root", size, must(l.RootAt(size)))
		}
	}
	ask()
	if l.Size() > 10 {
		a.add("inclusion", must(l.Inclusion(9, l.Size())))
		a.add("consistency", must(l.Consistency(6, l.Size())))
	}
	for i := range 3 {
		l.Append([]byte(key(i)))
	}
	ask()
}

func askFrontier(a *answers, f *tlog.Frontier) {
	for i := range 9 {
		a.add("begin, size, root", f.Begin(), f.Size(), f.Root())
		f.Append(tlog.LeafHash([]byte(key(i))))
	}
}

// content returns n bytes of a blob.
func content(n int) []byte {
	data := make([]byte, n)
	for i := range data {
		data[i] = byte(i * i >> 8)
	}
	return data
}

func described(n int, opts ...blob.Option) func() *blob.Descriptor {
	return func() *blob.Descriptor {
		b := must(blob.New(opts...))
		must(b.Write(content(n)))
		d := b.Sum()
		return &d
	}
}

func askBlob(a *answers, d *blob.Descriptor) {
	a.add("descriptor", d.Profile, d.ChunkSize, d.Size, d.Root)
	a.add("id and chunks", d.ID(), d.Chunks())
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
		a.add("chunk", start, end, proof, v.Verify(chunk, data[start:end], proof))
	}
	a.add("done", v.Done())
}
