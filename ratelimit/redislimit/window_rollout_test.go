package redislimit_test

import (
	_ "embed"
	"testing"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// oldWindowScript is window.lua from release 3b758925, which writes only when a charge is allowed.
//
//go:embed testdata/3b758925/window.lua
var oldWindowScript string

// forEachWindow runs test for both window algorithms. The two stores share their keys and a clock
// that starts at 09:00, but old runs oldWindowScript.
func forEachWindow(t *testing.T, test func(t *testing.T, a ratelimit.Algorithm, current, old manualClockStore)) {
	for _, a := range []ratelimit.Algorithm{ratelimit.FixedWindow, ratelimit.SlidingWindow} {
		t.Run(a.String(), func(t *testing.T) {
			now := time.Date(2026, 1, 2, 9, 0, 0, 0, time.UTC)
			current := newManualClockStore(t, &now)
			old := current
			old.script = oldWindowScript
			test(t, a, current, old)
		})
	}
}

func decideAlice(t *testing.T, d ratelimit.Decider, n int64) ratelimit.Result {
	t.Helper()
	return must[ratelimit.Result](t)(d.Decide(ctx, "alice", n))
}

// The new window inherits the day's count only once, and the day's count stays intact.
func TestAddShorterWindow(t *testing.T) {
	forEachWindow(t, func(t *testing.T, a ratelimit.Algorithm, current, old manualClockStore) {
		before := old.limiter(t, a, ratelimit.PerDay(10_000))
		after := current.limiter(t, a, ratelimit.PerDay(10_000), ratelimit.PerSecond(10))
		require.True(t, decideAlice(t, before, 200).Allowed)

		r := decideAlice(t, after, 1)
		require.False(t, r.Allowed)
		assert.LessOrEqual(t, r.RetryAfter, 2*time.Second)
		current.advance(r.RetryAfter)
		assert.True(t, decideAlice(t, after, 1).Allowed)
		assert.EqualValues(t, 10_000-201, decideAlice(t, before, 0).Remaining)
	})
}

// A server without the shorter window must keep it while it is empty, or the canary would inherit
// the day's count after every pause.
func TestRolloutWithShorterWindow(t *testing.T) {
	forEachWindow(t, func(t *testing.T, a ratelimit.Algorithm, current, _ manualClockStore) {
		before := current.limiter(t, a, ratelimit.PerDay(10_000))
		canary := current.limiter(t, a, ratelimit.PerDay(10_000), ratelimit.PerSecond(10))
		require.True(t, decideAlice(t, before, 200).Allowed)
		decideAlice(t, canary, 1)

		for range 3 {
			current.advance(5 * time.Second)
			assert.True(t, decideAlice(t, before, 1).Allowed)
			assert.EqualValues(t, 8, decideAlice(t, canary, 1).Remaining)
		}
	})
}

// The old script cannot recover from losing its shorter window, so a canary's read must not drop it.
func TestCanaryKeepsEmptyWindow(t *testing.T) {
	forEachWindow(t, func(t *testing.T, a ratelimit.Algorithm, current, old manualClockStore) {
		before := old.limiter(t, a, ratelimit.PerDay(10_000), ratelimit.PerSecond(10))
		canary := current.limiter(t, a, ratelimit.PerDay(10_000), ratelimit.PerMinute(100))
		for range 3 {
			require.True(t, decideAlice(t, before, 10).Allowed)
			current.advance(5 * time.Second)
		}
		assert.EqualValues(t, 70, decideAlice(t, canary, 0).Remaining)
		assert.True(t, decideAlice(t, before, 10).Allowed)
	})
}

// Storing a longer window on a rejection would keep the inherited count for its whole period.
func TestRejectionDoesNotStoreLongerWindow(t *testing.T) {
	forEachWindow(t, func(t *testing.T, a ratelimit.Algorithm, current, _ manualClockStore) {
		require.True(t, decideAlice(t, current.limiter(t, a, ratelimit.PerMinute(100)), 100).Allowed)
		after := current.limiter(t, a, ratelimit.PerDay(50))
		require.False(t, decideAlice(t, after, 1).Allowed)
		require.NoError(t, after.SetLimit(ratelimit.PerDay(50), ratelimit.PerSecond(10))) // now a rejection writes
		require.False(t, decideAlice(t, after, 1).Allowed)
		current.advance(2 * time.Minute)
		assert.True(t, decideAlice(t, after, 1).Allowed)
	})
}

// A shorter window can end later than a longer one. A rejection must not extend the count that way.
func TestRejectionDoesNotStoreLaterWindow(t *testing.T) {
	now := time.Date(2026, 1, 2, 0, 58, 0, 0, time.UTC)
	l := newManualClockStore(t, &now).limiter(t, ratelimit.FixedWindow, ratelimit.PerHour(100))
	require.True(t, decideAlice(t, l, 100).Allowed)
	require.NoError(t, l.SetLimit(ratelimit.Limit{Events: 50, Period: 45 * time.Minute}))
	require.False(t, decideAlice(t, l, 1).Allowed)
	now = now.Add(2 * time.Minute)
	assert.True(t, decideAlice(t, l, 1).Allowed)
}
