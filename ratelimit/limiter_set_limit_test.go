package ratelimit_test

import (
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// When its limit changes, a token bucket keeps its remaining tokens, up to the new burst, and any
// debt.
func TestSetLimit(t *testing.T) {
	limiter := must(ratelimit.New(ratelimit.PerSecond(10)))
	require.True(t, limiter.AllowAt(t0, 4))
	require.NoError(t, limiter.SetLimitAt(t0, ratelimit.PerMinute(7).WithBurst(100)))
	assert.EqualValues(t, 6, limiter.PeekAt(t0).Remaining)
	assert.Equal(t, ratelimit.PerMinute(7).WithBurst(100), limiter.Limit())
	assert.EqualValues(t, 13, limiter.PeekAt(t0.Add(time.Minute)).Remaining)

	require.NoError(t, limiter.SetLimitAt(t0, ratelimit.PerSecond(3).WithBurst(2)))
	assert.EqualValues(t, 2, limiter.PeekAt(t0).Remaining)
	require.True(t, limiter.AllowAt(t0, 2))
	r := limiter.ReserveAt(t0, 1)
	require.True(t, r.OK())
	require.NoError(t, limiter.SetLimitAt(t0, ratelimit.PerHour(1).WithBurst(5)))
	assert.InDelta(t, 2*time.Hour, limiter.PeekAt(t0).RetryAfter, 2, "one token to repay and one to consume")
	r.CancelAt(t0)
	assert.InDelta(t, 2*time.Hour, limiter.PeekAt(t0).RetryAfter, float64(time.Second), "Cancel must not refund a reservation due in 1/3 s, now that its debt takes an hour to repay")

	require.NoError(t, limiter.SetLimitAt(t0, ratelimit.Limit{Events: 5e9, Period: time.Second, Burst: 1 << 40}))
	assert.Zero(t, limiter.PeekAt(t0).Remaining, "after converting to a coarse unit")
	require.NoError(t, limiter.SetLimitAt(t0, ratelimit.PerSecond(1)))
	assert.Zero(t, limiter.PeekAt(t0).Remaining, "after converting back to a fine unit")

	before := limiter.PeekAt(t0)
	assert.ErrorIs(t, limiter.SetLimitAt(t0, ratelimit.Limit{}), ratelimit.ErrInvalidLimit)
	assert.Equal(t, before, limiter.PeekAt(t0))
	assert.Equal(t, ratelimit.PerSecond(1), limiter.Limit())
}

func TestSetLimitWithWindows(t *testing.T) {
	limiter := must(ratelimit.New(ratelimit.PerMinute(10), ratelimit.WithAlgorithm(ratelimit.SlidingWindow)))
	require.True(t, limiter.AllowAt(t0, 8))
	now := t0.Add(75 * time.Second)
	require.True(t, limiter.AllowAt(now, 3))
	require.NoError(t, limiter.SetLimitAt(now, ratelimit.PerMinute(12)))
	assert.EqualValues(t, 3, limiter.PeekAt(now).Remaining, "12 - 3 - 6")
	require.NoError(t, limiter.SetLimitAt(now, ratelimit.PerMinute(5)))
	assert.EqualValues(t, 0, limiter.PeekAt(now).Remaining)
	require.NoError(t, limiter.SetLimitAt(now, ratelimit.PerHour(20)))
	assert.EqualValues(t, 11, limiter.PeekAt(now).Remaining, "the weighted usage of 3 + 6 should carry over to the new window")

	fixed := must(ratelimit.New(ratelimit.PerMinute(10), ratelimit.WithAlgorithm(ratelimit.FixedWindow)))
	require.True(t, fixed.AllowAt(t0, 8))
	require.NoError(t, fixed.SetLimitAt(t0, ratelimit.PerMinute(9)))
	assert.EqualValues(t, 1, fixed.PeekAt(t0).Remaining)
	assert.ErrorIs(t, fixed.SetLimitAt(t0, ratelimit.PerMinute(9).WithBurst(4)), ratelimit.ErrInvalidLimit)
}

// Temporarily lowering a window's limit preserves its count, even if the count exceeds the lower
// limit. In the meantime, events are rejected for as long as that count applies.
func TestLoweredWindowKeepsCount(t *testing.T) {
	for _, a := range algorithms[1:] {
		for name, l := range limiterAndKey(ratelimit.PerMinute(30_000), a) {
			require.True(t, l.AllowAt(t0, 20_000))
			now := t0.Add(75 * time.Second)
			require.True(t, l.AllowAt(now, 10_000))
			want := l.PeekAt(now).Remaining
			for _, events := range []int64{5, 100, 1, 1} {
				require.NoError(t, l.set(now, ratelimit.PerMinute(events)))
				r := l.PeekAt(now)
				require.False(t, r.Allowed)
				assert.False(t, l.AllowAt(now.Add(r.RetryAfter-1), 1))
				assert.Equal(t, ratelimit.InfDuration, l.TakeAt(now, events+1).RetryAfter)
			}
			require.NoError(t, l.set(now, ratelimit.PerMinute(30_000)))
			assert.Equal(t, want, l.PeekAt(now).Remaining, "%s, %v", name, a)
		}
	}
}

// Converting state between the units of any two limits must never create a token.
func TestSetLimitCreatesNoTokens(t *testing.T) {
	rnd := rand.New(rand.NewPCG(13, 14))
	for range testkit.Cases(t, 3000) {
		a := randomLimit(rnd)
		b := randomLimit(rnd)
		limiter := must(ratelimit.New(a))
		limiter.TakeUpToAt(t0, 1+rnd.Int64N(a.Burst))
		if rnd.IntN(2) == 0 {
			limiter.ReserveAt(t0, 1+rnd.Int64N(a.Burst))
		}
		left := limiter.PeekAt(t0).Remaining
		require.NoError(t, limiter.SetLimitAt(t0, b))
		require.LessOrEqual(t, limiter.PeekAt(t0).Remaining, min(left, b.Burst), "%v to %v", a, b)
	}
}

// Changing the limit while eight goroutines consume events must not create tokens.
func TestSetLimitRace(t *testing.T) {
	limiter := must(ratelimit.New(ratelimit.PerHour(1).WithBurst(1000)))
	done := make(chan struct{})
	var change, take sync.WaitGroup
	change.Go(func() {
		for i := 0; ; i++ {
			select {
			case <-done:
				return
			default:
			}
			if err := limiter.SetLimitAt(t0, ratelimit.PerHour(1+int64(i%3)).WithBurst(1000)); err != nil {
				panic(err)
			}
		}
	})
	var allowed [8]int
	for i := range allowed {
		take.Go(func() {
			for range 2000 {
				if limiter.AllowAt(t0, 1) {
					allowed[i]++
				}
				limiter.PeekAt(t0)
				r := limiter.ReserveAt(t0, 1001)
				r.CancelAt(t0)
			}
		})
	}
	take.Wait()
	close(done)
	change.Wait()
	total := 0
	for _, n := range allowed {
		total += n
	}
	assert.LessOrEqual(t, total, 1000)
	assert.Greater(t, total, 900, "each conversion should lose less than one token")
}

// SetLimit preserves usage when it switches between the one-word and wide representations.
func TestWideSetLimit(t *testing.T) {
	limiter := must(ratelimit.New(ratelimit.PerSecond(10_000), ratelimit.WithAlgorithm(ratelimit.SlidingWindow)))
	require.True(t, limiter.AllowAt(t0, 8000))
	now := t0.Add(1500 * time.Millisecond)
	require.True(t, limiter.AllowAt(now, 1000)) // 4,000 events from the previous second also still count
	for _, events := range []int64{1_000_000, 2_000_000, 10_000, 1_000_000, 9_000} {
		require.NoError(t, limiter.SetLimitAt(now, ratelimit.PerSecond(events)))
		assert.Equal(t, events-5000, limiter.PeekAt(now).Remaining)
	}
	require.NoError(t, limiter.SetLimitAt(now, ratelimit.PerSecond(1_000_000)))
	r := limiter.ReserveAt(now, 500_000)
	require.True(t, r.OK())
	r.CancelAt(now)
	r.CancelAt(now)
	assert.EqualValues(t, 995_000, limiter.PeekAt(now).Remaining)
	require.True(t, limiter.AllowAt(now, 900_000))
	for _, events := range []int64{10, 10, 40_000, 1_000_000} { // lower the limit, then restore it
		require.NoError(t, limiter.SetLimitAt(now, ratelimit.PerSecond(events)))
		assert.Equal(t, max(0, events-905_000), limiter.PeekAt(now).Remaining)
	}
	late := limiter.ReserveAt(now, 1)
	limiter.Reset()
	late.CancelAt(now)
	assert.EqualValues(t, 1_000_000, limiter.PeekAt(now).Remaining)
	require.True(t, limiter.AllowAt(now, 1_000_000))
	assert.EqualValues(t, 500_000, limiter.PeekAt(now.Add(time.Second)).Remaining)
}

// randomLimit returns a valid limit whose fields vary over many orders of magnitude.
func randomLimit(rnd *rand.Rand) ratelimit.Limit {
	for {
		l := ratelimit.Limit{
			Events: 1 + rnd.Int64N(1<<rnd.IntN(40)),
			Period: 1 + time.Duration(rnd.Int64N(1<<rnd.IntN(53))),
			Burst:  1 + rnd.Int64N(1<<rnd.IntN(30)),
		}
		if _, err := ratelimit.New(l); err == nil {
			return l
		}
	}
}
