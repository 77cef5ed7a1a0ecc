package ratelimit_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Callers are released in FIFO order, exactly Period/Events apart.
func TestQueueDepartures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := must(ratelimit.NewQueue(ratelimit.PerSecond(3), 1000))
		start := time.Now()
		departed := make(chan int, 1000)
		for i := range 1000 {
			go func() {
				if q.Wait(t.Context()) == nil {
					departed <- i
				}
			}()
			synctest.Wait()
		}
		assert.Equal(t, 999, q.Len())
		for i := range 1000 {
			require.Equal(t, i, <-departed)
			require.InDelta(t, time.Duration(i)*time.Second/3, time.Since(start), 2, "departure %d", i)
		}
		assert.Zero(t, q.Len())

		// After an idle period, the first caller proceeds immediately, but no burst has
		// accumulated.
		time.Sleep(time.Hour)
		for i := range 4 {
			took := elapsed(func() { require.NoError(t, q.Wait(t.Context())) })
			assert.InDelta(t, time.Duration(min(1, i))*time.Second/3, took, 2)
		}
	})
}

func TestQueueFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := must(ratelimit.NewQueue(ratelimit.PerSecond(1), 2))
		require.NoError(t, q.Wait(t.Context()))
		for range 2 {
			go func() { assert.NoError(t, q.Wait(t.Context())) }()
		}
		synctest.Wait()
		var err error
		assert.Zero(t, elapsed(func() { err = q.Wait(t.Context()) }))
		assert.ErrorIs(t, err, ratelimit.ErrQueueFull)
		assert.EqualError(t, err, "ratelimit: queue is full: 2 callers are waiting, and the capacity is 2")
		time.Sleep(1500 * time.Millisecond)
		assert.Equal(t, 1, q.Len())
		assert.InDelta(t, 1500*time.Millisecond, elapsed(func() { assert.NoError(t, q.Wait(t.Context())) }), 2)

		strict := must(ratelimit.NewQueue(ratelimit.PerSecond(1), 0))
		require.NoError(t, strict.Wait(t.Context()))
		assert.ErrorIs(t, strict.Wait(t.Context()), ratelimit.ErrQueueFull)
		time.Sleep(time.Second)
		assert.NoError(t, strict.Wait(t.Context()))
	})
}

// A canceled caller leaves the queue, and the callers behind it move forward.
func TestQueueCancel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := must(ratelimit.NewQueue(ratelimit.PerSecond(1), 4))
		start := time.Now()
		require.NoError(t, q.Wait(t.Context()))
		departed := make(chan int, 4)
		var cancels []context.CancelFunc
		for i := range 4 {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			cancels = append(cancels, cancel)
			go func() {
				if err := q.Wait(ctx); err == nil {
					departed <- i
				} else {
					assert.ErrorIs(t, err, context.Canceled)
				}
			}()
			synctest.Wait()
		}
		cancels[0]() // head
		cancels[2]() // middle
		synctest.Wait()
		assert.Equal(t, 2, q.Len())
		assert.Equal(t, 1, <-departed)
		assert.InDelta(t, time.Second, time.Since(start), 2, "the second caller should take the canceled head's place")
		cancels[3]() // tail
		synctest.Wait()
		assert.Zero(t, q.Len())

		// Although the queue is empty, the next caller must wait until a second after the last
		// departure.
		assert.InDelta(t, time.Second, elapsed(func() { assert.NoError(t, q.Wait(t.Context())) }), 2)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		time.Sleep(time.Minute)
		assert.ErrorIs(t, q.Wait(ctx), context.Canceled, "a canceled context should fail without consuming an event")
		assert.Zero(t, elapsed(func() { assert.NoError(t, q.Wait(t.Context())) }))
	})
}

// When timers fire late, a slow queue catches up by at most one departure.
func TestQueueLateTimers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var late atomic.Int64 // how far the clock is ahead of the timers
		start := time.Now()
		q := must(ratelimit.NewQueue(ratelimit.PerSecond(1), 10, ratelimit.WithClock(func() time.Duration { return time.Since(start) + time.Duration(late.Load()) })))
		departed := make(chan time.Duration, 10)
		for range 5 {
			go func() {
				if q.Wait(t.Context()) == nil {
					departed <- time.Since(start)
				}
			}()
			synctest.Wait()
		}
		assert.Zero(t, <-departed)
		late.Store(int64(time.Hour))
		for _, want := range []time.Duration{1, 1, 2, 3} {
			assert.InDelta(t, want*time.Second, <-departed, 4)
		}
	})
}

func TestQueueErrors(t *testing.T) {
	_, err := ratelimit.NewQueue(ratelimit.Limit{}, 1)
	assert.ErrorIs(t, err, ratelimit.ErrInvalidLimit)
	_, err = ratelimit.NewQueue(ratelimit.PerSecond(1), -1)
	assert.EqualError(t, err, "ratelimit: capacity is -1, want at least 0")
	_, err = ratelimit.NewQueue(ratelimit.PerSecond(2e9), 1)
	assert.EqualError(t, err, "ratelimit: invalid limit: events is 2000000000, want at most 1000000000 (one per nanosecond)")
	_, err = ratelimit.NewQueue(ratelimit.Unlimited, 1)
	assert.ErrorIs(t, err, ratelimit.ErrInvalidLimit)
	_, err = ratelimit.NewQueue(ratelimit.PerSecond(1), 1, ratelimit.WithSecret([16]byte{}))
	assert.EqualError(t, err, "ratelimit: WithSecret does not apply to NewQueue")
	var zero ratelimit.Queue
	assert.Zero(t, zero.Len())
	assert.PanicsWithValue(t, "ratelimit: Wait called on a zero Queue; use NewQueue", func() { _ = zero.Wait(t.Context()) })
}
