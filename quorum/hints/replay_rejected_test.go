package hints_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/quorum/hints"
	"github.com/stretchr/testify/require"
)

var errTooLarge = errors.New("value is too large")

// rejectingOwner simulates an owner that rejects the hints for certain keys and accepts the rest.
type rejectingOwner struct {
	mu      sync.Mutex
	rejects map[string]bool
	down    bool
	wrapErr func(error) error
	got     map[string]int
	tried   map[string]int
}

func newRejectingOwner(keys ...string) *rejectingOwner {
	r := &rejectingOwner{rejects: map[string]bool{}, got: map[string]int{}, tried: map[string]int{}, wrapErr: func(err error) error { return err }}
	for _, key := range keys {
		r.rejects[key] = true
	}
	return r
}

func (r *rejectingOwner) send(_ context.Context, h hints.Hint) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.tried[h.Key]++
	switch {
	case r.down:
		return errors.New("connection refused")
	case r.rejects[h.Key]:
		return r.wrapErr(errTooLarge)
	}
	r.got[h.Key]++
	return nil
}

// Rejected hints must not block delivery of the others, regardless of their number or their
// position in the queue.
func TestReplayContinuesPastRejectedHints(t *testing.T) {
	for name, keys := range map[string][]string{
		"one": {"0"}, "two in a row": {"3", "4"}, "many in a row": {"0", "1", "2", "3", "4", "5", "6", "7"}, "the last": {"99"},
	} {
		for store, s := range map[string]hints.Store{"memory": memoryWithHints(t, 0), "log": open(t, t.TempDir(), hints.WithSync(-1))} {
			synctest.Test(t, func(t *testing.T) {
				for i := range 100 {
					put(t, s, "a", fmt.Sprint(i), "")
				}
				r := newRejectingOwner(keys...)
				for range 10 {
					require.ErrorIs(t, hints.ReplayAt(t.Context(), noon, s, "a", r.send, hints.WithRate(1e9)), errTooLarge)
				}
				require.Len(t, r.got, 100-len(keys), "%s, %s", name, store)
				require.Len(t, pending(s, "a"), len(keys))
				for _, key := range keys {
					require.Greater(t, r.tried[key], 1, "rejected hints must be retried")
				}
				r.rejects = nil
				require.NoError(t, hints.ReplayAt(t.Context(), noon, s, "a", r.send, hints.WithRate(1e9)))
				require.Len(t, r.got, 100)
			})
		}
	}
}

// A hint goes to the dead-letter callback when it reaches the attempt limit or expires.
func TestDeadLetters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := memoryWithHints(t, 0)
		var dead []string
		full := true
		deadLetters := hints.WithDeadLetters(3, func(h hints.Hint, err error) error {
			if full {
				return errors.New("disk is full")
			}
			dead = append(dead, fmt.Sprint(h.Key, ": ", err))
			return nil
		})
		replay := func(r *rejectingOwner, after time.Duration) error {
			return hints.ReplayAt(t.Context(), noon.Add(after), m, "a", r.send, deadLetters)
		}

		put(t, m, "a", "large", "")
		r := newRejectingOwner("large")
		r.down = true
		for range 10 {
			require.Error(t, replay(r, 0))
		}
		r.down = false
		for range 3 { // these attempts do not count, since the owner might be down
			require.ErrorIs(t, replay(r, 0), errTooLarge)
		}
		for i := range 3 { // these attempts count, since another hint is delivered
			put(t, m, "a", fmt.Sprint(i), "")
			require.Error(t, replay(r, 0))
		}
		require.Len(t, pending(m, "a"), 1, "the hint must remain pending while the dead-letter callback fails")
		full = false
		put(t, m, "a", "3", "")
		require.NoError(t, replay(r, 0))
		require.Equal(t, []string{"large: value is too large"}, dead)
		require.Empty(t, pending(m, "a"))
		require.EqualValues(t, 1, m.Stats().Undelivered)

		// An error wrapped with Refused always counts as an attempt.
		r.wrapErr = hints.Refused
		put(t, m, "a", "large", "")
		require.ErrorIs(t, replay(r, 0), errTooLarge)
		require.ErrorIs(t, replay(r, 0), errTooLarge)
		require.NoError(t, replay(r, 0))
		require.Len(t, dead, 2)

		put(t, m, "a", "old", "")
		require.NoError(t, replay(r, 4*time.Hour))
		require.Equal(t, "old: "+hints.ErrExpired.Error(), dead[2])
		require.EqualValues(t, 1, m.Stats().Expired)
		require.NoError(t, hints.Refused(nil))
		for want, opt := range map[string]hints.ReplayOption{
			"number of attempts is 0, want at least 1": hints.WithDeadLetters(0, func(hints.Hint, error) error { return nil }),
			"WithDeadLetters function must not be nil": hints.WithDeadLetters(3, nil),
		} {
			require.ErrorContains(t, hints.Replay(t.Context(), m, "a", r.send, opt), want)
		}
	})
}
