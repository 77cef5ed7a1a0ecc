package hints_test

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/quorum/hints"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestTruncationAtEveryOffset truncates the segment and its .done file at every byte offset. After
// reopening, every hint with a complete record must appear exactly once and in order, and the store
// must accept new hints.
func TestTruncationAtEveryOffset(t *testing.T) {
	dir := t.TempDir()
	l := open(t, dir)
	var ends []int64 // end offset of each record in the segment
	for i := range 8 {
		put(t, l, "owner", fmt.Sprint(i), strings.Repeat("x", i*3))
		ends = append(ends, l.Stats().Bytes)
	}
	list := pending(l, "owner")
	require.NoError(t, l.Done("owner", list[0].ID))
	require.NoError(t, l.Done("owner", list[3].ID))
	require.NoError(t, l.Close())
	names := files(t, dir)
	require.Equal(t, []string{"0000000000000001.done", "0000000000000001.hints"}, names)
	done, err := os.ReadFile(filepath.Join(dir, names[0]))
	require.NoError(t, err)
	segment, err := os.ReadFile(filepath.Join(dir, names[1]))
	require.NoError(t, err)

	reopen := func(segment, done []byte) *hints.Log {
		for _, name := range files(t, dir) {
			require.NoError(t, os.Remove(filepath.Join(dir, name)))
		}
		require.NoError(t, os.WriteFile(filepath.Join(dir, names[1]), segment, 0o600))
		require.NoError(t, os.WriteFile(filepath.Join(dir, names[0]), done, 0o600))
		return open(t, dir, hints.WithSync(-1))
	}
	for cut := range len(segment) + 1 {
		l := reopen(segment[:cut], done)
		var want []string
		for i, end := range ends {
			if int64(cut) >= end && i != 0 && i != 3 {
				want = append(want, fmt.Sprintf("%d=%s", i, strings.Repeat("x", i*3)))
			}
		}
		require.Equal(t, strings.Join(want, " "), keys(l, "owner"), "cut at %d", cut)
		require.Zero(t, l.Stats().Damaged)
		put(t, l, "owner", "new", "")
		require.Equal(t, strings.Join(append(want, "new="), " "), keys(l, "owner"))
		checkStore(t, l)
		require.NoError(t, l.Close())
	}
	for cut := range len(done) + 1 {
		l := reopen(segment, done[:cut])
		n := 8
		if cut >= 8+20 {
			n--
		}
		if cut >= 8+40 {
			n--
		}
		list := pending(l, "owner")
		require.Len(t, list, n, "a hint whose done record is lost must become pending again")
		require.NoError(t, l.Done("owner", list[0].ID))
		require.NoError(t, l.Close())
	}
}

// TestSegmentBitFlips flips one bit at each byte offset of a three-hint segment, both before Open
// and while the log is open.
func TestSegmentBitFlips(t *testing.T) {
	dir := t.TempDir()
	l := open(t, dir)
	for _, key := range []string{"a", "b", "c"} {
		put(t, l, "owner", key, "value")
	}
	put(t, l, "other", "d", "value")
	require.NoError(t, l.Close())
	path := filepath.Join(dir, files(t, dir)[0])
	original, err := os.ReadFile(path)
	require.NoError(t, err)
	record := (len(original) - 8) / 3
	for at := range original {
		bad := append([]byte(nil), original...)
		bad[at] ^= 0x40
		require.NoError(t, os.WriteFile(path, bad, 0o600))
		l := open(t, dir, hints.WithSync(-1))
		intact := 2
		if at == 4 {
			intact = 0
		} else if at < 8 {
			intact = 3
		} else if (at-8)%record < 4 {
			intact = 3 // a corrupt length is recovered from the record's fields
		}
		require.Len(t, pending(l, "owner"), intact, "byte %d", at)
		require.Len(t, pending(l, "other"), 1)
		switch {
		case at == 4: // the format version byte
			require.EqualValues(t, 1, l.Stats().Newer)
			require.ErrorIs(t, l.Close(), hints.ErrNewerVersion)
		case intact == 3 && at >= 8, at >= 8+2*record: // a corrupt last record looks like a torn write
			require.Zero(t, l.Stats().Damaged, "byte %d", at)
			require.NoError(t, l.Close())
		default:
			require.EqualValues(t, 1, l.Stats().Damaged, "byte %d", at)
			require.ErrorIs(t, l.Close(), hints.ErrCorrupt)
		}

		require.NoError(t, os.WriteFile(path, original, 0o600))
		l = open(t, dir, hints.WithSync(-1))
		require.NoError(t, os.WriteFile(path, bad, 0o600))
		if at >= 8 {
			require.Len(t, pending(l, "owner"), intact, "byte %d", at)
			require.Equal(t, intact+1, l.Stats().Hints)
			require.EqualValues(t, 3-intact, l.Stats().Damaged)
			err := l.Close()
			if intact < 3 {
				require.ErrorIs(t, err, hints.ErrCorrupt)
			}
		}
		require.NoError(t, os.WriteFile(path, original, 0o600))
	}
	l = open(t, dir)
	require.NoError(t, os.Remove(path)) // a missing segment counts as corruption
	require.Empty(t, pending(l, "owner"))
	require.Len(t, pending(l, "other"), 1)
	require.ErrorIs(t, l.Close(), hints.ErrCorrupt)
}

func TestForeignFiles(t *testing.T) {
	dir := t.TempDir()
	future := append([]byte{0xD1, 0x6B, 'h', 's', 1, 0, 0, 0}, "whatever version 1 is"...)
	for name, data := range map[string][]byte{
		"README": nil, "0000000000000009.hints": future, "000000000000000A.hints": nil, "x.done": nil,
		"0000000000000003.done": nil, "0000000000000007.next": nil, "0000000000000004.next": nil,
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), data, 0o600))
	}
	require.NoError(t, os.Mkdir(filepath.Join(dir, "000000000000ffff.hints"), 0o700))
	l := open(t, dir)
	require.EqualValues(t, 1, l.Stats().Newer)
	put(t, l, "a", "k", "v")
	require.EqualValues(t, int64(9+1<<32), pending(l, "a")[0].ID, "new IDs must be above any ID in the newer-format segment")
	err := l.Close()
	require.EqualError(t, err, "hints: written by a newer release: 1 files were skipped and left intact")
	require.ErrorIs(t, err, hints.ErrNewerVersion)
	require.NotErrorIs(t, err, hints.ErrCorrupt)
	require.Equal(t, []string{
		"0000000000000007.next", "0000000000000009.hints", "000000000000000A.hints",
		"000000000000ffff.hints", "0000000100000009.hints", "README", "x.done",
	}, files(t, dir))
}

// Open must not allocate a buffer for a record length that extends past the end of the file.
func TestHugeLength(t *testing.T) {
	dir := t.TempDir()
	data := append([]byte{0xD1, 0x6B, 'h', 's', 0, 0, 0, 0}, make([]byte, 100)...)
	binary.LittleEndian.PutUint32(data[8:], 0xFFFF_FFFF)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "0000000000000001.hints"), data, 0o600))
	l := open(t, dir)
	require.Empty(t, l.Owners())
	require.NoError(t, l.Close())
}

func TestSyncPolicies(t *testing.T) {
	for _, every := range []time.Duration{0, time.Second, -1} {
		synctest.Test(t, func(t *testing.T) {
			dir := t.TempDir()
			l := open(t, dir, hints.WithSync(every))
			for range 3 {
				put(t, l, "a", "k", "v")
				time.Sleep(2 * time.Second)
				synctest.Wait()
			}
			put(t, l, "a", "k", "v")
			require.NoError(t, l.Close())
			require.NoError(t, l.Close())
			l = open(t, dir)
			require.Len(t, pending(l, "a"), 4)
			checkStore(t, l)
			require.NoError(t, l.Close())
		})
	}
}

func TestLogConcurrentUse(t *testing.T) {
	l := open(t, t.TempDir(), hints.WithMaxBytes(1<<20, 1<<14))
	var wg sync.WaitGroup
	for w := range 4 {
		wg.Go(func() {
			owner := fmt.Sprint("node-", w%2)
			for i := range 60 {
				if err := l.Put(hints.Hint{Owner: owner, Key: fmt.Sprint(w, i), Value: make([]byte, 100)}); err != nil {
					t.Error(err)
				}
				if i%5 == 0 {
					for h := range l.Pending(owner) {
						if err := l.Done(owner, h.ID); err != nil {
							t.Error(err)
						}
					}
				}
				l.Stats()
				l.Owners()
			}
		})
	}
	wg.Wait()
	checkStore(t, l)
	s := l.Stats()
	require.EqualValues(t, 240, s.Stored)
	require.EqualValues(t, 240, int(s.Delivered)+s.Hints)
	require.NoError(t, l.Close())
}

// trackSyncs returns a function that counts the segment bytes that a machine crash would lose. Each
// fsync calls during, and covers only the bytes that were written before it started.
func trackSyncs(t *testing.T, dir string, during func()) (unsynced func() int64) {
	var mu sync.Mutex
	synced := map[string]int64{}
	t.Cleanup(hints.SetFsync(func(f *os.File) error {
		info, err := f.Stat()
		if err != nil {
			return err
		}
		during()
		mu.Lock()
		defer mu.Unlock()
		synced[f.Name()] = info.Size()
		return nil
	}))
	return func() (n int64) {
		mu.Lock()
		defer mu.Unlock()
		paths, err := filepath.Glob(filepath.Join(dir, "*.hints"))
		require.NoError(t, err)
		require.NotEmpty(t, paths)
		for _, path := range paths {
			info, err := os.Stat(path)
			require.NoError(t, err)
			n += info.Size() - synced[path]
		}
		return n
	}
}

func TestBackgroundSyncCoversAllHints(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		unsynced := trackSyncs(t, dir, func() {})
		l := open(t, dir, hints.WithSync(time.Second), hints.WithMaxBytes(8000, 8000))
		for range 2 {
			for range 3 { // enough to start a new segment
				put(t, l, "a", "k", strings.Repeat("v", 600))
			}
			time.Sleep(time.Second)
			synctest.Wait()
			require.Zero(t, unsynced(), "after the interval")
		}
		put(t, l, "a", "k", "v")
		require.NoError(t, l.Close())
		require.Zero(t, unsynced(), "after Close")
	})
}

// An fsync that was already running may not cover a new hint.
func TestPutDuringSyncWaitsForNextSync(t *testing.T) {
	dir := t.TempDir()
	var l *hints.Log
	var second sync.WaitGroup
	unsynced := trackSyncs(t, dir, sync.OnceFunc(func() {
		second.Go(func() { assert.NoError(t, l.Put(hints.Hint{Owner: "a", Key: "2"})) })
		require.Eventually(t, func() bool { return l.Stats().Stored == 2 }, time.Minute, time.Millisecond)
	}))
	l = open(t, dir)
	put(t, l, "a", "1", "")
	second.Wait()
	require.Zero(t, unsynced())
}

// If a crash lost both the segment and the .next file, the log would reuse IDs.
func TestNextIDIsDurableBeforeDeletion(t *testing.T) {
	dir := t.TempDir()
	l := open(t, dir)
	put(t, l, "a", "k", "v")
	var durable []string
	defer hints.SetSyncDir(func(string) error {
		durable = files(t, dir)
		return nil
	})()
	require.NoError(t, l.Done("a", 1))
	require.Equal(t, []string{"0000000000000001.hints", "0000000000000002.next"}, durable)
}
