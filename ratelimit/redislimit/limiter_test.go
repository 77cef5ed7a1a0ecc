package redislimit_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestBadInput(t *testing.T) {
	c, _ := connect(t)
	limit := ratelimit.PerSecond(10)
	for want, make := range map[string]func() (*redislimit.Limiter, error){
		"client is nil, want a redis.Scripter": func() (*redislimit.Limiter, error) { return redislimit.New(nil, limit, testPrefix) },
		"client is a nil *redis.Client":        func() (*redislimit.Limiter, error) { return redislimit.New((*redis.Client)(nil), limit, testPrefix) },
		"limit: Events and Period are not set": func() (*redislimit.Limiter, error) { return redislimit.New(c, ratelimit.Limit{}, testPrefix) },
		"number of limits is 0, want 1 to 16":  func() (*redislimit.Limiter, error) { return redislimit.NewMulti(c, nil, testPrefix) },
		"fills within 71 years (limit 2 of 2)": func() (*redislimit.Limiter, error) {
			return redislimit.NewMulti(c, []ratelimit.Limit{limit, ratelimit.PerDay(1).WithBurst(30_000)}, testPrefix)
		},
		"events of": func() (*redislimit.Limiter, error) { return redislimit.New(c, ratelimit.PerSecond(1<<52), testPrefix) },
		"denominator of at most 2^51": func() (*redislimit.Limiter, error) {
			return redislimit.New(c, ratelimit.Limit{Events: 1<<50 - 1, Period: 24*time.Hour - 1, Burst: 1 << 40}, testPrefix)
		},
		"option 2 of New is nil": func() (*redislimit.Limiter, error) {
			return redislimit.New(c, limit, testPrefix, redislimit.WithFailOpen(), nil)
		},
		"WithFailOpen and WithFallback":        newWithOptions(c, redislimit.WithFailOpen(), redislimit.WithFallback(0.5)),
		"fallback share is 0,":                 newWithOptions(c, redislimit.WithFallback(0)),
		"fallback share is 1.1,":               newWithOptions(c, redislimit.WithFallback(1.1)),
		"fallback share is NaN,":               newWithOptions(c, redislimit.WithFallback(math.NaN())),
		"fallback share is 1e-300,":            newWithOptions(c, redislimit.WithFallback(1e-300)),
		"error handler is nil":                 newWithOptions(c, redislimit.WithFailOpen(), redislimit.WithErrorHandler(nil)),
		"WithErrorHandler does not apply":      newWithOptions(c, redislimit.WithErrorHandler(func(error) {})),
		"timeout is 999µs, want":               newWithOptions(c, redislimit.WithTimeout(999*time.Microsecond)),
		"lease size is 0, want":                newWithOptions(c, redislimit.WithLease(0, time.Second)),
		"lease size is 11, want at m":          newWithOptions(c, redislimit.WithLease(11, time.Second)),
		"lease TTL is 0s, want":                newWithOptions(c, redislimit.WithLease(1, 0)),
		`prefix is "{", but { is allowed only`: newWithOptions(c, redislimit.WithPrefix("{")),
	} {
		l, err := make()
		assert.ErrorContains(t, err, want)
		assert.Nil(t, l)
	}
	_, err := redislimit.New(c, ratelimit.Limit{Events: -1, Period: 1}, testPrefix)
	assert.ErrorIs(t, err, ratelimit.ErrInvalidLimit)
}

func newWithOptions(c redis.Scripter, opts ...redislimit.Option) func() (*redislimit.Limiter, error) {
	return func() (*redislimit.Limiter, error) {
		return redislimit.New(c, ratelimit.PerSecond(10), prefixed(opts)...)
	}
}

// The cost may come from an untrusted client. A cost of 0 is always allowed, and one that is
// negative or above the burst is always rejected. None of these is charged.
func TestOutOfRangeCost(t *testing.T) {
	c, prefix := connect(t)
	l := newLimiter(t, c, ratelimit.PerHour(2), redislimit.WithPrefix(prefix))
	for _, n := range []int64{math.MinInt64, -1, 3, math.MaxInt64} {
		r := must[ratelimit.Result](t)(l.Decide(ctx, "alice", n))
		assert.Equal(t, ratelimit.Result{Limit: 2, Remaining: 2, RetryAfter: ratelimit.InfDuration}, r, "%d", n)
	}
	assert.Zero(t, c.Exists(ctx, prefix+"alice").Val())
	assert.True(t, must[ratelimit.Result](t)(l.Decide(ctx, "alice", 2)).Allowed)
	assert.True(t, must[ratelimit.Result](t)(l.Decide(ctx, "alice", 0)).Allowed)
	assert.False(t, must[ratelimit.Result](t)(l.Decide(ctx, "alice", 1)).Allowed)
	assert.True(t, must[ratelimit.Result](t)(l.Decide(ctx, "alice", 0)).Allowed)
}

// An Unlimited limit stores nothing in Redis, and can be combined with other limits.
func TestUnlimited(t *testing.T) {
	c, prefix := connect(t)
	l := newLimiter(t, c, ratelimit.Unlimited, redislimit.WithPrefix(prefix))
	reference := must[*ratelimit.Keyed](t)(ratelimit.NewKeyed(ratelimit.Unlimited))
	for _, n := range []int64{-1, 0, 1, math.MaxInt64} {
		assert.Equal(t, reference.TakeString("alice", n), must[ratelimit.Result](t)(l.Decide(ctx, "alice", n)))
	}
	assert.NoError(t, l.Reset(ctx, "alice"))
	assert.Zero(t, c.Exists(ctx, prefix+"alice").Val())

	both := must[*redislimit.Limiter](t)(redislimit.NewMulti(c, []ratelimit.Limit{ratelimit.Unlimited, ratelimit.PerHour(2)}, redislimit.WithPrefix(prefix), longTimeout))
	assert.Equal(t, []ratelimit.Limit{ratelimit.Unlimited, ratelimit.PerHour(2)}, both.Limits())
	r := must[ratelimit.Result](t)(both.Decide(ctx, "bob", 2))
	assert.True(t, r.Allowed)
	assert.Equal(t, 1, r.Index)
}

// A zero Limiter returns zero values from its accessors, and panics if used to make a decision.
func TestZeroLimiter(t *testing.T) {
	var l redislimit.Limiter
	assert.Nil(t, l.Limits())
	assert.Zero(t, l.Stats())
	assert.NoError(t, l.Close())
	const text = "redislimit: method called on a zero Limiter; use New"
	assert.PanicsWithValue(t, text, func() { _, _ = l.Decide(ctx, "alice", 1) })
	assert.PanicsWithValue(t, text, func() { _, _ = l.DecideBatch(ctx, nil) })
	assert.PanicsWithValue(t, text, func() { _ = l.Reset(ctx, "alice") })
}

func TestClosedAndCanceled(t *testing.T) {
	c, prefix := connect(t)
	l := newLimiter(t, c, ratelimit.PerHour(2), redislimit.WithPrefix(prefix), redislimit.WithFailOpen())
	canceled, cancel := context.WithCancelCause(ctx)
	reason := errors.New("left")
	cancel(reason)
	_, err := l.Decide(canceled, "alice", 1)
	assert.ErrorIs(t, err, reason)
	_, err = l.DecideBatch(canceled, []redislimit.Request{{Key: "alice", N: 1}})
	assert.ErrorIs(t, err, reason)
	assert.ErrorIs(t, l.Reset(canceled, "alice"), reason)
	assert.Zero(t, c.Exists(ctx, prefix+"alice").Val())

	require.NoError(t, l.Close())
	require.NoError(t, l.Close())
	r, err := l.Decide(ctx, "alice", 1)
	assert.ErrorIs(t, err, redislimit.ErrClosed)
	assert.Zero(t, r, "a closed limiter must not fail open")
	_, err = l.DecideBatch(ctx, []redislimit.Request{{Key: "alice", N: 1}})
	assert.ErrorIs(t, err, redislimit.ErrClosed)
	assert.ErrorIs(t, l.Reset(ctx, "alice"), redislimit.ErrClosed)
}

// ceilMicro rounds d up to a microsecond, the resolution of the Redis clock.
func ceilMicro(d time.Duration) time.Duration {
	if d == ratelimit.InfDuration {
		return d
	}
	return (d + time.Microsecond - 1) / time.Microsecond * time.Microsecond
}

// Decide and DecideBatch must return the same results as ratelimit.Keyed.
func TestDecideMatchesKeyed(t *testing.T) {
	m, c, now := startMini(t)
	ctx := context.Background()
	rnd := rand.New(rand.NewPCG(1, 2))
	decisions := 0
	for round := range testkit.Cases(t, scaleDown(t, 25)) {
		var limits []ratelimit.Limit
		for range 1 + rnd.IntN(3) {
			limits = append(limits, ratelimit.Limit{
				Events: 1 + rnd.Int64N(12), Period: time.Duration(1+rnd.Int64N(100_000)) * 100 * time.Microsecond, Burst: 1 + rnd.Int64N(15),
			})
		}
		opts := []redislimit.Option{redislimit.WithPrefix(fmt.Sprint(round, ":")), redislimit.WithoutDenyCache(), longTimeout}
		ours := must[*redislimit.Limiter](t)(redislimit.NewMulti(c, limits, prefixed(opts)...))
		reference := must[*ratelimit.Keyed](t)(ratelimit.NewKeyedMulti(limits))
		require.Equal(t, reference.Limits(), ours.Limits())
		for range 20 {
			reqs := make([]redislimit.Request, 1+rnd.IntN(4))
			for i := range reqs {
				reqs[i] = redislimit.Request{Key: fmt.Sprint(rnd.IntN(2)), N: rnd.Int64N(6) - 1}
			}
			var got []ratelimit.Result
			if len(reqs) == 1 {
				got = []ratelimit.Result{must[ratelimit.Result](t)(ours.Decide(ctx, reqs[0].Key, reqs[0].N))}
			} else {
				got = must[[]ratelimit.Result](t)(ours.DecideBatch(ctx, reqs))
			}
			for i, q := range reqs {
				want := reference.TakeAt(now, []byte(q.Key), q.N)
				want.RetryAfter, want.ResetAfter = ceilMicro(want.RetryAfter), ceilMicro(want.ResetAfter)
				require.Equal(t, want, got[i], "%v: %v of %v at %v", limits, q, reqs, now)
				decisions++
			}
			step := time.Duration(rnd.Int64N(2_000)) * time.Duration(rnd.Int64N(1_000)) * time.Microsecond
			now = now.Add(step)
			m.SetTime(now)
			m.FastForward(step)
		}
	}
	t.Log(decisions, "decisions")
}

func TestPausedWithoutRoundTrip(t *testing.T) {
	c, prefix := connect(t)
	l := newLimiter(t, c, ratelimit.PerHour(5), redislimit.WithPrefix(prefix), redislimit.WithFallback(0.5))
	require.NoError(t, l.Charge(ctx, "alice", 4))
	require.NoError(t, l.SetLimit(ratelimit.PerHour(5), ratelimit.Paused))
	granted, r, err := l.TakeUpTo(ctx, "alice", 3)
	require.NoError(t, err)
	assert.Zero(t, granted)
	assert.Equal(t, ratelimit.Result{Index: 1, RetryAfter: ratelimit.InfDuration}, r)
	assert.True(t, must[ratelimit.Result](t)(l.Decide(ctx, "alice", 0)).Allowed)
	assert.Equal(t, uint64(1), l.Stats().Trips)

	time.AfterFunc(50*time.Millisecond, func() { assert.NoError(t, l.SetLimit(ratelimit.PerHour(5))) })
	require.NoError(t, ratelimit.Wait(ctx, l, "alice", 1))
	assert.Positive(t, retryAfter(t, l))
}
