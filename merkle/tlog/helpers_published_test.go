package tlog_test

import (
	"bytes"
	"fmt"
	"io/fs"
	"testing"

	"github.com/distkit/distkit/merkle/tlog"
	"github.com/stretchr/testify/require"
)

// memDir is an in-memory directory that holds a published log.
type memDir map[string][]byte

func (f memDir) read(path string) ([]byte, error) {
	if data, ok := f[path]; ok {
		return data, nil
	}
	return nil, &fs.PathError{Op: "open", Path: path, Err: fs.ErrNotExist}
}

// write stores a file. It rejects changes to an existing file, since caches may serve the old
// contents indefinitely.
func (f memDir) write(path string, data []byte) error {
	if old, ok := f[path]; ok && !bytes.Equal(old, data) {
		return fmt.Errorf("%s would change", path)
	}
	f[path] = bytes.Clone(data)
	return nil
}

// publish writes a log of n entries to a new memDir.
func publish(t testing.TB, n int) (memDir, *tlog.Appender) {
	f := memDir{}
	a, err := tlog.OpenAppender(0, tlog.EmptyRoot(), f.read)
	require.NoError(t, err)
	for i := range n {
		index, err := a.Append(entry(i))
		require.NoError(t, err)
		require.EqualValues(t, i, index)
	}
	require.NoError(t, a.Flush(f.write))
	return f, a
}

// tilesOfSize returns a published log of n entries, each with the given size in bytes.
func tilesOfSize(t testing.TB, n, size int) *tlog.Tiles {
	f := memDir{}
	a := must(tlog.OpenAppender(0, tlog.EmptyRoot(), f.read))
	for i := range n {
		e := make([]byte, size)
		copy(e, entry(i))
		must(a.Append(e))
	}
	require.NoError(t, a.Flush(f.write))
	return must(tlog.OpenTiles(a.Size(), a.Root(), f.read))
}
