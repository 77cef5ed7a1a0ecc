package hints_test

import (
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"

	"github.com/distkit/distkit/quorum/hints"
	"github.com/stretchr/testify/require"
)

// limitSegments simulates a disk on which a segment can grow to only size bytes. It calls onFailure
// after each partial write.
func limitSegments(size int64, onFailure func(*os.File)) (undo func()) {
	return hints.SetWriteAt(func(f *os.File, p []byte, at int64) (int, error) {
		n, err := f.WriteAt(p[:min(int64(len(p)), max(0, size-at))], at)
		if err != nil || n == len(p) {
			return n, err
		}
		onFailure(f)
		return n, syscall.ENOSPC
	})
}

// However the first write to a segment fails, every owner's hints must be accepted once the disk
// recovers, and must survive a restart.
func TestPutAfterFailureInNewSegment(t *testing.T) {
	ignore := func(*os.File) {}
	failures := map[string]func(t *testing.T, dir string) (undo func()){
		"header": func(*testing.T, string) func() { return limitSegments(3, ignore) },
		"header and removal": func(t *testing.T, dir string) func() {
			var blocked []string
			undo := limitSegments(3, func(f *os.File) {
				require.NoError(t, f.Close())
				require.NoError(t, os.Remove(f.Name()))
				blockFile(t, dir, filepath.Base(f.Name()))
				blocked = append(blocked, f.Name())
			})
			return func() {
				undo()
				for _, path := range blocked { // restore the files that could not be removed
					require.NoError(t, os.RemoveAll(path))
					require.NoError(t, os.WriteFile(path, []byte("\xd1kh"), 0o600))
				}
			}
		},
		"directory sync": func(*testing.T, string) func() {
			return hints.SetSyncDir(func(string) error { return syscall.ENOSPC })
		},
		"whole hint":     func(*testing.T, string) func() { return limitSegments(8, ignore) },
		"part of a hint": func(*testing.T, string) func() { return limitSegments(30, ignore) },
		"hint and truncation": func(t *testing.T, _ string) func() {
			return limitSegments(30, func(f *os.File) { require.NoError(t, f.Close()) })
		},
	}
	for name, fail := range failures {
		for _, restart := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/restart=%t", name, restart), func(t *testing.T) {
				defer hints.SetFsync(func(*os.File) error { return nil })()
				defer hints.SetSyncDir(func(string) error { return nil })()
				dir := t.TempDir()
				l := open(t, dir)
				put(t, l, "a", "before", "v")
				require.NoError(t, l.Close())

				l = open(t, dir) // every owner now needs a new segment
				undo := sync.OnceFunc(fail(t, dir))
				defer undo()
				for _, owner := range []string{"b", "b", "c"} {
					require.ErrorIs(t, l.Put(hints.Hint{Owner: owner, Key: "lost"}), syscall.ENOSPC)
				}
				undo()
				if restart {
					_ = l.Close() // reports any file that the failure closed
					l = open(t, dir)
				}
				for _, owner := range []string{"a", "d", "c", "b"} {
					put(t, l, owner, "after", "v")
				}
				_ = l.Close()

				l = open(t, dir)
				require.Equal(t, "before=v after=v", keys(l, "a"))
				for _, owner := range []string{"b", "c", "d"} {
					require.Equal(t, "after=v", keys(l, owner), "owner %s", owner)
				}
				require.Zero(t, l.Stats().Damaged)
			})
		}
	}
}
