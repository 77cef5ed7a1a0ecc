package compat

import (
	"encoding/hex"
	"fmt"
	"io"

	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/merkle/blob"
	"github.com/distkit/distkit/merkle/smt"
	"github.com/distkit/distkit/merkle/tlog"
)

func merkleGroups() map[string]func(out *queryResults) {
	g := map[string]func(out *queryResults){
		"merkle/tlog": queryLogValues,
		"merkle/smt":  queryMapValues,
		"merkle/blob": queryBlobValues,
	}
	for name, opts := range map[string][]merkle.TreeOption{
		"plain": nil, "secret": {merkle.WithSecret(secret)}, "sum-secret": {merkle.WithSumSecret(secret)},
		"without-sketches": {merkle.WithoutSketches()},
	} {
		g["merkle/tree-"+name] = func(out *queryResults) { queryTreeValues(out, must(merkle.NewTree(opts...))) }
	}
	return g
}

func queryTreeValues(out *queryResults, t *merkle.Tree) {
	for n := range 6 {
		withRows(t, 700*n, 700*(n+1))
		t.DeleteString(key(n))
		t.PutHash(uint64(n), 7)
		for _, r := range []merkle.Range{{}, {Start: 1 << 60, End: 1 << 63}, {Start: 1 << 63, End: 1 << 60}} {
			s := t.Summary(r)
			out.add("summary", r, s.Count, hex.EncodeToString(s.Sum[:]))
		}
	}
	out.encoded(t)
}

func queryLogValues(out *queryResults) {
	l, f := tlog.NewLog(), tlog.NewFrontier()
	for i := range 100 {
		l.Append([]byte(key(i)))
		f.Append(tlog.LeafHash([]byte(key(i))))
		out.add("root", l.Root(), f.Root())
	}
	out.digest("proofs", func(w io.Writer) {
		for i := uint64(1); i < 100; i++ {
			fmt.Fprintln(w, must(l.Inclusion(i, 100)), must(l.Consistency(i, 100)), must(l.Batch(100, i/2, i)))
		}
	})
	out.encoded(l)
	out.encoded(f)
}

func queryMapValues(out *queryResults) {
	m := smt.New()
	for i := range 100 {
		m.Set([]byte(key(i)), []byte("value"))
		if i%3 == 0 {
			m.Delete([]byte(key(i / 2)))
		}
		out.add("root", m.Root())
	}
	out.digest("proofs", func(w io.Writer) {
		for i := range 120 {
			must(w.Write(must(m.Prove([]byte(key(i))).MarshalBinary())))
		}
	})
}

func queryBlobValues(out *queryResults) {
	for _, size := range []int{0, 1, 1024, 1025, 100_000} {
		for _, opts := range [][]blob.Option{nil, {blob.WithChunkSize(1024)}, {blob.WithProfile(blob.BitTorrentV2)}} {
			b := must(blob.New(opts...))
			must(b.Write(content(size)))
			d := b.Sum()
			out.add("root and id", size, d.Root, d.ID())
			for chunk := range d.Chunks() {
				if chunk%7 == 0 {
					out.add("proof", chunk, must(b.Proof(chunk, 1)))
				}
			}
		}
	}
}
