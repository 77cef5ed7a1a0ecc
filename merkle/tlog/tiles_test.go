package tlog_test

import (
	"bytes"
	"errors"
	"io/fs"
	"maps"
	"os"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/merkle/tlog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Tiles must return the same roots, entries and proofs as an in-memory Log.
func TestTilesMatchLog(t *testing.T) {
	l, _ := newLogAndReference(70_000)
	f := memDir{}
	a := must(tlog.OpenAppender(0, tlog.EmptyRoot(), f.read))
	for _, size := range []uint64{0, 1, 2, 255, 256, 257, 300, 511, 512, 65_535, 65_536, 65_537, 70_000} {
		for a.Size() < size {
			must(a.Append(entry(int(a.Size()))))
		}
		require.NoError(t, a.Flush(f.write))
		root := must(l.RootAt(size))
		tiles := must(tlog.OpenTiles(size, root, f.read))
		require.Equal(t, size, tiles.Size())
		require.Equal(t, root, tiles.Root())
		require.Equal(t, root, tiles.Frontier().Root())
		for old := size; old > 0; old = old * 5 / 7 {
			require.Equal(t, must(l.RootAt(old)), must(tiles.RootAt(old)))
			require.Equal(t, must(l.Leaf(old-1)), must(tiles.Leaf(old-1)))
			require.Equal(t, entry(int(old-1)), must(tiles.Entry(old-1)))
			require.Equal(t, must(l.Consistency(old, size)), must(tiles.Consistency(old, size)), "%d in %d", old, size)
			for _, index := range []uint64{0, old / 3, old - 1} {
				require.Equal(t, must(l.Inclusion(index, old)), must(tiles.Inclusion(index, old)), "%d of %d", index, old)
			}
		}
		begin := size * 2 / 3
		next := begin
		for e, err := range tiles.Entries(begin) {
			require.NoError(t, err)
			require.Equal(t, entry(int(next)), e)
			next++
		}
		require.Equal(t, size, next)
	}
	var zero tlog.Appender
	require.Equal(t, tlog.EmptyRoot(), zero.Root())
	must(zero.Append(entry(0)))
	require.Equal(t, must(l.RootAt(1)), zero.Root())
	require.Equal(t, tlog.EmptyRoot(), new(tlog.Tiles).Root())
	tiles := must(tlog.OpenTiles(0, tlog.EmptyRoot(), nil))
	assert.Equal(t, tlog.EmptyRoot(), must(tiles.RootAt(0)))
	for range tiles.Entries(0) {
		t.Fatal("Entries yielded an entry for an empty log")
	}
}

// A server may delete a partial tile once the full tile exists, so readers must fall back to the
// full tile.
func TestPartialTileFallback(t *testing.T) {
	f, a := publish(t, 300)
	size, root := a.Size(), a.Root()
	for i := 300; i < 600; i++ {
		must(a.Append(entry(i)))
	}
	require.NoError(t, a.Flush(f.write))
	maps.DeleteFunc(f, func(path string, _ []byte) bool { return strings.Contains(path, "001.p/") })
	tiles := must(tlog.OpenTiles(size, root, f.read))
	require.Equal(t, entry(299), must(tiles.Entry(299)))
	_, err := tiles.Entry(300)
	require.ErrorIs(t, err, merkle.ErrRange)
	n := 0
	for _, err := range tiles.Entries(0) {
		require.NoError(t, err)
		n++
	}
	require.Equal(t, 300, n)

	delete(f, "tile/0/001")
	_, err = tlog.OpenTiles(size, root, f.read)
	require.ErrorIs(t, err, fs.ErrNotExist)
	require.ErrorContains(t, err, "tile/0/001.p/44")
}

// A failure to read the full tile must not be reported as a missing file.
func TestPartialTileFallbackError(t *testing.T) {
	_, a := publish(t, 10)
	_, err := tlog.OpenTiles(a.Size(), a.Root(), func(path string) ([]byte, error) {
		if strings.Contains(path, ".p/") {
			return nil, fs.ErrNotExist
		}
		return nil, os.ErrDeadlineExceeded
	})
	require.ErrorIs(t, err, os.ErrDeadlineExceeded)
	require.NotErrorIs(t, err, fs.ErrNotExist)
}

func TestEntriesIteratorReuse(t *testing.T) {
	f, a := publish(t, 300)
	entries := must(tlog.OpenTiles(a.Size(), a.Root(), f.read)).Entries(250)
	for range 2 {
		next := 250
		for got, err := range entries {
			require.NoError(t, err)
			require.Equal(t, entry(next), got)
			next++
		}
		require.Equal(t, 300, next)
	}
}

// readAll reads all entries of a published log and returns the first error.
func readAll(size uint64, root merkle.Hash, read func(string) ([]byte, error)) error {
	tiles, err := tlog.OpenTiles(size, root, read)
	if err != nil {
		return err
	}
	for _, err := range tiles.Entries(0) {
		if err != nil {
			return err
		}
	}
	return nil
}

// Readers must detect a flipped bit or truncation in any file of a published log.
func TestTamperedFiles(t *testing.T) {
	const n = 1000
	f, a := publish(t, n)
	require.NoError(t, readAll(n, a.Root(), f.read))
	samples := testkit.Size(t, 15, 50) // per file
	for path, data := range f {
		for at := 0; at < len(data); at += 1 + len(data)/samples {
			bad := maps.Clone(f)
			bad[path] = bytes.Clone(data)
			bad[path][at] ^= 1
			err := readAll(n, a.Root(), bad.read)
			require.True(t, errors.Is(err, merkle.ErrProof) || errors.Is(err, merkle.ErrCorrupt), "byte %d of %s: %v", at, path, err)
			bad[path] = data[:at]
			err = readAll(n, a.Root(), bad.read)
			require.True(t, errors.Is(err, merkle.ErrProof) || errors.Is(err, merkle.ErrCorrupt), "%s cut at %d: %v", path, at, err)
		}
	}
	require.ErrorIs(t, readAll(n, merkle.Hash{1}, f.read), merkle.ErrProof)
	require.Error(t, readAll(n-1, a.Root(), f.read))
	_, err := tlog.OpenAppender(n, merkle.Hash{1}, f.read)
	require.ErrorIs(t, err, merkle.ErrProof, "OpenAppender should reject a log with a different root")
}

// hugeLog serves a log of arbitrary size without storing it. Its entries are identical, so all full
// tiles at a given level are too.
type hugeLog struct {
	size  uint64
	roots [8]merkle.Hash // roots[0] is the leaf hash; roots[i] is the root of a full tile at level i-1
	reads int
}

func newHugeLog(size uint64) *hugeLog {
	h := &hugeLog{size: size}
	h.roots[0] = tlog.LeafHash([]byte("e"))
	for level := 1; level < len(h.roots); level++ {
		f := tlog.NewFrontier()
		for range tlog.TileWidth {
			f.Append(h.roots[level-1])
		}
		h.roots[level] = f.Root()
	}
	return h
}

func (h *hugeLog) open(path string) ([]byte, error) {
	h.reads++
	tile, err := tlog.ParseTilePath(path)
	if err != nil {
		return nil, err
	}
	if tile.Level == tlog.EntriesLevel {
		return bytes.Repeat([]byte{0, 1, 'e'}, tile.Width), nil
	}
	return bytes.Repeat(h.roots[tile.Level][:], tile.Width), nil
}

func (h *hugeLog) root(t *testing.T) merkle.Hash {
	var hashes []merkle.Hash
	for left := h.size; left > 0; {
		level := 0
		for left>>(level+1) > 0 {
			level++
		}
		left -= 1 << level
		root := h.roots[level/8]
		for range level % 8 {
			root = tlog.NodeHash(root, root)
		}
		hashes = append(hashes, root)
	}
	f, err := tlog.ResumeFrontier(0, h.size, hashes)
	require.NoError(t, err)
	return f.Root()
}

// Opening a log, generating a proof and appending each touch only a few files, regardless of the
// log's size.
func TestHugeLogIOCost(t *testing.T) {
	for _, size := range []uint64{1_000, 100_000_000, 100_000_000_000} {
		h := newHugeLog(size)
		root := h.root(t)
		var a *tlog.Appender
		used := testkit.AllocatedBytes(func() { a = must(tlog.OpenAppender(size, root, h.open)) })
		assert.Less(t, used, uint64(300_000), "bytes allocated to open a log of %d entries", size)
		assert.LessOrEqual(t, h.reads, 6, "files read to open a log of %d entries", size)

		written, files := 0, 0
		for range 100 {
			must(a.Append([]byte("e")))
		}
		require.NoError(t, a.Flush(func(_ string, data []byte) error {
			files++
			written += len(data)
			return nil
		}))
		assert.LessOrEqual(t, files, 5)
		assert.Less(t, written, 20_000, "bytes written to append 100 one-byte entries to a log of %d", size)

		h.size += 100
		require.Equal(t, h.root(t), a.Root())
		tiles := must(tlog.OpenTiles(h.size, a.Root(), h.open))
		h.reads = 0
		proof := must(tiles.Inclusion(size/3, h.size))
		assert.LessOrEqual(t, h.reads, 5)
		require.NoError(t, tlog.VerifyInclusion(a.Root(), h.size, size/3, tlog.LeafHash([]byte("e")), proof))
		proof = must(tiles.Consistency(size, h.size))
		require.NoError(t, tlog.VerifyConsistency(root, size, a.Root(), h.size, proof))
	}
}

func TestTilesConcurrentReads(t *testing.T) {
	f, a := publish(t, 3000)
	tiles := must(tlog.OpenTiles(a.Size(), a.Root(), f.read))
	var wg sync.WaitGroup
	for worker := range uint64(4) {
		wg.Go(func() {
			for i := worker; i < a.Size(); i += 37 {
				proof, err := tiles.Inclusion(i, a.Size())
				assert.NoError(t, err)
				assert.NoError(t, tlog.VerifyInclusion(tiles.Root(), tiles.Size(), i, tlog.LeafHash(entry(int(i))), proof))
			}
		})
	}
	wg.Wait()
}

// Entries prefetches files to hide the server's latency. No reads may still be in flight after the
// loop exits.
func TestEntriesReadAhead(t *testing.T) {
	f, a := publish(t, 100*tlog.TileWidth)
	synctest.Test(t, func(t *testing.T) {
		var reading atomic.Int32
		tiles := must(tlog.OpenTiles(a.Size(), a.Root(), func(path string) ([]byte, error) {
			reading.Add(1)
			defer reading.Add(-1)
			time.Sleep(100 * time.Millisecond)
			return f.read(path)
		}))
		start, n := time.Now(), 0
		for _, err := range tiles.Entries(0) {
			require.NoError(t, err)
			n++
		}
		require.EqualValues(t, a.Size(), n)
		require.Less(t, time.Since(start), 3*time.Second, "sequential reads would take 20s")

		for range tiles.Entries(0) {
			n--
			if n%1000 == 0 {
				break
			}
		}
		require.Zero(t, reading.Load())
	})
}

func TestPublishedLogErrors(t *testing.T) {
	f, a := publish(t, 10)
	tiles := must(tlog.OpenTiles(10, a.Root(), f.read))
	l, _ := newLogAndReference(300)
	entriesErr := func(begin uint64) (err error) {
		for _, err = range tiles.Entries(begin) {
		}
		return err
	}
	for want, err := range map[string]error{
		"tlog: entry has 65536 bytes, want at most 65535":                               errOf(a.Append(make([]byte, 65_536))),
		"tlog: size is 11, want at most 10":                                             errOf(tiles.RootAt(11)),
		"tlog: size is 12, want at most 10":                                             errOf(tiles.Inclusion(0, 12)),
		"tlog: size is 13, want at most 10":                                             errOf(tiles.Consistency(1, 13)),
		"tlog: old size is 0, want 1 to 10":                                             errOf(tiles.Consistency(0, 10)),
		"tlog: index is 10, want a value in [0, 10)":                                    errOf(tiles.Leaf(10)),
		"tlog: index is 11, want a value in [0, 10)":                                    errOf(tiles.Entry(11)),
		"tlog: index is 9, want a value in [0, 9)":                                      errOf(tiles.Inclusion(9, 9)),
		"tlog: first entry is 11, want at most 10":                                      entriesErr(11),
		"tlog: tile tile/0/001.p/45 does not exist in a log of 300 entries":             errOf(l.Tile(tlog.Tile{Index: 1, Width: 45})),
		"tlog: tile tile/1/000.p/2 does not exist in a log of 300 entries":              errOf(l.Tile(tlog.Tile{Level: 1, Width: 2})),
		"tlog: tile has level -1 and width 256, want levels 0 to 7 and widths 1 to 256": errOf(l.Tile(tlog.Tile{Level: tlog.EntriesLevel, Width: 256})),
		"tlog: tile has level 0 and width 0, want levels 0 to 7 and widths 1 to 256":    errOf(l.Tile(tlog.Tile{})),
		"tlog: frontier begins with entry 5, but ends before entry 4":                   errOf(tlog.ResumeFrontier(5, 4, nil)),
		"tlog: frontier of the entries [0, 7) has 2 hashes, want 3":                     errOf(tlog.ResumeFrontier(0, 7, make([]merkle.Hash, 2))),
		"tlog: frontier of the entries [0, 18446744073709551615) has 0 hashes, want 64": errOf(tlog.ResumeFrontier(0, 1<<64-1, nil)),
	} {
		assert.EqualError(t, err, want+": "+merkle.ErrRange.Error())
		assert.ErrorIs(t, err, merkle.ErrRange)
	}
	require.EqualValues(t, 10, a.Size(), "an oversized entry should not be appended")
	must(a.Append(make([]byte, tlog.MaxEntrySize)))
	require.NoError(t, a.Flush(f.write))
	require.NoError(t, readAll(11, a.Root(), f.read))
	_, err := tlog.OpenTiles(10, a.Root(), nil)
	require.EqualError(t, err, "tlog: read function must not be nil")
}

// A forged bundle matches its forged tile, so only the hash in the tile above can expose them. The
// second attempt checks that the rejected tile was not cached.
func TestForgedBundleAndTile(t *testing.T) {
	f, a := publish(t, 1000)
	var forger tlog.Appender
	for range tlog.TileWidth {
		must(forger.Append([]byte("forged")))
	}
	forged := memDir{}
	require.NoError(t, forger.Flush(forged.write))
	f["tile/0/000"] = forged["tile/0/000"]
	f["tile/entries/000"] = forged["tile/entries/000"]

	tiles := must(tlog.OpenTiles(a.Size(), a.Root(), f.read))
	for attempt := range 2 {
		require.ErrorIs(t, errOf(tiles.Entry(7)), merkle.ErrProof, "attempt %d", attempt)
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

// A retained entry must not keep its bundle of 256 kB alive.
func TestRetainedEntryMemory(t *testing.T) {
	const bundles, size = 8, 1000
	tiles := tilesOfSize(t, bundles*tlog.TileWidth, size)
	for name, firstOfBundle := range map[string]func(index uint64) []byte{
		"Entry": func(index uint64) []byte { return must(tiles.Entry(index)) },
		"Entries": func(index uint64) []byte {
			for e, err := range tiles.Entries(index) {
				return must(e, err)
			}
			return nil
		},
	} {
		live := testkit.LiveBytes(func() any {
			var kept [][]byte
			for i := range uint64(bundles) {
				kept = append(kept, firstOfBundle(i*tlog.TileWidth))
				require.Len(t, kept[i], size)
			}
			return kept
		})
		assert.Less(t, live, uint64(tlog.TileWidth*size), name)
	}
	runtime.KeepAlive(tiles)
}
