package hints_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/quorum/hints"
	"github.com/stretchr/testify/require"
)

// A replay to a down owner tries three hints, and must not read the ones that earlier replays tried.
func TestReplayReadsWhileOwnerIsDown(t *testing.T) {
	l := open(t, t.TempDir(), hints.WithSync(-1))
	for range 50 {
		put(t, l, "b", "key", strings.Repeat("v", 100_000))
	}
	var read int
	defer hints.SetReadAt(func(f *os.File, p []byte, at int64) (int, error) {
		read += len(p)
		return f.ReadAt(p, at)
	})()

	down := errors.New("connection refused")
	for replay := range 40 {
		read = 0
		require.ErrorIs(t, hints.ReplayAt(t.Context(), noon, l, "b", func(context.Context, hints.Hint) error { return down }), down)
		require.Less(t, read, 1_000_000, "replay %d", replay)
	}
	require.NoError(t, l.Close())
}

// A replay reads every hint of a type that embeds a Log, so that type shows which hints the Log
// itself must send and expire.
func TestSkippedReadsKeepReplayOrder(t *testing.T) {
	history := func(seed uint64, s hints.Store) (events []string) {
		rnd := rand.New(rand.NewPCG(seed, 1))
		send := func(_ context.Context, h hints.Hint) error {
			events = append(events, fmt.Sprint("send ", h.ID))
			if rnd.IntN(8) == 0 {
				return hints.Refused(errors.New("bad hint"))
			}
			return errors.New("connection refused")
		}
		dead := hints.WithDeadLetters(3, func(h hints.Hint, err error) error {
			events = append(events, fmt.Sprint("drop ", h.ID, err))
			return nil
		})
		for i := range 60 {
			now := noon.Add(time.Duration(i) * time.Minute)
			for range 1 + rnd.IntN(4) {
				require.NoError(t, s.PutAt(now, hints.Hint{Owner: "b"}))
			}
			require.Error(t, hints.ReplayAt(t.Context(), now, s, "b", send, dead, hints.WithWindow(15*time.Minute)))
		}
		return events
	}
	for seed := range testkit.Seeds(t, uint64(5)) {
		l := open(t, t.TempDir(), hints.WithSync(-1))
		reference := struct{ *hints.Log }{open(t, t.TempDir(), hints.WithSync(-1))}
		require.Equal(t, history(seed, reference), history(seed, l))
		require.NoError(t, errors.Join(l.Close(), reference.Close()))
	}
}

// While an owner is down, each replay tries only a few of its hints.
func TestReplayToDownOwner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := memoryWithHints(t, 1000)
		r := newRejectingOwner()
		r.down = true
		for range 5 {
			require.Error(t, hints.Replay(t.Context(), m, "a", r.send))
		}
		require.Len(t, r.tried, 15)
		r.down = false
		require.NoError(t, hints.Replay(t.Context(), m, "a", r.send))
		require.Len(t, r.got, 1000)
	})
}
