package lsm

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/distkit/distkit"
	"github.com/distkit/distkit/examples/internal/storage"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func mustOpen(t *testing.T, dir string, fsync storage.Fsync, limit int) *store {
	t.Helper()
	s, err := openStore(dir, fsync, limit)
	require.NoError(t, err)
	return s
}

func readAll(t *testing.T, s *store) map[string][]byte {
	t.Helper()
	content := map[string][]byte{}
	require.NoError(t, s.Each(func(key string, value []byte) error {
		content[key] = value
		return nil
	}))
	return content
}

func put(t *testing.T, s *store, key string, value []byte) {
	t.Helper()
	durable, err := s.Put(key, value)
	if assert.NoError(t, err) {
		assert.NoError(t, durable())
	}
}

// The store must match a map across flushes, compactions, graceful closes and crashes.
func TestStoreAgainstMap(t *testing.T) {
	for _, fsync := range []storage.Fsync{storage.FsyncAlways, storage.FsyncGroup, storage.FsyncOff} {
		t.Run(string(fsync), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(1, 2))
			dir := t.TempDir()
			model := map[string][]byte{}
			var hits, skipped uint64
			count := func(e storage.Stats) {
				hits += e.CacheHits
				skipped += e.Skipped
			}
			s := mustOpen(t, dir, fsync, 4<<10)
			for i := range testkit.Cases(t, testkit.Size(t, 600, 1500)) {
				key := fmt.Sprintf("key-%03d", rng.IntN(400))
				switch rng.IntN(100) {
				default:
					got, ok, err := s.Get(key)
					require.NoError(t, err)
					want, exists := model[key]
					require.Equal(t, exists, ok, "step %d, %s", i, key)
					require.Equal(t, string(want), string(got))
				case 0:
					count(s.Stats())
					require.NoError(t, s.Close(rng.IntN(2) == 0))
					_, _, err := s.Get(key)
					require.ErrorIs(t, err, os.ErrClosed)
					_, err = s.Put(key, nil)
					require.ErrorIs(t, err, os.ErrClosed)
					s = mustOpen(t, dir, fsync, 4<<10)
				case 31, 32, 33, 34, 35:
					_, err := s.Delete(key)
					require.NoError(t, err)
					delete(model, key)
				case 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26, 27, 28, 29, 30:
					value := bytes.Repeat([]byte{byte(i)}, rng.IntN(200))
					put(t, s, key, value)
					model[key] = value
				}
			}
			all := readAll(t, s)
			require.Len(t, all, len(model))
			for key, want := range model {
				require.Equal(t, string(want), string(all[key]), key)
			}
			count(s.Stats())
			assert.NotZero(t, s.Stats().Segments)
			assert.LessOrEqual(t, s.Stats().Segments, 2*maxSegments)
			assert.NotZero(t, hits, "block cache hits")
			assert.NotZero(t, skipped, "reads avoided by Bloom filters")
			require.NoError(t, s.Close(storage.Graceful))
		})
	}
}

// A log truncated at any offset recovers every complete record, and accepts new writes.
func TestReplayTruncatedLog(t *testing.T) {
	dir := t.TempDir()
	s := mustOpen(t, dir, storage.FsyncOff, memLimit)
	var ends []int
	for i := range testkit.Size(t, 4, 12) {
		put(t, s, fmt.Sprint("key", i), bytes.Repeat([]byte{byte(i)}, i))
		ends = append(ends, int(s.log.written))
	}
	path := s.log.f.Name()
	require.NoError(t, s.Close(storage.AsInCrash))
	whole, err := os.ReadFile(path)
	require.NoError(t, err)

	for cut := range len(whole) + 1 {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, filepath.Base(path)), whole[:cut], 0o600))
		s := mustOpen(t, dir, storage.FsyncOff, memLimit)
		put(t, s, "after", []byte("the cut"))
		require.NoError(t, s.Close(storage.AsInCrash))
		s = mustOpen(t, dir, storage.FsyncOff, memLimit)
		for i, end := range ends {
			got, ok, err := s.Get(fmt.Sprint("key", i))
			require.NoError(t, err)
			require.Equal(t, end <= cut, ok, "record %d ends at %d, cut at %d", i, end, cut)
			if ok {
				require.Equal(t, string(bytes.Repeat([]byte{byte(i)}, i)), string(got), "record %d, cut at %d", i, cut)
			}
		}
		_, ok, err := s.Get("after")
		require.NoError(t, err)
		require.True(t, ok, "cut at %d", cut)
		require.NoError(t, s.Close(storage.Graceful))
	}
}

// Corruption in a segment never yields a wrong value. It causes an error with the file's name,
// either on open or when the corrupt block is read.
func TestCorruptSegment(t *testing.T) {
	path := filepath.Join(t.TempDir(), "00000001.seg")
	model := table{}
	for i := range 300 {
		model[fmt.Sprintf("key-%03d", i)] = bytes.Repeat([]byte{byte(i)}, 40)
	}
	require.NoError(t, writeSegment(path, model.run()))
	whole, err := os.ReadFile(path)
	require.NoError(t, err)
	for at := 0; at < len(whole); at += 97 {
		bad := bytes.Clone(whole)
		bad[at] ^= 0x40
		require.NoError(t, os.WriteFile(path, bad, 0o600))
		seg, err := openSegment(path)
		if err != nil {
			require.ErrorContains(t, err, path)
			continue
		}
		var readErr error
		for e, err := range seg.run() {
			readErr = err
			require.Equal(t, string(model[e.key]), string(e.value))
		}
		require.ErrorContains(t, readErr, path, "byte %d", at)
		require.NoError(t, seg.f.Close())
	}
	for cut := 0; cut < len(whole); cut += 97 {
		require.NoError(t, os.WriteFile(path, whole[:cut], 0o600))
		_, err := openSegment(path)
		require.Error(t, err, "cut at %d", cut)
	}
}

func TestStoreConcurrentUse(t *testing.T) {
	s := mustOpen(t, t.TempDir(), storage.FsyncGroup, 2<<10)
	var wg sync.WaitGroup
	for g := range 4 {
		wg.Go(func() {
			for i := range 200 {
				key, value := fmt.Sprintf("%d-%d", g, i%50), fmt.Append(nil, i)
				put(t, s, key, value)
				got, ok, err := s.Get(key)
				assert.NoError(t, err)
				assert.True(t, ok)
				assert.Equal(t, string(value), string(got), "a write must be visible immediately")
			}
		})
	}
	wg.Wait()
	require.NoError(t, s.Close(storage.Graceful))
	require.NoError(t, s.Close(storage.Graceful), "second Close")
}

// Once a write is durable, so are all earlier ones, even those in a previous log. The node relies
// on this when it waits for only the last write of a batch.
func TestDurableCoversEarlierWrites(t *testing.T) {
	s := mustOpen(t, t.TempDir(), storage.FsyncGroup, 100)
	_, err := s.Put("first", make([]byte, 200))
	require.NoError(t, err)
	first := s.log
	put(t, s, "second", nil)
	require.NotSame(t, first, s.log)
	_, ok, _, err := s.segments[0].get("first", distkit.HashString("first"), s.blocks)
	require.NoError(t, err)
	assert.True(t, ok)
	require.NoError(t, s.Close(storage.Graceful))
}

// The second release created testdata/release-2 by writing 10 keys in each of 8 rounds and then
// deleting key-3. It was killed while it had two logs.
func TestOpenRelease2Directory(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS("testdata/release-2")))
	want := map[string][]byte{}
	for i := range 10 {
		want[fmt.Sprint("key-", i)] = fmt.Append(nil, "round 7 of ", i)
	}
	delete(want, "key-3")
	for round := range 8 { // enough to trigger a compaction
		s := mustOpen(t, dir, storage.FsyncGroup, 10)
		require.Equal(t, want, readAll(t, s))
		want["key-0"] = fmt.Append(nil, "later round ", round)
		put(t, s, "key-0", want["key-0"])
		require.NoError(t, s.Close(storage.AsInCrash))
	}
}
