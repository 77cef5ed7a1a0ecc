package ratelimit_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// storeClient is the limiter of one process, for a store that several share.
type storeClient struct {
	store   ratelimit.Decider
	latency time.Duration
	err     error
	calls   atomic.Int64
}

func (c *storeClient) Decide(ctx context.Context, key string, n int64) (ratelimit.Result, error) {
	c.calls.Add(1)
	time.Sleep(c.latency)
	r, _ := c.store.Decide(ctx, key, n)
	return r, c.err
}

func TestWaitServesAProcessInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &storeClient{store: must(ratelimit.NewKeyed(ratelimit.PerSecond(10).WithBurst(1)))}
		start := time.Now()
		var next atomic.Int64
		var workers sync.WaitGroup
		for i := range int64(200) {
			workers.Go(func() {
				assert.NoError(t, ratelimit.Wait(t.Context(), c, "key", 1))
				assert.Equal(t, i+1, next.Add(1))
			})
			synctest.Wait()
		}
		workers.Wait()
		assert.InDelta(t, 19.9*1.05, time.Since(start).Seconds(), 0.3)
		assert.LessOrEqual(t, c.calls.Load(), int64(400))
	})
}

// The process that is nearest to the store, or has most workers, does not get all events.
func TestWaitSharesAmongProcesses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := must(ratelimit.NewKeyed(ratelimit.PerSecond(10).WithBurst(1)))
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Minute, cancel)
		var passed [3]atomic.Int64
		var workers sync.WaitGroup
		for i, size := range []int{50, 5, 2} {
			c := &storeClient{store: store, latency: time.Duration(i+1) * 100 * time.Microsecond}
			for range size {
				workers.Go(func() {
					for ratelimit.Wait(ctx, c, "key", 1) == nil {
						passed[i].Add(1)
					}
				})
			}
		}
		workers.Wait()
		for i := range passed {
			assert.InDelta(t, 195, passed[i].Load(), 75, "process %d", i)
		}
	})
}

func TestWaitErrorsOfADecider(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := must(ratelimit.NewKeyed(ratelimit.PerMinute(2)))
		c := &storeClient{store: k}
		assert.ErrorIs(t, ratelimit.Wait(t.Context(), c, "key", 3), ratelimit.ErrExceedsBurst)
		assert.ErrorContains(t, ratelimit.Wait(t.Context(), c, "key", -1), "number of events is -1")
		assert.ErrorContains(t, ratelimit.Wait(t.Context(), nil, "key", 1), "is nil")
		require.NoError(t, ratelimit.Wait(t.Context(), k, "key", 2))
		assert.NoError(t, ratelimit.Wait(t.Context(), c, "key", 0))

		start := time.Now()
		short, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		assert.ErrorIs(t, ratelimit.Wait(short, c, "key", 1), ratelimit.ErrWaitTooLong)
		assert.Zero(t, time.Since(start))

		canceled, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, cancel)
		assert.ErrorIs(t, ratelimit.Wait(canceled, c, "key", 1), context.Canceled)

		c.err = errors.New("down")
		assert.Equal(t, c.err, ratelimit.Wait(t.Context(), c, "key", 1))
		c.err = ratelimit.ErrDegraded
		assert.NoError(t, ratelimit.Wait(t.Context(), c, "key", 1))
		assert.InDelta(t, 30, time.Since(start).Seconds(), 0.2)
	})
}
