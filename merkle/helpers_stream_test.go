package merkle_test

import (
	"io"

	"github.com/distkit/distkit/merkle"
)

// scribblingReader returns at most seven bytes per call, and uses the rest of p as scratch space.
type scribblingReader struct{ io.Reader }

func (r scribblingReader) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = 0xff
	}
	return r.Reader.Read(p[:min(len(p), 7)])
}

// writerFunc adapts a function to io.Writer.
type writerFunc func(p []byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

// scribblingWriter appends to each slice that it has written to w, and then overwrites it.
func scribblingWriter(w io.Writer) io.Writer {
	return writerFunc(func(p []byte) (int, error) {
		n, err := w.Write(p)
		clear(append(p, "trailer"...))
		return n, err
	})
}

// treeWithVersion returns a tree of 300 entries that all have the given version.
func treeWithVersion(version uint64) *merkle.Tree {
	tree := must(merkle.NewTree())
	for i := range uint64(300) {
		tree.PutHash(i*0x9e3779b97f4a7c15, version)
	}
	return tree
}
