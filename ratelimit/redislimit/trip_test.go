package redislimit

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/redislimit/internal/pipeline"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A call is sent immediately if fewer than two round trips are in flight. Later calls are queued
// and share the next round trip, with one command per key.
func TestBatchingWithRoundTripsInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, m := newMemoryLimiter(t, ratelimit.PerHour(100), WithPrefix(""))
		m.latency = time.Millisecond
		start := time.Now()
		var group sync.WaitGroup
		for i := range 12 {
			group.Go(func() {
				r, err := l.Decide(ctx, []string{"alice", "bob"}[i%2], 1)
				assert.NoError(t, err)
				assert.True(t, r.Allowed)
			})
			synctest.Wait()
		}
		group.Wait()
		assert.Equal(t, 4*time.Millisecond, time.Since(start))
		require.Len(t, m.ops, 3)
		assert.Len(t, m.ops[0], 1)
		assert.Len(t, m.ops[1], 1)
		require.Len(t, m.ops[2], 2)
		assert.Equal(t, "alice", m.ops[2][0].key)
		assert.Equal(t, []int64{1, 1, 1, 1, 1}, m.ops[2][0].events)
		assert.Equal(t, []int64{1, 1, 1, 1, 1}, m.ops[2][1].events)
		r, err := l.Decide(ctx, "alice", 0)
		assert.NoError(t, err)
		assert.Equal(t, int64(94), r.Remaining)
		assert.Equal(t, Stats{Trips: 4, Commands: 5}, l.Stats())
	})
}

func TestWithoutBatching(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, m := newMemoryLimiter(t, ratelimit.PerHour(100), WithoutBatching())
		m.latency = time.Millisecond
		start := time.Now()
		var group sync.WaitGroup
		for range 12 {
			group.Go(func() {
				_, err := l.Decide(ctx, "alice", 1)
				assert.NoError(t, err)
			})
		}
		group.Wait()
		assert.Equal(t, 2*time.Millisecond, time.Since(start))
		assert.Equal(t, 12, m.tripCount())
	})
}

// A call that is canceled while queued is not charged. One that is already in flight may be.
func TestCancelWhileQueued(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, m := newMemoryLimiter(t, ratelimit.PerHour(10), WithLease(5, time.Hour), WithTimeout(time.Minute))
		m.latency = time.Second
		reason := errors.New("left")
		cancelable, cancel := context.WithCancelCause(ctx)
		var group sync.WaitGroup
		for i := range 4 { // two calls in flight and two queued
			group.Go(func() {
				callerCtx := cancelable
				if i == 3 {
					callerCtx = ctx
				}
				_, err := l.Decide(callerCtx, "alice", 1)
				if i < 3 {
					assert.ErrorIs(t, err, reason)
				} else {
					assert.NoError(t, err)
				}
			})
			synctest.Wait()
		}
		start := time.Now()
		cancel(reason)
		synctest.Wait()
		assert.Zero(t, time.Since(start))
		group.Wait()
		var charged int64
		for _, ops := range m.ops {
			for _, o := range ops {
				for _, n := range o.events {
					charged += n
				}
			}
		}
		assert.Equal(t, int64(2+1+1), charged, "want two in-flight calls, one leased event, and the call that was not canceled")
		// The canceled calls must not leave the lease marked as being acquired.
		_, err := l.Decide(ctx, "alice", 2)
		assert.NoError(t, err)
	})
}

// No batch is sent if all queued calls have been canceled.
func TestBatchWithAllCallersCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, m := newMemoryLimiter(t, ratelimit.PerHour(10))
		m.latency = 100 * time.Millisecond
		cancelable, cancel := context.WithCancel(ctx)
		var group sync.WaitGroup
		for range 5 {
			group.Go(func() {
				_, err := l.Decide(cancelable, "alice", 1)
				assert.ErrorIs(t, err, context.Canceled)
			})
		}
		synctest.Wait()
		cancel()
		group.Wait()
		assert.NoError(t, l.Close())
		assert.Equal(t, pipeline.MaxInFlight, m.tripCount())
	})
}

func TestCloseWithCallsInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, m := newMemoryLimiter(t, ratelimit.PerHour(10))
		m.latency = 100 * time.Millisecond
		var group sync.WaitGroup
		for range 5 {
			group.Go(func() {
				_, err := l.Decide(ctx, "alice", 1)
				assert.NoError(t, err)
			})
		}
		synctest.Wait()
		start := time.Now()
		assert.NoError(t, l.Close())
		assert.Equal(t, 400*time.Millisecond, time.Since(start))
		group.Wait()
		_, err := l.Decide(ctx, "alice", 1)
		assert.ErrorIs(t, err, ErrClosed)
	})
}

// A call in flight can outlive its caller, which may then reuse the memory of the key.
func TestCanceledCallWithReusedKeyMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, m := newMemoryLimiter(t, ratelimit.PerHour(10), WithPrefix(""))
		m.latency = 10 * time.Millisecond
		impatient, cancel := context.WithTimeout(ctx, time.Millisecond)
		defer cancel()
		key := []byte("ann")
		_, err := l.Decide(impatient, unsafe.String(&key[0], len(key)), 1)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		copy(key, "bob")

		r, err := l.Decide(ctx, "bob", 0)
		require.NoError(t, err)
		assert.EqualValues(t, 10, r.Remaining)
	})
}

// Calls are queued once two round trips are in flight, or eight for refunds and resets.
func TestBatchingByMethod(t *testing.T) {
	for name, test := range map[string]struct {
		call  func(*Limiter) error
		trips int
	}{
		"Refund": {func(l *Limiter) error { return l.Refund(ctx, "ann", 1) }, 8 + 1},
		"Reset":  {func(l *Limiter) error { return l.Reset(ctx, "ann") }, 8 + 1},
		"TakeUpTo": {func(l *Limiter) error {
			_, _, err := l.TakeUpTo(ctx, "ann", 3)
			return err
		}, 2 + 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			l, m := newMemoryLimiter(t, ratelimit.PerHour(1000), WithFallback(1))
			m.latency = time.Millisecond
			var group sync.WaitGroup
			for range 100 {
				group.Go(func() { assert.NoError(t, test.call(l), name) })
			}
			group.Wait()
			assert.Equal(t, test.trips, m.tripCount(), name)
		})
	}
}

// Calls for one key cannot share a script invocation if the limit changed between them.
func TestBatchAcrossSetLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, m := newMemoryLimiter(t, ratelimit.PerDay(10))
		m.latency = time.Millisecond
		var group sync.WaitGroup
		start := func(key string) {
			group.Go(func() {
				_, err := l.Decide(ctx, key, 1)
				assert.NoError(t, err)
			})
			synctest.Wait()
		}
		start("bob") // two round trips in flight make later calls queue
		start("bob")
		start("alice")
		require.NoError(t, l.SetLimit(ratelimit.PerDay(20)))
		start("alice")
		group.Wait()

		require.Len(t, m.ops, 3)
		batch := m.ops[2]
		require.Len(t, batch, 2)
		assert.EqualValues(t, 10, batch[0].rules.maxBurst)
		assert.EqualValues(t, 20, batch[1].rules.maxBurst)
	})
}

// Charging every chunk that fits must take as many of the n events as possible.
func TestAppendChunks(t *testing.T) {
	for n := int64(0); n <= 70; n++ {
		chunks := appendChunks(nil, n)
		var sum int64
		for _, p := range chunks {
			sum += p
		}
		assert.Equal(t, n, sum)
		for capacity := int64(0); capacity <= 80; capacity++ {
			left := capacity
			for _, p := range chunks {
				if p <= left {
					left -= p
				}
			}
			assert.Equal(t, min(n, capacity), capacity-left, "%d events with capacity for %d", n, capacity)
		}
	}
	assert.Len(t, appendChunks(nil, 1_000_000), 20)
}
