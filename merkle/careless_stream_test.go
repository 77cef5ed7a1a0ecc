package merkle_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"testing"
	"testing/iotest"

	"github.com/distkit/distkit/merkle"
	"github.com/stretchr/testify/require"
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

func TestSyncOverCarelessStream(t *testing.T) {
	a, b := net.Pipe()
	defer a.Close()
	responder := must(treeWithVersion(2).Respond())
	ended := make(chan error, 1)
	go func() {
		defer b.Close()
		_, err := merkle.SyncAll(stream{scribblingReader{b}, scribblingWriter(b)}, responder)
		ended <- err
	}()
	diffs, err := merkle.SyncAll(stream{scribblingReader{a}, scribblingWriter(a)}, must(treeWithVersion(1).Initiate()))
	require.NoError(t, err)
	require.NoError(t, <-ended)
	require.Len(t, diffs, 300)
	for _, d := range diffs {
		require.Equal(t, merkle.Diff{Hash: d.Hash, Local: 1, Remote: 2, HasLocal: true, HasRemote: true}, d)
	}
}

// A transport error that wraps io.EOF must not look like the end of a session.
func TestSyncWithWrappedEOF(t *testing.T) {
	lost := fmt.Errorf("connection lost: %w", io.EOF)
	tree := treeWithVersion(1)
	for _, s := range []*merkle.Session{must(tree.Initiate()), must(tree.Respond())} {
		_, err := merkle.SyncAll(stream{iotest.ErrReader(lost), io.Discard}, s)
		require.ErrorIs(t, err, lost)
	}
}

func TestEncodingOverCarelessStream(t *testing.T) {
	tree := treeWithVersion(1)
	want := must(tree.MarshalBinary())
	var buf bytes.Buffer
	must(tree.WriteTo(scribblingWriter(&buf)))
	require.Equal(t, want, buf.Bytes())

	var decoded merkle.Tree
	must(decoded.ReadFrom(scribblingReader{&buf}))
	require.Equal(t, want, must(decoded.MarshalBinary()))

	failure := errors.New("driver failure")
	_, err := decoded.ReadFrom(io.MultiReader(bytes.NewReader(want[:100]), iotest.ErrReader(failure)))
	require.ErrorIs(t, err, failure)
	require.Equal(t, want, must(decoded.MarshalBinary()), "a failed read must leave the tree unchanged")
}

// Writes during an encoding can shift entries without changing their number. The result must either
// load or be an error.
func TestEncodingDuringWrites(t *testing.T) {
	failures := 0
	for first := range uint64(64) {
		tree := must(merkle.NewTree())
		for i := range uint64(600) {
			tree.PutHash(1000+2*i, 1)
		}
		for i := range first { // vary where in a leaf the first batch ends
			tree.PutHash(i, 1)
		}
		var buf bytes.Buffer
		_, err := tree.WriteTo(writerFunc(func(p []byte) (int, error) {
			if len(p) > 1000 {
				last := binary.LittleEndian.Uint64(p[len(p)-16:])
				tree.DeleteHash(last + 2)
				tree.PutHash(last-1, 1)
			}
			return buf.Write(p)
		}))
		if err != nil {
			failures++
			continue
		}
		require.NoError(t, new(merkle.Tree).UnmarshalBinary(buf.Bytes()), "%d leading entries", first)
	}
	require.Positive(t, failures, "the writes must disturb some encodings")
}
