package hints_test

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"testing"

	"github.com/distkit/distkit/quorum/hints"
	"github.com/stretchr/testify/require"
)

func TestLogBounds(t *testing.T) {
	l := open(t, t.TempDir(), hints.WithMaxBytes(2000, 1000), hints.WithKnownOwner(func(owner string) bool { return owner != "stranger" }))
	require.ErrorContains(t, l.Put(hints.Hint{Owner: "stranger"}), `owner "stranger" was rejected by WithKnownOwner`)
	fill := func(owner string) (n int) {
		for l.PutAt(noon, hints.Hint{Owner: owner, Value: make([]byte, 50)}) == nil {
			n++
		}
		return n
	}
	a := fill("a")
	require.Greater(t, a, 8)
	require.Equal(t, a, fill("b"))
	require.Less(t, fill("c"), a)
	stats := l.Stats()
	require.LessOrEqual(t, stats.Bytes, int64(2000))
	require.EqualValues(t, 4, stats.Refused)
	for _, h := range pending(l, "a") {
		require.NoError(t, l.Done("a", h.ID))
	}
	require.Equal(t, a, fill("a"), "delivering hints must free their space")
	checkStore(t, l)
}

// The WithKnownOwner callback may call methods on the log, and may block without stalling other
// calls.
func TestKnownOwnerCallbackReentrancy(t *testing.T) {
	var l *hints.Log
	hang := make(chan struct{})
	l = open(t, t.TempDir(), hints.WithKnownOwner(func(owner string) bool {
		if owner == "hangs" {
			<-hang
		}
		return l.Stats().Hints < 100
	}))
	done := make(chan error)
	go func() { done <- l.Put(hints.Hint{Owner: "hangs", Key: "k"}) }()
	put(t, l, "owner", "k", "v")
	require.Len(t, pending(l, "owner"), 1)
	close(hang)
	require.NoError(t, <-done)
	require.NoError(t, l.Close())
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

func TestOpenLockedDirectory(t *testing.T) {
	if !slices.Contains([]string{"linux", "darwin", "windows"}, runtime.GOOS) {
		t.Skip("this system may have no locks")
	}
	dir := t.TempDir()
	first := open(t, dir)
	put(t, first, "a", "before", "v")
	for range 2 { // a failed attempt must not release the lock
		_, err := hints.Open(dir)
		require.ErrorIs(t, err, hints.ErrLocked)
		require.ErrorContains(t, err, dir)
		_ = os.Remove(filepath.Join(dir, "lock")) // nor must deleting the file
	}
	put(t, first, "a", "after", "v")
	require.NoError(t, first.Close())
	require.Equal(t, "before=v after=v", keys(open(t, dir), "a"))
}

// Another process holds the lock until it is killed, and its hints are then delivered.
func TestLockAcrossProcesses(t *testing.T) {
	if dir := os.Getenv("HINTS_LOCK_DIR"); dir != "" {
		put(t, open(t, dir), "a", "k", "v")
		fmt.Println("locked")
		_, _ = io.Copy(io.Discard, os.Stdin)
		return
	}
	if !slices.Contains([]string{"linux", "darwin", "windows"}, runtime.GOOS) {
		t.Skip("this system may have no locks")
	}
	dir := t.TempDir()
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestLockAcrossProcesses$")
	child.Env = append(os.Environ(), "HINTS_LOCK_DIR="+dir)
	_, err := child.StdinPipe()
	require.NoError(t, err)
	out, err := child.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, child.Start())
	_, err = fmt.Fscanf(out, "locked\n")
	require.NoError(t, err)

	_, err = hints.Open(dir)
	require.ErrorIs(t, err, hints.ErrLocked)
	require.NoError(t, child.Process.Kill())
	require.Error(t, child.Wait())
	require.Equal(t, "k=v", keys(open(t, dir), "a"))
}

func TestFileModes(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows has no file modes")
	}
	dir := filepath.Join(t.TempDir(), "hints")
	requireMode := func(name string, want fs.FileMode) {
		t.Helper()
		info, err := os.Stat(filepath.Join(dir, name))
		require.NoError(t, err)
		require.Equal(t, want, info.Mode().Perm(), name)
	}
	l := open(t, dir)
	for _, owner := range []string{"a", "a", "b"} {
		put(t, l, owner, "k", "v")
	}
	require.NoError(t, l.Done("a", 1))
	require.NoError(t, l.Done("b", 3))
	require.NoError(t, l.Close())
	requireMode(".", 0o700)
	names := files(t, dir)
	require.Len(t, names, 3, "want a segment, its .done file and a .next file")
	for _, name := range names {
		requireMode(name, 0o600)
		require.NoError(t, os.Chmod(filepath.Join(dir, name), 0o644))
	}

	// Open restricts the log's existing files, and leaves others alone.
	require.NoError(t, os.WriteFile(filepath.Join(dir, "README"), nil, 0o600))
	require.NoError(t, os.Chmod(filepath.Join(dir, "README"), 0o644))
	open(t, dir)
	for _, name := range names {
		requireMode(name, 0o600)
	}
	requireMode("README", 0o644)
}
