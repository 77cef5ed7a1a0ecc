package ratelimit_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/testkit"
	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// lateQueue is a Queue whose clock can jump ahead of its timers, which makes a pending timer fire
// late. It must be used in a synctest bubble.
type lateQueue struct {
	*ratelimit.Queue
	start time.Time
	ahead atomic.Int64
}

func newLateQueue(perSecond int64) *lateQueue {
	q := &lateQueue{start: time.Now()}
	q.Queue = must(ratelimit.NewQueue(ratelimit.PerSecond(perSecond), 1000, ratelimit.WithClock(q.now)))
	return q
}

func (q *lateQueue) now() time.Duration   { return time.Since(q.start) + time.Duration(q.ahead.Load()) }
func (q *lateQueue) skip(d time.Duration) { q.ahead.Add(int64(d)) }

// waitLate calls Wait and reports whether it blocked. If so, its timer fires late by the given time.
func (q *lateQueue) waitLate(t *testing.T, late time.Duration) (blocked bool) {
	done := make(chan error)
	go func() { done <- q.Wait(t.Context()) }()
	synctest.Wait()
	blocked = q.Len() > 0
	if blocked {
		q.skip(late)
	}
	require.NoError(t, <-done)
	return blocked
}

// burst returns the number of calls that proceed before one blocks.
func (q *lateQueue) burst(t *testing.T) (n int) {
	for !q.waitLate(t, 0) {
		n++
	}
	return n
}

func TestQueueKeepsRateWithManyCallers(t *testing.T) {
	for _, rate := range []int64{1000, 5000, 7001, 20_000} {
		synctest.Test(t, func(t *testing.T) {
			q := newLateQueue(rate)
			var callers sync.WaitGroup
			for range 1000 {
				callers.Go(func() { assert.NoError(t, q.Wait(t.Context())) })
			}
			interval := time.Second / time.Duration(rate)
			for synctest.Wait(); q.Len() > 0; synctest.Wait() {
				q.skip(1500 * time.Microsecond)
				time.Sleep(interval)
			}
			callers.Wait()
			assert.InEpsilon(t, 1000*interval, q.now(), 0.05, "%d per second", rate)
		})
	}
}

// The queue is empty while the only caller works, but that must not cancel the catch-up.
func TestQueueKeepsRateWithWorkingCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newLateQueue(5000)
		for range 1000 {
			q.waitLate(t, time.Millisecond)
			time.Sleep(100 * time.Microsecond)
		}
		assert.InEpsilon(t, 200*time.Millisecond, q.now(), 0.05)
	})
}

// A burst makes up only for a late timer, and for at most 2 ms or one interval.
func TestQueueBurstAfterLateTimer(t *testing.T) {
	const us = time.Microsecond
	for _, tc := range []struct {
		name       string
		rate       int64
		late, idle time.Duration
		want       int
	}{
		{"exact timer", 5000, 0, 1500 * us, 1},
		{"late timer", 5000, 1100 * us, 0, 5},
		{"stall", 5000, time.Second, 100 * us, 10},
		{"short pause", 5000, 1100 * us, 600 * us, 4},
		{"medium pause", 5000, 1100 * us, 1500 * us, 1},
		{"long pause", 5000, time.Second, 2000 * us, 1},
		{"slow queue", 500, time.Second, us, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			q := newLateQueue(tc.rate)
			time.Sleep(time.Millisecond)
			assert.Equal(t, 1, q.burst(t), "a new queue")

			require.True(t, q.waitLate(t, tc.late))
			time.Sleep(tc.idle)
			assert.Equal(t, tc.want, q.burst(t), tc.name)
		})
	}
}

// Lateness that callers do not need to make up expires, even if they keep coming.
func TestQueueLagExpiresUnderLightTraffic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newLateQueue(5000)
		q.burst(t)
		require.True(t, q.waitLate(t, time.Second))
		for range 20 {
			time.Sleep(400 * time.Microsecond)
			require.False(t, q.waitLate(t, 0))
		}
		assert.Zero(t, q.burst(t))
	})
}

// With an interval T, no window W has more than 1 + (W + max(T, 2 ms))/T releases, whatever the
// timers and callers do.
func TestQueueWindowBound(t *testing.T) {
	for seed := range testkit.Seeds(t, uint64(40)) {
		synctest.Test(t, func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			rate := []int64{100, 500, 800, 5000, 20_000}[seed%5]
			interval := time.Second / time.Duration(rate)
			releases := randomReleases(t, r, newLateQueue(rate), interval)
			require.Greater(t, len(releases), 100)

			for i, first := range releases {
				for n, last := range releases[i:] {
					if limit := 1 + (last-first+max(interval, 2*time.Millisecond))/interval; n+1 > int(limit) {
						t.Fatalf("%d releases in %v at %d per second, want at most %d", n+1, last-first, rate, limit)
					}
				}
			}
		})
	}
}

// randomReleases subjects q to random arrivals, cancellations, late timers, stalls and idle periods,
// and returns the times of the releases in order.
func randomReleases(t *testing.T, r *rand.Rand, q *lateQueue, interval time.Duration) (times []time.Duration) {
	var mu sync.Mutex
	var callers sync.WaitGroup
	upTo := func(d time.Duration) time.Duration { return time.Duration(r.Int64N(int64(d))) }
	for range 300 {
		switch r.IntN(10) {
		case 0:
			q.skip(upTo(2 * time.Millisecond))
		case 1:
			q.skip(upTo(100 * interval))
		case 2:
			time.Sleep(upTo(50 * interval))
		case 3, 4, 5:
			time.Sleep(upTo(2 * interval))
		default:
			for range 1 + r.IntN(8) {
				ctx, cancel := context.WithTimeout(t.Context(), upTo(30*interval))
				callers.Go(func() {
					defer cancel()
					if q.Wait(ctx) == nil {
						mu.Lock()
						defer mu.Unlock()
						times = append(times, q.now())
					}
				})
			}
		}
		synctest.Wait()
	}
	callers.Wait()
	return times
}

// BenchmarkQueueRate reports the share of the limit that callers reach on the real clock.
func BenchmarkQueueRate(b *testing.B) {
	for _, tc := range []struct {
		rate    int64
		callers int
		work    time.Duration
	}{
		{5000, 200, 0},
		{20_000, 200, 0},
		{5000, 1, 100 * time.Microsecond},
	} {
		b.Run(fmt.Sprintf("rate=%d/callers=%d/work=%v", tc.rate, tc.callers, tc.work), func(b *testing.B) {
			q := must(ratelimit.NewQueue(ratelimit.PerSecond(tc.rate), tc.callers))
			var started atomic.Int64
			var callers sync.WaitGroup
			for range tc.callers {
				callers.Go(func() {
					for started.Add(1) <= int64(b.N) {
						assert.NoError(b, q.Wait(b.Context()))
						spin(tc.work)
					}
				})
			}
			callers.Wait()
			b.ReportMetric(100*float64(b.N)/b.Elapsed().Seconds()/float64(tc.rate), "%-of-limit")
		})
	}
}

// spin stays busy for d, which time.Sleep would overshoot by about a millisecond.
func spin(d time.Duration) {
	start := time.Now()
	for time.Since(start) < d {
	}
}
