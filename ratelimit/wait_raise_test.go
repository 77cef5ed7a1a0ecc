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

// startWaiter exhausts a burst of 10 and queues one caller, which must succeed before the test ends.
func startWaiter(t *testing.T, d ratelimit.Decider) {
	require.NoError(t, ratelimit.Wait(t.Context(), d, "key", 10))
	var waiter sync.WaitGroup
	t.Cleanup(waiter.Wait)
	waiter.Go(func() { assert.NoError(t, ratelimit.Wait(context.Background(), d, "key", 1)) })
	synctest.Wait()
}

// The queue still holds its forecast for the old limit when the second caller arrives.
func TestWaitAfterRaise(t *testing.T) {
	for _, c := range []struct {
		name    string
		n       int64
		timeout time.Duration // 0 means no timeout
		want    error
	}{
		{"above the old burst", 100, 0, nil},
		{"above the old burst, with a deadline", 100, 10 * time.Second, nil},
		{"within the old burst, with a deadline", 5, 3 * time.Second, nil},
		{"deadline too close for the new rate", 100, 3 * time.Second, ratelimit.ErrWaitTooLong},
		{"above the new burst", 1001, 0, ratelimit.ErrExceedsBurst},
	} {
		t.Run(c.name, func(t *testing.T) {
			forKeyedAndPlans(t, ratelimit.PerMinute(10), func(t *testing.T, d adjustableDecider) {
				startWaiter(t, d.Decider)
				d.set(ratelimit.PerMinute(1000))
				ctx := t.Context()
				if c.timeout > 0 {
					var cancel context.CancelFunc
					ctx, cancel = context.WithTimeout(ctx, c.timeout)
					defer cancel()
				}
				assert.ErrorIs(t, ratelimit.Wait(ctx, d.Decider, "key", c.n), c.want)
			})
		})
	}
}

func TestWaitAfterRaiseInStore(t *testing.T) {
	forKeyedAndPlans(t, ratelimit.PerMinute(10), func(t *testing.T, d adjustableDecider) {
		store := &storeClient{store: d}
		startWaiter(t, store)
		d.set(ratelimit.PerMinute(1000))
		took := elapsed(func() { assert.NoError(t, ratelimit.Wait(t.Context(), store, "key", 100)) })
		assert.InDelta(t, 6.1, took.Seconds(), 0.2)
	})
}

// fallbackLimiter simulates a Redis limiter during an outage. It allows a cost above the fallback's
// burst of 10 only when the fallback's bucket is full.
type fallbackLimiter struct {
	share *ratelimit.Keyed
	err   error
}

func (f *fallbackLimiter) Decide(ctx context.Context, key string, n int64) (ratelimit.Result, error) {
	r, _ := f.share.Decide(ctx, key, min(n, 10))
	return r, f.err
}

func TestWaitAboveFallbackBurst(t *testing.T) {
	const prefix = "ratelimit: "
	for want, cause := range map[string]error{
		prefix + "the store is unavailable, and 25 events exceed the fallback's burst of 10; retry in 1m0s": fmt.Errorf("down: %w", ratelimit.ErrDegraded),
		prefix + "25 events exceed the current burst of 10; retry in 1m0s":                                  nil, // an error handler hides the outage
	} {
		synctest.Test(t, func(t *testing.T) {
			d := &fallbackLimiter{must(ratelimit.NewKeyed(ratelimit.PerMinute(10))), cause}
			startWaiter(t, d)
			err := ratelimit.Wait(t.Context(), d, "key", 25)
			assert.EqualError(t, err, want)
			assert.ErrorIs(t, err, ratelimit.ErrWaitTooLong)
			assert.NotErrorIs(t, err, ratelimit.ErrDegraded)
		})
	}
}

// The call fails even if nobody else is waiting.
func TestWaitAboveFallbackBurstAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &fallbackLimiter{must(ratelimit.NewKeyed(ratelimit.PerMinute(10))), ratelimit.ErrDegraded}
		require.NoError(t, ratelimit.Wait(t.Context(), d, "key", 25), "the fallback's bucket is full")
		assert.ErrorIs(t, ratelimit.Wait(t.Context(), d, "key", 25), ratelimit.ErrWaitTooLong)
	})
}
