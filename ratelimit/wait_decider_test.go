package ratelimit_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"

	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// storeClient simulates one process's client for a limiter in a shared store.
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

func TestWaitFIFOOrder(t *testing.T) {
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

// A process must not starve the others by having the lowest latency to the store or the most
// workers.
func TestWaitFairnessAcrossProcesses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := must(ratelimit.NewKeyed(ratelimit.PerSecond(10).WithBurst(1)))
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Minute, cancel)
		var allowed [3]atomic.Int64
		var workers sync.WaitGroup
		for i, size := range []int{50, 5, 2} {
			c := &storeClient{store: store, latency: time.Duration(i+1) * 100 * time.Microsecond}
			for range size {
				workers.Go(func() {
					for ratelimit.Wait(ctx, c, "key", 1) == nil {
						allowed[i].Add(1)
					}
				})
			}
		}
		workers.Wait()
		for i := range allowed {
			assert.InDelta(t, 195, allowed[i].Load(), 75, "process %d", i)
		}
	})
}

func TestWaitErrorsWithDecider(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := must(ratelimit.NewKeyed(ratelimit.PerMinute(2)))
		c := &storeClient{store: k}
		assert.ErrorIs(t, ratelimit.Wait(t.Context(), c, "key", 3), ratelimit.ErrExceedsBurst)
		assert.ErrorContains(t, ratelimit.Wait(t.Context(), c, "key", -1), "number of events is -1")
		assert.ErrorContains(t, ratelimit.Wait(t.Context(), nil, "key", 1), "must not be nil")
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

// adjustableDecider pairs a Decider with a function that changes its limit.
type adjustableDecider struct {
	ratelimit.Decider
	set func(ratelimit.Limit)
}

// added returns the events that d gains when its burst grows by n. Only a larger plan adds them.
func (d adjustableDecider) added(n int64) int64 {
	if _, ok := d.Decider.(*ratelimit.Plans); ok {
		return n
	}
	return 0
}

// forKeyedAndPlans runs test in a synctest bubble, once with a Keyed and once with a Plans.
func forKeyedAndPlans(t *testing.T, limit ratelimit.Limit, test func(*testing.T, adjustableDecider), opts ...ratelimit.Option) {
	t.Run("Keyed", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			k := must(ratelimit.NewKeyed(limit, opts...))
			test(t, adjustableDecider{k, func(l ratelimit.Limit) { require.NoError(t, k.SetLimit(l)) }})
		})
	})
	t.Run("Plans", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			var current atomic.Pointer[ratelimit.Plan]
			set := func(l ratelimit.Limit) { current.Store(plan(t, l)) }
			set(limit)
			test(t, adjustableDecider{must(ratelimit.NewPlans(func(context.Context, string) (*ratelimit.Plan, error) { return current.Load(), nil }, opts...)), set})
		})
	})
}

// startWorkers starts 50 workers that call Wait on d until the test ends. The returned function
// sleeps for the given duration and returns the number of events allowed since its previous call.
func startWorkers(t *testing.T, d ratelimit.Decider) (allowedIn func(time.Duration) int64) {
	var allowed atomic.Int64
	var workers sync.WaitGroup
	t.Cleanup(workers.Wait)
	for range 50 {
		workers.Go(func() {
			for ratelimit.Wait(t.Context(), d, "key", 1) == nil {
				allowed.Add(1)
			}
		})
	}
	return func(span time.Duration) int64 {
		synctest.Sleep(span)
		return allowed.Swap(0)
	}
}

func TestWaitWhilePaused(t *testing.T) {
	forKeyedAndPlans(t, ratelimit.PerSecond(1), func(t *testing.T, d adjustableDecider) {
		allowedIn := startWorkers(t, d.Decider)
		assert.EqualValues(t, 11, allowedIn(10500*time.Millisecond))
		d.set(ratelimit.Paused)
		assert.Zero(t, allowedIn(time.Minute))
		d.set(ratelimit.PerSecond(1))
		assert.EqualValues(t, 11, allowedIn(10500*time.Millisecond))
	})
}

func TestWaitAfterLimitChange(t *testing.T) {
	forKeyedAndPlans(t, ratelimit.PerMinute(1), func(t *testing.T, d adjustableDecider) {
		allowedIn := startWorkers(t, d.Decider)
		assert.EqualValues(t, 1, allowedIn(10500*time.Millisecond))
		d.set(ratelimit.PerSecond(10).WithBurst(1))
		assert.InDelta(t, 598, allowedIn(time.Minute), 4)
		d.set(ratelimit.PerMinute(1))
		assert.InDelta(t, 1, allowedIn(time.Minute), 1)
	})
}

// The store's latency makes all workers get rejected concurrently, before any of them has joined
// the queue.
func TestWaitAfterLimitChangeInStore(t *testing.T) {
	forKeyedAndPlans(t, ratelimit.PerMinute(1), func(t *testing.T, d adjustableDecider) {
		allowedIn := startWorkers(t, &storeClient{store: d, latency: time.Millisecond})
		assert.EqualValues(t, 1, allowedIn(10500*time.Millisecond))
		d.set(ratelimit.PerSecond(10))
		assert.InDelta(t, 595+d.added(9), allowedIn(time.Minute), 6)
	})
}

// After the limit is raised, the queue's forecast must use the new rate, even though the workers
// never let the queue drain.
func TestWaitForecastAfterRaise(t *testing.T) {
	forKeyedAndPlans(t, ratelimit.PerSecond(10), func(t *testing.T, d adjustableDecider) {
		store := &storeClient{store: d, latency: 100 * time.Millisecond}
		allowedIn := startWorkers(t, store)
		allowedIn(5 * time.Second)
		d.set(ratelimit.PerSecond(5000))
		allowedIn(10 * time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		assert.NoError(t, ratelimit.Wait(ctx, store, "key", 1))
	})
}

// While Wait is blocked on a Keyed, calls to Allow must not consume the tokens it is waiting for.
func TestWaitIsNotOvertakenByAllow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := must(ratelimit.NewKeyed(ratelimit.PerSecond(10)))
		require.True(t, k.KeyString("key").AllowN(10))
		var others sync.WaitGroup
		defer others.Wait()
		others.Go(func() {
			for range 100 {
				time.Sleep(50 * time.Millisecond)
				k.AllowString("key")
			}
		})
		assert.Equal(t, 500*time.Millisecond, elapsed(func() { assert.NoError(t, ratelimit.Wait(t.Context(), k, "key", 5)) }))
	})
}

// Under overload, callers reach the head of the queue just before their deadline. Wait must not
// consume events for a caller whose deadline will pass before the store responds.
func TestWaitAccountsForStoreLatency(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &storeClient{store: must(ratelimit.NewKeyed(ratelimit.PerSecond(10))), latency: 50 * time.Millisecond}
		var inTime atomic.Int64
		var callers sync.WaitGroup
		for range 800 {
			callers.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				if ratelimit.Wait(ctx, store, "key", 1) == nil && ctx.Err() == nil {
					inTime.Add(1)
				}
			})
			time.Sleep(25 * time.Millisecond)
		}
		callers.Wait()
		assert.GreaterOrEqual(t, inTime.Load(), int64(200), "calls that finished before their deadline in 20 s")
	})
}

func TestWaitThroughputWithBurstOfOne(t *testing.T) {
	forKeyedAndPlans(t, ratelimit.PerSecond(1000).WithBurst(1), func(t *testing.T, d adjustableDecider) {
		assert.InDelta(t, 2001, startWorkers(t, d.Decider)(2*time.Second), 1)
	})
}

// Every 20th clock read takes 3 ms, which simulates late timers on a busy machine. Wait must catch
// up to keep the full rate.
func TestWaitThroughputWithLateTimers(t *testing.T) {
	var readings atomic.Int64
	slow := ratelimit.WithClock(func() time.Duration {
		reading := time.Duration(time.Now().UnixNano())
		if readings.Add(1)%20 == 0 {
			time.Sleep(3 * time.Millisecond)
		}
		return reading
	})
	forKeyedAndPlans(t, ratelimit.PerSecond(500).WithBurst(1), func(t *testing.T, d adjustableDecider) {
		assert.InDelta(t, 990, startWorkers(t, d.Decider)(2*time.Second), 11)
	}, slow)
}

// With ten callers queued at one event per second, a caller with a 10 s timeout must fail
// immediately.
func TestWaitFailsFastBehindLongQueue(t *testing.T) {
	forKeyedAndPlans(t, ratelimit.PerSecond(1), func(t *testing.T, d adjustableDecider) {
		for _, decider := range []ratelimit.Decider{d.Decider, &storeClient{store: d}} {
			var callers sync.WaitGroup
			for range 11 {
				callers.Go(func() { assert.NoError(t, ratelimit.Wait(t.Context(), decider, "key", 1)) })
				synctest.Wait()
			}
			waitWithin := func(timeout time.Duration) error {
				ctx, cancel := context.WithTimeout(t.Context(), timeout)
				defer cancel()
				return ratelimit.Wait(ctx, decider, "key", 1)
			}
			assert.Zero(t, elapsed(func() { assert.ErrorIs(t, waitWithin(10*time.Second), ratelimit.ErrWaitTooLong) }))
			assert.NoError(t, waitWithin(13*time.Second))
			callers.Wait()
			time.Sleep(time.Second)
		}
	})
}

// A queue outlives its first waiter, whose key may be in a buffer that the server then reuses.
func TestWaitWithReusedKeyMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := must(ratelimit.NewKeyed(ratelimit.PerMinute(1)))
		require.True(t, k.AllowString("ann"))
		start := time.Now()
		var waiters sync.WaitGroup
		for range 3 {
			waiters.Go(func() {
				key := []byte("ann")
				assert.NoError(t, ratelimit.Wait(t.Context(), k, unsafe.String(&key[0], len(key)), 1))
				copy(key, "bob")
			})
			synctest.Wait()
		}
		waiters.Wait()
		assert.Equal(t, 3*time.Minute, time.Since(start))
		assert.True(t, k.AllowString("bob"), "bob should not have been charged")
	})
}

// Waiters poll at least once per second. If those polls coincide with the events, the jitter has no
// effect and the process with the lower latency wins every time.
func TestWaitFairnessAtWholeSecondIntervals(t *testing.T) {
	const events = 300
	for _, interval := range []time.Duration{time.Second, 2 * time.Second, 5 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			store := must(ratelimit.NewKeyed(ratelimit.Every(interval).WithBurst(1)))
			ctx, cancel := context.WithCancel(t.Context())
			time.AfterFunc(events*interval, cancel)
			var allowed [2]int
			var processes sync.WaitGroup
			for i, latency := range []time.Duration{100 * time.Microsecond, 2 * time.Millisecond} {
				c := &storeClient{store: store, latency: latency}
				processes.Go(func() {
					for ratelimit.Wait(ctx, c, "key", 1) == nil {
						allowed[i]++
					}
				})
			}
			processes.Wait()
			assert.Greater(t, min(allowed[0], allowed[1]), events/4, "every %v: %v", interval, allowed)
			assert.Greater(t, allowed[0]+allowed[1], events*9/10, "every %v: %v", interval, allowed)
		})
	}
}

// Window algorithms cannot reserve events for the head of the queue, so the queue itself must keep
// a small request from overtaking a large one.
func TestWaitOrderWithMixedCosts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := must(ratelimit.NewKeyed(ratelimit.PerSecond(10), ratelimit.WithAlgorithm(ratelimit.FixedWindow)))
		require.True(t, k.KeyString("key").AllowN(5))
		var large sync.WaitGroup
		defer large.Wait()
		large.Go(func() { assert.NoError(t, ratelimit.Wait(t.Context(), k, "key", 8)) })
		synctest.Wait()
		assert.Equal(t, time.Second, elapsed(func() { assert.NoError(t, ratelimit.Wait(t.Context(), k, "key", 1)) }))
	})
}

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
				if c.want == ratelimit.ErrWaitTooLong {
					must(d.Decide(ctx, "key", d.added(990)))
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
		must(d.Decide(t.Context(), "key", d.added(990)))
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

// The 64 workers wait for estimates that together would take 157 s, and refund 90% of each. No job may
// fail or wait for a minute or more.
func TestWaitWithRefundedEstimates(t *testing.T) {
	for name, wrap := range map[string]func(*ratelimit.Plans) ratelimit.Decider{
		"Plans":   func(p *ratelimit.Plans) ratelimit.Decider { return p },
		"a store": func(p *ratelimit.Plans) ratelimit.Decider { return &storeClient{store: p, latency: time.Millisecond} },
	} {
		synctest.Test(t, func(t *testing.T) {
			tokenPlan := plan(t, ratelimit.PerMinute(100_000))
			tokens := must(ratelimit.NewPlans(func(context.Context, string) (*ratelimit.Plan, error) { return tokenPlan, nil }))
			d := wrap(tokens)
			start := time.Now()
			var begun atomic.Int64
			var workers sync.WaitGroup
			for range 64 {
				workers.Go(func() {
					for begun.Add(1) <= 1000 {
						began := time.Now()
						assert.NoError(t, ratelimit.Wait(t.Context(), d, "model", 4096), name)
						assert.Less(t, time.Since(began), time.Minute, name)
						time.Sleep(2 * time.Second)
						assert.NoError(t, tokens.Refund(t.Context(), "model", 4096-400), name)
					}
				})
			}
			workers.Wait()
			assert.Less(t, time.Since(start), 4*time.Minute, "%s: the limit itself requires three minutes", name)
		})
	}
}

// Wait's forecast must count the full estimates of the callers ahead. If it anticipated their
// refunds, an overload would fill the queue up to the deadline, leaving admitted jobs no time to
// call the model.
func TestWaitWithEstimatesUnderOverload(t *testing.T) {
	const capacity, minutes = 100_000 / 400, 10 // capacity is in jobs per minute
	synctest.Test(t, func(t *testing.T) {
		tokenPlan := plan(t, ratelimit.PerMinute(100_000))
		tokens := must(ratelimit.NewPlans(func(context.Context, string) (*ratelimit.Plan, error) { return tokenPlan, nil }))
		var inTime atomic.Int64
		var jobs sync.WaitGroup
		for range 4 * capacity * minutes {
			jobs.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				if ratelimit.Wait(ctx, tokens, "model", 4096) != nil {
					return
				}
				time.Sleep(2 * time.Second)
				assert.NoError(t, tokens.Refund(t.Context(), "model", 4096-400))
				if ctx.Err() == nil {
					inTime.Add(1)
				}
			})
			time.Sleep(time.Minute / (4 * capacity))
		}
		jobs.Wait()
		assert.GreaterOrEqual(t, inTime.Load(), int64(capacity*minutes))
	})
}
