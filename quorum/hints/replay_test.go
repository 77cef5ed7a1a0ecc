package hints_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/quorum/hints"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func memoryWithHints(t *testing.T, n int) *hints.Memory {
	t.Helper()
	m := hints.NewMemory(1 << 20)
	for i := range n {
		require.NoError(t, m.Put(hints.Hint{Owner: "a", Key: fmt.Sprint(i)}))
	}
	return m
}

// receiver simulates an owner and records the peak number of concurrent sends.
type receiver struct {
	mu             sync.Mutex
	inFlight, peak int
	got            []string
	delay          time.Duration
	fail           func(key string, inFlight int) error
}

func (r *receiver) send(ctx context.Context, h hints.Hint) error {
	r.mu.Lock()
	r.inFlight++
	r.peak = max(r.peak, r.inFlight)
	inFlight := r.inFlight
	r.mu.Unlock()
	time.Sleep(r.delay)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.inFlight--
	if r.fail != nil {
		if err := r.fail(h.Key, inFlight); err != nil {
			return err
		}
	}
	r.got = append(r.got, h.Key)
	return ctx.Err()
}

func TestReplayDeliversAllHints(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := memoryWithHints(t, 3)
		var r receiver
		require.NoError(t, hints.Replay(t.Context(), m, "a", r.send))
		require.Equal(t, []string{"0", "1", "2"}, slices.Sorted(slices.Values(r.got)))
		require.Equal(t, hints.Stats{Stored: 3, Delivered: 3}, m.Stats())
		require.NoError(t, hints.Replay(t.Context(), m, "a", r.send), "replay with no pending hints")
	})
}

func TestReplayReturnsSendError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		boom := errors.New("boom")
		m := memoryWithHints(t, 9)
		r := receiver{delay: time.Millisecond, fail: func(key string, _ int) error {
			if key == "4" {
				return boom
			}
			return nil
		}}
		require.ErrorIs(t, hints.Replay(t.Context(), m, "a", r.send), boom)
		require.Len(t, r.got, 8, "the other hints must be delivered")
		left := pending(m, "a")
		require.Equal(t, 9-len(r.got), len(left))
		require.Equal(t, "4", left[0].Key)
		r.fail = nil
		require.NoError(t, hints.Replay(t.Context(), m, "a", r.send))
		require.Len(t, r.got, 9)
	})
}

func TestReplayAdaptsToOwnerCapacity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := memoryWithHints(t, 400)
		r := receiver{delay: time.Millisecond, fail: func(_ string, inFlight int) error {
			if inFlight > 10 {
				return context.DeadlineExceeded
			}
			return nil
		}}
		rounds := 0
		for hints.Replay(t.Context(), m, "a", r.send) != nil {
			rounds++
			require.Less(t, rounds, 100)
		}
		require.Equal(t, 11, r.peak, "peak concurrency must exceed the owner's capacity by only one")
		require.Greater(t, rounds, 2)
		require.Less(t, rounds, 20, "the concurrency limit must carry over between replays")

		m = memoryWithHints(t, 5000)
		r = receiver{delay: time.Millisecond}
		start := time.Now()
		require.NoError(t, hints.Replay(t.Context(), m, "a", r.send))
		require.Equal(t, 64, r.peak)
		require.Less(t, time.Since(start), 200*time.Millisecond)
	})
}

func TestReplayExpiresOldHints(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, s := range []hints.Store{memoryWithHints(t, 0), open(t, t.TempDir())} {
			put(t, s, "a", "old", "")
			require.NoError(t, s.PutAt(noon.Add(time.Minute), hints.Hint{Owner: "a", Key: "young"}))
			var r receiver
			require.NoError(t, hints.ReplayAt(t.Context(), noon.Add(3*time.Hour+time.Second), s, "a", r.send))
			require.Equal(t, []string{"young"}, r.got)
			stats := s.(interface{ Stats() hints.Stats }).Stats()
			require.EqualValues(t, 1, stats.Expired)
			require.EqualValues(t, 1, stats.Delivered)
			put(t, s, "a", "old", "")
			require.NoError(t, hints.ReplayAt(t.Context(), noon.Add(2*time.Second), s, "a", r.send, hints.WithWindow(time.Second)))
			require.Empty(t, pending(s, "a"))
			require.Len(t, r.got, 1)
			require.NoError(t, s.Close())
		}
	})
}

// When the owner is dead, every replay stops after its first few sends. Old hints must therefore be
// expired before sending starts, or they would accumulate.
func TestReplayExpiresHintsForDeadOwner(t *testing.T) {
	for _, failure := range []error{errors.New("connection refused"), context.DeadlineExceeded} {
		for _, s := range []hints.Store{memoryWithHints(t, 0), open(t, t.TempDir(), hints.WithSync(-1))} {
			var deadKeys []string
			dead := hints.WithDeadLetters(3, func(h hints.Hint, err error) error {
				require.ErrorIs(t, err, hints.ErrExpired)
				deadKeys = append(deadKeys, h.Key)
				return nil
			})
			send := func(context.Context, hints.Hint) error { return failure }

			var stored []string
			for second := range 100 {
				now := noon.Add(time.Duration(second) * time.Second)
				for range 10 {
					stored = append(stored, fmt.Sprint(len(stored)))
					require.NoError(t, s.PutAt(now, hints.Hint{Owner: "a", Key: stored[len(stored)-1]}))
				}
				err := hints.ReplayAt(t.Context(), now.Add(time.Second), s, "a", send, hints.WithWindow(time.Minute), dead)
				require.ErrorIs(t, err, failure)
			}
			require.Equal(t, 600, len(pending(s, "a")), "only the last minute's hints may remain")
			require.Equal(t, stored[:400], deadKeys)
			require.EqualValues(t, 400, s.(interface{ Stats() hints.Stats }).Stats().Expired)
		}
	}
}

// While an owner is dead, a failing dead-letter callback must not be called for the entire backlog
// of expired hints on every replay. Here, one hint arrives per second, and the callback fails for
// 50 s. It also permanently rejects hints 0 and 20.
func TestFailingDeadLetterCallbackWithDeadOwner(t *testing.T) {
	s := memoryWithHints(t, 0)
	var second, calls int
	var down bool
	dead := hints.WithDeadLetters(3, func(h hints.Hint, _ error) error {
		calls++
		if down || h.Key == "0" || h.Key == "20" {
			return errors.New("rejected")
		}
		return nil
	})
	replay := func(seconds int, sendErr error) {
		for range seconds {
			now := noon.Add(time.Duration(second) * time.Second)
			require.NoError(t, s.PutAt(now, hints.Hint{Owner: "a", Key: fmt.Sprint(second)}))
			send := func(context.Context, hints.Hint) error { return sendErr }
			require.Error(t, hints.ReplayAt(t.Context(), now.Add(time.Second), s, "a", send, hints.WithWindow(10*time.Second), dead))
			second++
		}
	}
	refused := errors.New("connection refused")

	down = true
	replay(60, refused)
	require.Equal(t, 50+49+48, calls, "want one call per expired hint, plus at most two retries per replay")

	down = false
	replay(100, refused)
	require.Len(t, pending(s, "a"), 2+10, "a rejected hint must not prevent others from expiring")

	replay(2, nil)
	require.Len(t, pending(s, "a"), 2)
	calls = 0
	replay(1, nil)
	require.Equal(t, 2, calls, "once the owner recovers, all rejected dead letters must be retried")
}

// customStore hides the concrete type of a Store, to simulate one implemented outside this package.
type customStore struct{ hints.Store }

func TestReplayWithCustomStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := hints.NewMemory(1000)
		put(t, m, "a", "old", "")
		require.NoError(t, hints.ReplayAt(t.Context(), noon.Add(4*time.Hour), customStore{m}, "a", new(receiver).send))
		require.EqualValues(t, 1, m.Stats().Delivered)
	})
}

func TestReplayRateAndJitter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := memoryWithHints(t, 101)
		var r receiver
		start := time.Now()
		require.NoError(t, hints.Replay(t.Context(), m, "a", r.send, hints.WithRate(50)))
		require.Equal(t, 2*time.Second, time.Since(start))

		m = memoryWithHints(t, 1)
		start = time.Now()
		require.NoError(t, hints.Replay(t.Context(), m, "a", r.send, hints.WithJitter(time.Minute)))
		require.Greater(t, time.Since(start), time.Duration(0))
		require.Less(t, time.Since(start), time.Minute)

		m = memoryWithHints(t, 10)
		for _, opt := range []hints.ReplayOption{hints.WithRate(1), hints.WithJitter(time.Hour)} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second/2)
			require.ErrorIs(t, hints.Replay(ctx, m, "a", r.send, opt), context.DeadlineExceeded)
			cancel()
		}
		require.Len(t, pending(m, "a"), 9)
	})
}

func TestReplayInvalidOptionsAndBusyOwner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := memoryWithHints(t, 1)
		for want, opt := range map[string]hints.ReplayOption{
			"window is 0s, want > 0":         hints.WithWindow(0),
			"rate is 0 per second, want > 0": hints.WithRate(0),
			"jitter is -1ns, want 0":         hints.WithJitter(-1),
		} {
			require.ErrorContains(t, hints.Replay(t.Context(), m, "a", nil, opt), want)
		}
		r := receiver{delay: time.Second}
		var wg sync.WaitGroup
		wg.Go(func() {
			if err := hints.Replay(t.Context(), m, "a", r.send); err != nil {
				t.Error(err)
			}
		})
		synctest.Wait()
		require.ErrorIs(t, hints.Replay(t.Context(), m, "a", r.send), hints.ErrBusy)
		require.NoError(t, hints.Replay(t.Context(), m, "b", r.send))
		wg.Wait()
	})
}

// TestHandoff walks through hinted handoff for a key that is replicated on A, B and C. While A is
// down, D stores A's copy as a hint. When A recovers, D delivers the hint and deletes it, leaving
// exactly three copies.
func TestHandoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := map[string]map[string]string{"B": {"k": "v"}, "C": {"k": "v"}, "A": {}}
		atD := hints.NewMemory(1000)
		require.NoError(t, atD.Put(hints.Hint{Owner: "A", Key: "k", Value: []byte("v")}))
		require.Equal(t, []string{"A"}, atD.Owners())
		up := false
		send := func(_ context.Context, h hints.Hint) error {
			if !up {
				return errors.New("connection refused")
			}
			nodes[h.Owner][h.Key] = string(h.Value)
			return nil
		}
		require.Error(t, hints.Replay(t.Context(), atD, "A", send))
		require.Len(t, pending(atD, "A"), 1)
		up = true
		require.NoError(t, hints.Replay(t.Context(), atD, "A", send))
		require.Empty(t, atD.Owners())
		copies := 0
		for _, node := range nodes {
			copies += strings.Count(node["k"], "v")
		}
		require.Equal(t, 3, copies)
	})
}

// stallingStore delays hint 50, which affects a replay as a late timer does.
type stallingStore struct {
	*hints.Memory
	delay time.Duration
}

func (s stallingStore) Pending(owner string) iter.Seq[hints.Hint] {
	return func(yield func(hints.Hint) bool) {
		for h := range s.Memory.Pending(owner) {
			if h.Key == "50" {
				time.Sleep(s.delay)
			}
			if !yield(h) {
				return
			}
		}
	}
}

func TestRateAfterLateness(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct{ interval, late, lost time.Duration }{
		{interval: ms / 5, late: ms, lost: 0},
		{interval: ms / 5, late: 100 * ms, lost: 98 * ms},
		{interval: 2 * ms, late: 100 * ms, lost: 98 * ms},
		{interval: 10 * ms, late: 100 * ms, lost: 90 * ms},
	} {
		synctest.Test(t, func(t *testing.T) {
			store := stallingStore{memoryWithHints(t, 101), c.interval + c.late}
			var r receiver
			start := time.Now()
			require.NoError(t, hints.Replay(t.Context(), store, "a", r.send, hints.WithRate(float64(time.Second/c.interval))))
			assert.Equal(t, 100*c.interval+c.lost, time.Since(start), "%+v", c)
		})
	}
}
