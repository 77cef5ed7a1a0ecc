package hints_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit/logtest"
	"github.com/distkit/distkit/quorum/hints"
	"github.com/stretchr/testify/require"
)

// private is the key and the value in these tests, which the log may not hold.
const private = "private"

func deliver(context.Context, hints.Hint) error { return nil }

func TestLoggedExpiry(t *testing.T) {
	const (
		owner = "a\nforged"
		want  = `hints: owner a\nforged: the node has missed writes and needs repair (2 times): hints expired` + "\n"
	)
	value := strings.Repeat(private, 1000)
	replay := func(opts ...hints.ReplayOption) func(hints.Store) error {
		return func(s hints.Store) error { return hints.Replay(t.Context(), s, owner, deliver, opts...) }
	}
	evict := func(s hints.Store) error {
		return s.PutAt(time.Now(), hints.Hint{Owner: "b", Key: private, Value: []byte(value)})
	}
	limit := hints.WithMaxBytes(20_000, 20_000)
	for name, c := range map[string]struct {
		store  hints.Store
		expire func(hints.Store) error
		want   string
	}{
		"replay of a Memory":  {hints.NewMemory(20_000), replay(), want},
		"replay of a Log":     {open(t, t.TempDir()), replay(), want},
		"full Memory":         {hints.NewMemory(20_000), evict, want},
		"full Log":            {open(t, t.TempDir(), limit), evict, want},
		"dead-letter handler": {hints.NewMemory(20_000), replay(hints.WithDeadLetters(1, func(hints.Hint, error) error { return nil })), ""},
		"replay with handler": {open(t, t.TempDir(), hints.WithExpired(func(string, int) {})), replay(), ""},
		"wrapped Store":       {struct{ hints.Store }{open(t, t.TempDir(), hints.WithExpired(func(string, int) {}))}, replay(), want},
		"eviction handler":    {open(t, t.TempDir(), limit, hints.WithExpired(func(string, int) {})), evict, ""},
	} {
		t.Run(name, func(t *testing.T) {
			logged := logtest.Capture(t)
			put(t, c.store, owner, private, value)
			put(t, c.store, owner, private, value)
			require.NoError(t, c.expire(c.store))
			require.Empty(t, pending(c.store, owner))
			require.Equal(t, c.want, logged.Brief())
		})
	}
}

func TestLoggedCorruption(t *testing.T) {
	logged := logtest.Capture(t)
	dir := t.TempDir()
	l := open(t, dir)
	put(t, l, "a", private, private)
	put(t, l, "a", "intact", "v")
	path := filepath.Join(dir, files(t, dir)[0])
	data, err := os.ReadFile(path)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(path, []byte(strings.Replace(string(data), private, "PRIVATE", 1)), 0o600))

	require.Equal(t, "intact=v", keys(l, "a"))
	const whileOpen = `hints: owner a: hints were lost: a record is corrupt or missing` + "\n"
	require.Equal(t, whileOpen, logged.Brief())
	require.ErrorIs(t, l.Close(), hints.ErrCorrupt)
	open(t, dir)
	require.Equal(t, whileOpen+fmt.Sprintf("hints: log %s: hints were lost: corrupt records or files\n", dir), logged.Brief())
}

func TestLoggedDiskErrors(t *testing.T) {
	failure := &fs.PathError{Op: "io", Path: private, Err: errors.Join(errors.New(private), context.DeadlineExceeded)}
	failSync := func() (undo func()) { return hints.SetFsync(func(*os.File) error { return failure }) }
	for name, c := range map[string]struct {
		breakDisk func() (undo func())
		use       func(*hints.Log)
		want      string
	}{
		"background sync": {failSync, func(*hints.Log) { time.Sleep(2 * time.Second) }, "a crash could lose hints"},
		"sync of a full segment": {failSync, func(l *hints.Log) {
			for len(pending(l, "a")) < 5 {
				put(t, l, "a", private, strings.Repeat(private, 20_000))
			}
		}, "a crash could lose hints"},
		"read": {
			func() func() {
				return hints.SetReadAt(func(*os.File, []byte, int64) (int, error) { return 0, failure })
			},
			func(l *hints.Log) { pending(l, "a") }, "cannot read a hint",
		},
		"delete": {
			func() func() { return hints.SetSyncDir(func(string) error { return failure }) },
			func(l *hints.Log) { // evicts the first hint
				require.ErrorIs(t, l.PutAt(noon.Add(24*time.Hour), hints.Hint{Owner: "a", Value: make([]byte, 1<<20)}), hints.ErrFull)
			}, "cannot delete a hint file",
		},
		"sync in Close": {failSync, func(*hints.Log) {}, ""}, // its caller gets the error
	} {
		t.Run(name, func(t *testing.T) {
			logged := logtest.Capture(t)
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				l := open(t, dir, hints.WithSync(time.Second), hints.WithMaxBytes(1<<20, 1<<20), hints.WithExpired(func(string, int) {}))
				put(t, l, "a", private, private)
				defer c.breakDisk()()
				l.Stats() // takes the lock, which orders the change before the background sync
				c.use(l)
				require.ErrorIs(t, l.Close(), failure)
			})
			if c.want != "" {
				c.want = fmt.Sprintf("hints: log %s: %s: text withheld: context deadline exceeded\n", dir, c.want)
			}
			require.Equal(t, c.want, logged.Brief())
		})
	}
}

func TestNothingLoggedAcrossRestart(t *testing.T) {
	logged := logtest.Capture(t)
	dir := t.TempDir()
	l := open(t, dir, hints.WithSync(time.Millisecond))
	require.NoError(t, l.Put(hints.Hint{Owner: "a", Key: private}))
	require.ErrorIs(t, hints.Replay(t.Context(), l, "a", func(context.Context, hints.Hint) error { return fs.ErrClosed }), fs.ErrClosed)
	require.NoError(t, l.Close())
	l = open(t, dir)
	require.NoError(t, hints.Replay(t.Context(), l, "a", deliver))
	require.EqualValues(t, 1, l.Stats().Delivered)
	require.NoError(t, l.Close())
	require.Empty(t, logged.Brief())
}
