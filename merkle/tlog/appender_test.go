package tlog_test

import (
	"errors"
	"testing"

	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/merkle/tlog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// An Appender must write the same tiles as an in-memory Log, regardless of when it is flushed or
// reopened.
func TestAppenderMatchesLog(t *testing.T) {
	const n = 66_000
	l, _ := newLogAndReference(n)
	f := memDir{}
	a := must(tlog.OpenAppender(0, tlog.EmptyRoot(), f.read))
	for size, step := 0, 1; size < n; step = step%1_001*3 + 1 {
		before := a.Size()
		for range min(step, n-size) {
			must(a.Append(entry(size)))
			size++
		}
		require.NoError(t, a.Flush(f.write))
		require.EqualValues(t, size, a.Size())
		require.Equal(t, must(l.RootAt(uint64(size))), a.Root(), size)
		for tile := range tlog.TilesBetween(before, uint64(size)) {
			got, ok := f[tile.Path()]
			require.True(t, ok, "%s of %d entries", tile.Path(), size)
			if tile.Level != tlog.EntriesLevel {
				require.Equal(t, must(l.Tile(tile)), got, tile.Path())
				continue
			}
			entries := must(tlog.ParseBundle(got))
			require.Len(t, entries, tile.Width)
			for i, e := range entries {
				require.Equal(t, entry(int(tile.Index)*tlog.TileWidth+i), e)
			}
		}
		if size%3 == 0 {
			a = must(tlog.OpenAppender(a.Size(), a.Root(), f.read))
		}
	}
	written := len(f)
	require.NoError(t, a.Flush(func(string, []byte) error { return errors.New("unexpected write") }))
	require.Len(t, f, written)
}

// A failed write must not lose entries. The next Flush writes the remaining files.
func TestFlushAfterWriteError(t *testing.T) {
	full := errors.New("disk full")
	want, _ := publish(t, 1000)
	for fails := range 20 {
		f := memDir{}
		a := must(tlog.OpenAppender(0, tlog.EmptyRoot(), f.read))
		for i := range 1000 {
			must(a.Append(entry(i)))
		}
		left := fails
		err := a.Flush(func(path string, data []byte) error {
			left--
			if left < 0 {
				return full
			}
			return f.write(path, data)
		})
		if err != nil {
			require.ErrorIs(t, err, full)
			require.ErrorContains(t, err, "tlog: writing tile/")
		}
		require.NoError(t, a.Flush(f.write))
		require.Equal(t, want, f)
	}
}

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
