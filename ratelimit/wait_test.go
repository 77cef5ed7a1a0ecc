package ratelimit_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func elapsed(f func()) time.Duration {
	start := time.Now()
	f()
	return time.Since(start)
}

// In fake time, each wait is accurate to within 2 ns.
func TestWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		limiter := must(ratelimit.New(ratelimit.PerSecond(3).WithBurst(2)))
		third := time.Second / 3
		for i, want := range []time.Duration{0, 0, third, third, third} {
			assert.InDelta(t, want, elapsed(func() { require.NoError(t, limiter.Wait(ctx)) }), 2, "wait %d", i)
		}
		assert.InDelta(t, 2*third, elapsed(func() { require.NoError(t, limiter.WaitN(ctx, 2)) }), 2)
		assert.Zero(t, elapsed(func() { require.NoError(t, limiter.WaitN(ctx, 0)) }))
		time.Sleep(time.Hour)
		start := time.Now()
		for range 300 {
			require.NoError(t, limiter.Wait(ctx))
		}
		assert.InDelta(t, 298*third, time.Since(start), 300, "rounding errors must not accumulate")
	})
}

func TestWaitErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limiter := must(ratelimit.New(ratelimit.PerSecond(1).WithBurst(3)))
		require.NoError(t, limiter.WaitN(t.Context(), 3))
		err := limiter.WaitN(t.Context(), 4)
		assert.ErrorIs(t, err, ratelimit.ErrExceedsBurst)
		assert.EqualError(t, err, "ratelimit: exceeds burst: 4 events, want at most 3")
		assert.EqualError(t, limiter.WaitN(t.Context(), -1), "ratelimit: number of events is -1, want at least 0")

		ctx, cancel := context.WithTimeout(t.Context(), 1500*time.Millisecond)
		defer cancel()
		var long error
		assert.Zero(t, elapsed(func() { long = limiter.WaitN(ctx, 2) }), "WaitN should fail immediately")
		assert.ErrorIs(t, long, ratelimit.ErrWaitTooLong)
		assert.EqualError(t, long, "ratelimit: would wait beyond the deadline, which is in 1.5s")
		require.NoError(t, limiter.Wait(ctx), "the failed WaitN must not consume events")
		time.Sleep(time.Second)
		assert.ErrorIs(t, limiter.Wait(ctx), context.DeadlineExceeded)

		slow := must(ratelimit.New(ratelimit.Limit{Events: 1, Period: 120 * 365 * 24 * time.Hour}))
		require.NoError(t, slow.Wait(t.Context()))
		assert.EqualError(t, slow.Wait(t.Context()), "ratelimit: the events would not be available for decades")
	})
}

// A canceled Wait refunds its reservation.
func TestWaitCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limiter := must(ratelimit.New(ratelimit.PerSecond(1)))
		require.True(t, limiter.Allow())
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(300*time.Millisecond, cancel)
		took := elapsed(func() { assert.ErrorIs(t, limiter.Wait(ctx), context.Canceled) })
		assert.Equal(t, 300*time.Millisecond, took)
		assert.InDelta(t, 700*time.Millisecond, elapsed(func() { require.NoError(t, limiter.Wait(t.Context())) }), 2)
	})
}

// Window algorithms cannot reserve future events, so Wait sleeps until the events are due and then
// retries.
func TestWaitInWindows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // fake time starts at midnight
		fixed := must(ratelimit.New(ratelimit.PerMinute(2), ratelimit.WithAlgorithm(ratelimit.FixedWindow)))
		time.Sleep(10 * time.Second)
		start := time.Now()
		for range 5 {
			require.NoError(t, fixed.Wait(t.Context()))
		}
		assert.Equal(t, 110*time.Second, time.Since(start))

		sliding := must(ratelimit.New(ratelimit.PerMinute(100), ratelimit.WithAlgorithm(ratelimit.SlidingWindow)))
		require.NoError(t, sliding.WaitN(t.Context(), 100)) // at 2:00
		// The weight of those events starts to decay at 3:00, and the next event fits 0.6 s later.
		assert.Equal(t, time.Minute+600*time.Millisecond, elapsed(func() { require.NoError(t, sliding.Wait(t.Context())) }))

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		assert.ErrorIs(t, sliding.WaitN(ctx, 100), ratelimit.ErrWaitTooLong)
		assert.ErrorIs(t, sliding.WaitN(ctx, 101), ratelimit.ErrExceedsBurst)
		cancel()
		assert.ErrorIs(t, sliding.WaitN(ctx, 1), context.Canceled)
		ctx, cancel = context.WithCancel(t.Context())
		time.AfterFunc(time.Second, cancel)
		assert.ErrorIs(t, sliding.WaitN(ctx, 100), context.Canceled)
	})
}

// A pending Wait fails if SetLimit lowers the burst below the number of events requested.
func TestWaitForLoweredLimit(t *testing.T) {
	for _, a := range []ratelimit.Algorithm{ratelimit.FixedWindow, ratelimit.SlidingWindow} {
		synctest.Test(t, func(t *testing.T) {
			limiter := must(ratelimit.New(ratelimit.PerMinute(5), ratelimit.WithAlgorithm(a)))
			require.True(t, limiter.AllowN(5))
			time.AfterFunc(time.Second, func() { assert.NoError(t, limiter.SetLimit(ratelimit.PerMinute(3))) })
			assert.EqualError(t, limiter.WaitN(t.Context(), 5), "ratelimit: exceeds burst: 5 events, want at most 3")
		})
	}
}

// Canceling 100 waiters in arrival order must refund all their reservations.
func TestWaitersCancelInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limit := ratelimit.PerSecond(1)
		for _, wait := range []func(context.Context) error{must(ratelimit.New(limit)).Wait, must(ratelimit.NewKeyed(limit)).KeyString("alice").Wait} {
			require.NoError(t, wait(t.Context()))
			var cancels []context.CancelFunc
			for range 100 {
				ctx, cancel := context.WithCancel(t.Context())
				cancels = append(cancels, cancel)
				go func() { assert.ErrorIs(t, wait(ctx), context.Canceled) }()
				synctest.Wait()
			}
			for _, cancel := range cancels {
				cancel()
				synctest.Wait()
			}
			assert.Equal(t, time.Second, elapsed(func() { require.NoError(t, wait(t.Context())) }))
		}
	})
}

// The manual warns against waiting on two limiters in sequence. Here, three endpoints that each allow
// 100 calls per minute release their queues together, although the overall limit is 100 per second.
func TestWaitOnTwoLimiters(t *testing.T) {
	busiestSecond := func(overall, perEndpoint ratelimit.Limit) (peak int) {
		synctest.Test(t, func(t *testing.T) {
			first := must(ratelimit.New(overall))
			second := must(ratelimit.NewKeyed(perEndpoint, ratelimit.WithAlgorithm(ratelimit.FixedWindow)))
			calls := map[int64]int{}
			var mu sync.Mutex
			var wg sync.WaitGroup
			for i := range 600 {
				wg.Go(func() {
					assert.NoError(t, first.Wait(t.Context()))
					assert.NoError(t, ratelimit.Wait(t.Context(), second, fmt.Sprint(i%3), 1))
					mu.Lock()
					defer mu.Unlock()
					now := time.Now().Unix()
					calls[now]++
					peak = max(peak, calls[now])
				})
			}
			wg.Wait()
		})
		return peak
	}
	assert.Greater(t, busiestSecond(ratelimit.PerSecond(100).WithBurst(1), ratelimit.PerMinute(100)), 200)
	assert.LessOrEqual(t, busiestSecond(ratelimit.Unlimited, ratelimit.PerSecond(33)), 100, "with the limit divided")
}

func TestKeyedWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := must(ratelimit.NewKeyed(ratelimit.PerSecond(2), ratelimit.WithMaxKeys(1)))
		a, b := k.KeyString("a"), k.KeyString("b")
		for _, want := range []time.Duration{0, 0, 500, 500} {
			assert.InDelta(t, want*time.Millisecond, elapsed(func() { require.NoError(t, a.Wait(t.Context())) }), 2)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 700*time.Millisecond)
		defer cancel()
		assert.ErrorIs(t, a.WaitN(ctx, 2), ratelimit.ErrWaitTooLong)
		assert.ErrorIs(t, b.Wait(ctx), ratelimit.ErrWaitTooLong, "no slot is free until key a expires")
		assert.InDelta(t, time.Second, elapsed(func() { require.NoError(t, b.Wait(t.Context())) }), 4)

		gone, stop := context.WithCancel(t.Context())
		time.AfterFunc(100*time.Millisecond, stop)
		assert.ErrorIs(t, a.Wait(gone), context.Canceled)
		r := b.Reserve(2)
		require.True(t, r.OK())
		gone, stop = context.WithCancel(t.Context())
		time.AfterFunc(100*time.Millisecond, stop)
		assert.ErrorIs(t, b.Wait(gone), context.Canceled, "want a canceled wait, which refunds its reservation")
		assert.InDelta(t, 800*time.Millisecond, elapsed(func() { require.NoError(t, b.Wait(t.Context())) }), 4)

		multi := must(ratelimit.NewKeyedMulti([]ratelimit.Limit{ratelimit.PerSecond(2), ratelimit.PerMinute(3)}))
		key := multi.KeyString("a")
		require.NoError(t, key.WaitN(t.Context(), 2))
		assert.InDelta(t, 500*time.Millisecond, elapsed(func() { require.NoError(t, key.Wait(t.Context())) }), 2)
		assert.InDelta(t, 19*time.Second+500*time.Millisecond, elapsed(func() { require.NoError(t, key.Wait(t.Context())) }), 4)
		assert.ErrorIs(t, key.WaitN(t.Context(), 3), ratelimit.ErrExceedsBurst, "the smallest burst applies")
		res := key.Reserve(1)
		assert.False(t, res.OK(), "multiple limits cannot reserve future events")
		time.Sleep(time.Minute)
		now := time.Now()
		res = key.ReserveAt(now, 2)
		assert.True(t, res.OK())
		res.CancelAt(now)
		assert.EqualValues(t, 2, key.PeekAt(now).Remaining)
	})
}

// keyedWaits returns every way to wait for one event for "key".
func keyedWaits(k *ratelimit.Keyed) []func(context.Context) error {
	return []func(context.Context) error{
		k.KeyString("key").Wait,
		func(ctx context.Context) error { return k.WaitString(ctx, "key", 1) },
		func(ctx context.Context) error { return k.Wait(ctx, []byte("key"), 1) },
		func(ctx context.Context) error { return ratelimit.Wait(ctx, k, "key", 1) },
	}
}

func TestKeyedWaitFollowsRaisedLimit(t *testing.T) {
	for i := range 4 {
		synctest.Test(t, func(t *testing.T) {
			k := must(ratelimit.NewKeyed(ratelimit.PerMinute(1)))
			start := time.Now()
			var waiters sync.WaitGroup
			for range 11 {
				waiters.Go(func() { assert.NoError(t, keyedWaits(k)[i](t.Context())) })
			}
			synctest.Wait()
			require.NoError(t, k.SetLimit(ratelimit.PerSecond(10)))
			waiters.Wait()
			assert.LessOrEqual(t, time.Since(start), 2*time.Second, "method %d", i)
		})
	}
}

// All of a key's waiters are in one queue, so each is served in turn or fails immediately.
func TestKeyedWaitsShareQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := must(ratelimit.NewKeyed(ratelimit.PerSecond(1)))
		require.True(t, k.AllowString("key"))
		ctx, cancel := context.WithTimeout(t.Context(), 10500*time.Millisecond)
		defer cancel()
		var waiters sync.WaitGroup
		for i := range 20 {
			waiters.Go(func() {
				start := time.Now()
				err := keyedWaits(k)[i%4](ctx)
				if i < 10 {
					assert.NoError(t, err, "waiter %d", i)
					assert.InDelta(t, i+1, time.Since(start).Seconds(), 0.001, "waiter %d", i)
				} else {
					assert.ErrorIs(t, err, ratelimit.ErrWaitTooLong, "waiter %d", i)
					assert.Zero(t, time.Since(start), "waiter %d", i)
				}
			})
			synctest.Wait()
		}
		waiters.Wait()
	})
}
