package tlog_test

import (
	"runtime"
	"strings"
	"testing"

	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/merkle/tlog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// appendEntries appends the next n test entries to a.
func appendEntries(a *tlog.Appender, n int) {
	for range n {
		must(a.Append(entry(int(a.Size()))))
	}
}

// requirePublished checks that f holds every entry of the log with the given size and root.
func requirePublished(t *testing.T, f memDir, size uint64, root merkle.Hash) {
	t.Helper()
	tiles, err := tlog.OpenTiles(size, root, f.read)
	require.NoError(t, err)
	n := 0
	for got, err := range tiles.Entries(0) {
		require.NoError(t, err)
		require.Equal(t, entry(n), got)
		n++
	}
	require.EqualValues(t, size, n)
}

// A Flush must publish the log as it was when the Flush began, and leave the entries that are
// appended during its uploads to the next one.
func TestAppendDuringFlush(t *testing.T) {
	for _, before := range []int{1, tlog.TileWidth - 1, tlog.TileWidth, 2*tlog.TileWidth - 2} {
		for _, during := range []int{1, 100, tlog.TileWidth + 1} {
			f := memDir{}
			a := new(tlog.Appender)
			appendEntries(a, before)
			size, root := a.Size(), a.Root()
			require.NoError(t, a.Flush(func(path string, data []byte) error {
				appendEntries(a, during)
				return f.write(path, data)
			}))
			requirePublished(t, f, size, root)

			require.NoError(t, a.Flush(f.write))
			requirePublished(t, f, a.Size(), a.Root())
		}
	}
}

// A log that releases its lock during uploads can start a second Flush, which finishes first.
func TestFlushDuringFlush(t *testing.T) {
	f := memDir{}
	a := new(tlog.Appender)
	appendEntries(a, 300)
	require.NoError(t, a.Flush(func(path string, data []byte) error {
		appendEntries(a, 300)
		require.NoError(t, a.Flush(f.write))
		appendEntries(a, 300)
		return f.write(path, data)
	}))
	require.NoError(t, a.Flush(f.write))
	requirePublished(t, f, a.Size(), a.Root())
}

func TestWriteMayAppendToData(t *testing.T) {
	a := new(tlog.Appender)
	var files [][]byte
	for range 20 {
		appendEntries(a, 1)
		require.NoError(t, a.Flush(func(_ string, data []byte) error {
			files = append(files, append(data, '!'))
			return nil
		}))
	}
	for _, data := range files {
		assert.EqualValues(t, '!', data[len(data)-1])
	}
}

func TestReadMayReuseBuffer(t *testing.T) {
	f, a := publish(t, 600)
	buf := make([]byte, 0, 1<<16)
	read := func(path string) ([]byte, error) { return append(buf, f[path]...), nil }
	tiles := must(tlog.OpenTiles(a.Size(), a.Root(), read))
	last := must(tiles.Entry(599))
	first, err := tiles.Entry(0)
	require.NoError(t, err)
	assert.Equal(t, entry(0), first)
	assert.Equal(t, entry(599), last)
}

func TestEntriesWithPanicOrGoexit(t *testing.T) {
	f, a := publish(t, 10)
	for want, exit := range map[string]func(){
		"read panicked: oops": func() { panic("oops") },
		"Goexit":              runtime.Goexit,
	} {
		tiles := must(tlog.OpenTiles(a.Size(), a.Root(), func(path string) ([]byte, error) {
			if strings.HasPrefix(path, "tile/entries/") {
				exit()
			}
			return f.read(path)
		}))
		var last error
		for _, err := range tiles.Entries(0) {
			last = err
		}
		require.ErrorContains(t, last, want)
	}
}
