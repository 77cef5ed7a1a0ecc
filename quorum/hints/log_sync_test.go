package hints_test

import (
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

func TestSyncPolicies(t *testing.T) {
	for _, every := range []time.Duration{0, time.Second, -1} {
		synctest.Test(t, func(t *testing.T) {
			dir := t.TempDir()
			l := open(t, dir, hints.WithSync(every))
			for range 3 {
				put(t, l, "a", "k", "v")
				synctest.Sleep(2 * time.Second)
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
			synctest.Sleep(time.Second)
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
