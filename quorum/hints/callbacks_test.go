package hints_test

import (
	"context"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/distkit/distkit/quorum/hints"
	"github.com/stretchr/testify/require"
)

// A panic or runtime.Goexit in the send function fails only the hint being sent. The remaining
// hints must still be delivered.
func TestReplaySendPanicOrGoexit(t *testing.T) {
	m := memoryWithHints(t, 4)
	var remaining int
	err := hints.Replay(t.Context(), m, "a", func(_ context.Context, h hints.Hint) error {
		switch h.ID {
		case 2:
			panic("oops")
		case 3:
			runtime.Goexit()
		}
		return nil
	})
	require.Error(t, err)
	for range m.Pending("a") {
		remaining++
	}
	require.Equal(t, 2, remaining, "failed hints must remain pending")
}

// A hint that makes the dead-letter function panic must stay pending without blocking the others,
// and Replay must report the panic even if a send also failed.
func TestDeadLetterPanic(t *testing.T) {
	m := hints.NewMemory(1 << 20)
	require.NoError(t, m.PutAt(noon.Add(-24*time.Hour), hints.Hint{Owner: "a", Key: "expired"}))
	put(t, m, "a", "delivered", "v")
	put(t, m, "a", "failed", "v")
	send := func(_ context.Context, h hints.Hint) error {
		if h.Key == "failed" {
			return os.ErrInvalid
		}
		return nil
	}
	dead := hints.WithDeadLetters(2, func(hints.Hint, error) error { panic("oops") })
	for range 2 {
		err := hints.ReplayAt(t.Context(), noon, m, "a", send, dead)
		require.ErrorIs(t, err, os.ErrInvalid)
		require.ErrorContains(t, err, "dead-letter function panicked: oops")
		require.Equal(t, "expired= failed=v", keys(m, "a"))
	}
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

// If a segment cannot be read, Replay must return the I/O error and leave the hints pending.
func TestReplayReadError(t *testing.T) {
	dir := t.TempDir()
	l := open(t, dir)
	put(t, l, "owner", "k", "v")
	require.NoError(t, l.Close()) // Windows cannot rename a segment that is open for appending
	l = open(t, dir)
	path := filepath.Join(dir, files(t, dir)[0])
	require.NoError(t, os.Rename(path, path+".away"))
	require.NoError(t, os.Mkdir(path, 0o700)) // reading a directory fails
	send := func(context.Context, hints.Hint) error { return nil }
	require.ErrorContains(t, hints.Replay(t.Context(), l, "owner", send), path)
	require.Equal(t, 1, l.Stats().Hints)
	require.NoError(t, os.Remove(path))
	require.NoError(t, os.Rename(path+".away", path))
	require.NoError(t, hints.Replay(t.Context(), l, "owner", send))
	require.Zero(t, l.Stats().Hints)
	require.Error(t, l.Close(), "Close must report the earlier read error")
}
