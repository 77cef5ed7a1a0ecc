package gate

import (
	"context"
	"errors"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/internal/receipt"
	"github.com/distkit/distkit/ratelimit/internal/waitline"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func keyed(t *testing.T, limit ratelimit.Limit, opts ...ratelimit.Option) *ratelimit.Keyed {
	k, err := ratelimit.NewKeyed(limit, opts...)
	require.NoError(t, err)
	return k
}

// remoteLimiter simulates a limiter in a remote store. It adds latency to each decision and counts
// the calls.
type remoteLimiter struct {
	*ratelimit.Keyed
	latency      time.Duration
	calls        atomic.Int64
	beforeDecide func() error // if non-nil, called before each decision
}

func (r *remoteLimiter) Decide(ctx context.Context, key string, n int64) (ratelimit.Result, error) {
	r.calls.Add(1)
	time.Sleep(r.latency)
	if r.beforeDecide != nil {
		if err := r.beforeDecide(); err != nil {
			return ratelimit.Result{}, err
		}
	}
	return r.Keyed.Decide(ctx, key, n)
}

// forLocalAndRemote runs f in a synctest bubble, once with an in-memory limiter, which supports
// reservations, and once with a remote one, which must be polled.
func forLocalAndRemote(t *testing.T, limit ratelimit.Limit, f func(t *testing.T, d ratelimit.Decider)) {
	t.Run("in memory", func(t *testing.T) { synctest.Test(t, func(t *testing.T) { f(t, keyed(t, limit)) }) })
	t.Run("remote", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { f(t, &remoteLimiter{Keyed: keyed(t, limit)}) })
	})
	assertNoQueues(t)
}

// If the limit is paused, the head of the queue must not proceed on a reservation made before the
// pause.
func TestPauseDuringWait(t *testing.T) {
	forLocalAndRemote(t, ratelimit.PerSecond(1), func(t *testing.T, d ratelimit.Decider) {
		g := New(d, 0)
		require.True(t, g.Decide(t.Context(), "key", 1).Result.Allowed)
		limiter := d.(interface{ SetLimit(ratelimit.Limit) error })
		time.AfterFunc(time.Millisecond, func() { assert.NoError(t, limiter.SetLimit(ratelimit.Paused)) })
		assert.Equal(t, Decision{Result: ratelimit.Result{RetryAfter: ratelimit.InfDuration}}, g.Wait(t.Context(), "key", 1, time.Minute))
	})
}

func assertNoQueues(t *testing.T) {
	queues, maps := waitline.NumQueues()
	assert.Zero(t, queues)
	assert.Zero(t, maps)
}

// requestGroup starts concurrent requests in a fixed order. Once they finish, took holds the number
// of seconds that each one waited before it was allowed, or -1 if it failed.
type requestGroup struct {
	sync.WaitGroup
	took [10]float64
	n    int
}

func (q *requestGroup) add(ctx context.Context, g *Gate, n int64, maxWait time.Duration) {
	took := &q.took[q.n]
	q.n++
	q.Go(func() {
		start := time.Now()
		*took = -1
		if g.Wait(ctx, "key", n, maxWait).Result.Allowed {
			*took = time.Since(start).Round(time.Millisecond).Seconds()
		}
	})
	synctest.Wait()
}

func (q *requestGroup) result() []float64 {
	q.Wait()
	return q.took[:q.n]
}

func cancelAfter(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithCancel(t.Context())
	time.AfterFunc(d, cancel)
	return ctx
}

func TestQueueAdvancesOnCancel(t *testing.T) {
	forLocalAndRemote(t, ratelimit.PerSecond(1).WithBurst(3), func(t *testing.T, d ratelimit.Decider) {
		g, other := New(d, 0), New(d, 0)
		var q requestGroup
		q.add(t.Context(), g, 3, time.Minute)
		q.add(cancelAfter(t, 1500*time.Millisecond), g, 2, time.Minute) // canceled at the head of the queue
		q.add(t.Context(), g, 3, time.Minute)
		q.add(cancelAfter(t, time.Second), g, 1, time.Minute) // canceled in the middle of the queue
		q.add(t.Context(), other, 1, time.Minute)             // gates with the same Decider share a queue
		q.add(t.Context(), g, 0, time.Minute)
		q.add(t.Context(), g, 4, time.Minute)
		q.add(t.Context(), g, 1, time.Minute)
		assert.Equal(t, []float64{0, -1, 3, -1, 4, 0, -1, 5}, q.result())
	})
}

func TestWaitFailsFast(t *testing.T) {
	forLocalAndRemote(t, ratelimit.PerSecond(1), func(t *testing.T, d ratelimit.Decider) {
		g := New(d, 3)
		var q requestGroup
		for range 4 {
			q.add(t.Context(), g, 1, time.Minute)
		}
		start := time.Now()
		late := g.Wait(t.Context(), "key", 1, 3*time.Second)
		assert.NoError(t, late.Err)
		assert.Equal(t, 4*time.Second, late.Result.RetryAfter.Round(time.Millisecond))
		assert.Equal(t, 4*time.Second, late.Result.ResetAfter.Round(time.Millisecond))

		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		assert.Equal(t, late, g.Wait(ctx, "key", 1, time.Minute))
		assert.Equal(t, ratelimit.InfDuration, g.Wait(ctx, "key", 2, time.Minute).Result.RetryAfter)
		assert.ErrorIs(t, g.Wait(t.Context(), "key", 1, time.Minute).Err, ratelimit.ErrQueueFull)
		assert.True(t, g.Wait(t.Context(), "another", 1, time.Minute).Result.Allowed)
		assert.Zero(t, time.Since(start))
		assert.Equal(t, []float64{0, 1, 2, 3}, q.result())
	})
}

// When the limit is lowered, queued requests that would exceed their maximum wait are rejected
// without being charged.
func TestQueueAfterLimitDecrease(t *testing.T) {
	forLocalAndRemote(t, ratelimit.PerSecond(1), func(t *testing.T, d ratelimit.Decider) {
		g := New(d, 0)
		var q requestGroup
		for _, maxWait := range []time.Duration{1, 30, 5, 30, 5} {
			q.add(t.Context(), g, 1, maxWait*time.Second)
		}
		start := time.Now()
		require.NoError(t, d.(interface{ SetLimit(ratelimit.Limit) error }).SetLimit(ratelimit.Every(10*time.Second)))
		took := q.result()
		assert.Equal(t, []float64{-1, 20, -1}, took[2:])
		assert.Equal(t, 20*time.Second, time.Since(start).Round(time.Millisecond))
	})
}

func TestQueueWithFixedWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // fake time starts at midnight
		g := New(keyed(t, ratelimit.PerMinute(3), ratelimit.WithAlgorithm(ratelimit.FixedWindow)), 0)
		var q requestGroup
		for range 10 {
			q.add(t.Context(), g, 1, 150*time.Second)
		}
		assert.EqualValues(t, -1, q.took[9], "the last request should be rejected immediately")
		assert.Equal(t, []float64{0, 0, 0, 60, 60, 60, 120, 120, 120, -1}, q.result())
	})
}

// The gate must sustain the full rate even if one store call takes as long as 30 events, and make
// at most about two calls per allowed request.
func TestOverloadWithSlowStore(t *testing.T) {
	for _, latency := range []time.Duration{0, time.Millisecond, 300 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			store := &remoteLimiter{Keyed: keyed(t, ratelimit.PerSecond(100)), latency: latency}
			g := New(store, 0)
			start := time.Now()
			var allowed, late atomic.Int64
			var requests sync.WaitGroup
			for range 200 * 20 {
				requests.Go(func() {
					if g.Wait(t.Context(), "key", 1, 3*time.Second).Result.Allowed {
						allowed.Add(1)
						if time.Since(start)/(10*time.Second) == 1 {
							late.Add(1)
						}
					}
				})
				time.Sleep(5 * time.Millisecond)
			}
			requests.Wait()
			t.Logf("%v: %d allowed in the last ten seconds; %d store calls for %d allowed in total", latency, late.Load(), store.calls.Load(), allowed.Load())
			assert.InDelta(t, 1000, late.Load(), 50, latency)
			assert.Less(t, store.calls.Load(), 2*allowed.Load()+100, latency)
		})
	}
}

// Reservations made 3 ms late are backdated, so three requests still get the events that accrued
// during that time.
func TestLateTimersLoseNoEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := keyed(t, ratelimit.Every(time.Millisecond))
		g := New(k, 0)
		require.True(t, k.AllowString("key"))
		start := time.Now()
		time.Sleep(3 * time.Millisecond)
		for range 3 {
			time.Sleep(g.queues.Bucket.Reserve("key", 1, time.Since(start)).Delay())
		}
		assert.InDelta(t, 3*time.Millisecond, time.Since(start), 10)
		assert.False(t, k.AllowString("key"))
	})
}

func TestQueueSurvivesErrorsAndPanics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &remoteLimiter{Keyed: keyed(t, ratelimit.PerSecond(1))}
		down := errors.New("down")
		store.beforeDecide = func() error {
			switch store.calls.Load() {
			case 3:
				panic("of the Decider")
			case 4:
				return down
			}
			return nil
		}
		g := New(store, 0)
		var q requestGroup
		q.add(t.Context(), g, 1, time.Minute)
		q.Go(func() { assert.Panics(t, func() { g.Wait(t.Context(), "key", 1, time.Minute) }) })
		synctest.Wait()
		q.Go(func() { assert.ErrorIs(t, g.Wait(t.Context(), "key", 1, time.Minute).Err, down) })
		synctest.Wait()
		q.add(t.Context(), g, 1, time.Minute)
		assert.Equal(t, []float64{0, 1}, q.result())
		assert.Zero(t, g.queues.Waiting())
	})
	assertNoQueues(t)
}

// Under random costs, timeouts and cancellations, the limit holds, no request exceeds its maximum
// wait, and no waiter is leaked.
func TestRandomRequests(t *testing.T) {
	forLocalAndRemote(t, ratelimit.PerSecond(50).WithBurst(5), func(t *testing.T, d ratelimit.Decider) {
		g := New(d, 40)
		rnd := rand.New(rand.NewPCG(1, 2))
		start := time.Now()
		var allowed [2]atomic.Int64
		var requests sync.WaitGroup
		for range 3000 {
			ctx := cancelAfter(t, time.Duration(rnd.IntN(100))*10*time.Millisecond)
			key := rnd.IntN(2)
			n := rnd.Int64N(7)
			maxWait := time.Duration(rnd.IntN(100)) * 10 * time.Millisecond
			requests.Go(func() {
				arrival := time.Now()
				if d := g.Wait(ctx, strconv.Itoa(key), n, maxWait); d.Result.Allowed {
					assert.LessOrEqual(t, allowed[key].Add(n), 5+int64((time.Since(start)+time.Microsecond)/(20*time.Millisecond)))
				}
				assert.LessOrEqual(t, time.Since(arrival), maxWait)
			})
			time.Sleep(time.Duration(rnd.IntN(2)) * 10 * time.Millisecond)
		}
		busy := time.Since(start)
		requests.Wait()
		assert.Greater(t, float64(allowed[0].Load()), 0.95*50*busy.Seconds())
		assert.Zero(t, g.queues.Waiting())
		time.Sleep(time.Second) // let the cancellation timers fire
	})
}

func TestSpread(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := New(keyed(t, ratelimit.PerSecond(10)), 0)
		const step = 100 * time.Millisecond
		for i := range time.Duration(10) {
			assert.Equal(t, i*step, g.Spread("key", step, step, time.Second))
		}
		for range 100 {
			assert.Less(t, g.Spread("key", step, step, time.Second), time.Second)
		}
		assert.Zero(t, g.Spread("key", step, step, 0))
		time.Sleep(700 * time.Millisecond)
		assert.Equal(t, 3*step, g.Spread("key", step, step, time.Second), "random delays must not count as promises")
		assert.Zero(t, g.Spread("another", step, step, time.Second))

		g.Spread("daily", time.Hour, step, time.Second)
		assert.Zero(t, g.Spread("daily", step, step, time.Second), "promises should be discarded after the key is reset")
	})
}

// onlyDecider hides every method of a limiter except Decide.
type onlyDecider struct{ ratelimit.Decider }

func TestStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limit := ratelimit.PerSecond(10)
		plan, err := ratelimit.NewPlan(ratelimit.PerDay(1000), limit)
		require.NoError(t, err)
		plans, err := ratelimit.NewPlans(func(context.Context, string) (*ratelimit.Plan, error) { return plan, nil })
		require.NoError(t, err)
		for name, d := range map[string]ratelimit.Decider{
			"a bucket":         keyed(t, limit),
			"a plan":           plans,
			"a fixed window":   keyed(t, limit, ratelimit.WithAlgorithm(ratelimit.FixedWindow)),
			"a sliding window": keyed(t, limit, ratelimit.WithAlgorithm(ratelimit.SlidingWindow)),
			"unknown limits":   onlyDecider{keyed(t, limit)},
			"one at a time":    onlyDecider{keyed(t, limit.WithBurst(2))},
		} {
			g := New(d, 0)
			rejection := g.Decide(t.Context(), "key", 2)
			for rejection.Result.Allowed {
				rejection = g.Decide(t.Context(), "key", 2)
			}
			assert.InDelta(t, 200*time.Millisecond, g.Step(t.Context(), "key", 2, rejection.Result), 10, name)
		}
	})
}

// flakyRefunder is a Refunder whose first refund fails. For each call, it records whether the
// context was live and marked the charge as degraded.
type flakyRefunder struct {
	onlyDecider
	degraded []bool
}

func (f *flakyRefunder) Refund(ctx context.Context, _ string, _ int64) error {
	degraded, known := receipt.Degraded(ctx, f, "key")
	f.degraded = append(f.degraded, degraded && known && ctx.Err() == nil)
	if len(f.degraded) == 1 {
		return errors.New("down")
	}
	return nil
}

// For tests with real limiters, see refund_test.go in httplimit, grpclimit and redislimit.
func TestChargeIsRefundedOnce(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	var c Charge
	assert.NoError(t, c.Refund(ctx, "pkg"))

	limiter := new(flakyRefunder)
	r := new(receipt.Receipt).Init(t.Context())
	receipt.SetDegraded(r, limiter, "key", true)
	c.Record(New(limiter, 0), "key", 1, Decision{receipt: r})
	assert.Error(t, c.Refund(ctx, "pkg"))
	assert.NoError(t, c.Refund(ctx, "pkg"))
	assert.NoError(t, c.Refund(ctx, "pkg"))
	assert.Equal(t, []bool{true, true}, limiter.degraded)

	var unsupported Charge
	unsupported.Record(New(onlyDecider{}, 0), "key", 1, Decision{})
	assert.ErrorIs(t, unsupported.Refund(ctx, "pkg"), errors.ErrUnsupported)
}

// When the limit is raised, the head of the queue must notice instead of sleeping for the full hour
// and blocking the requests behind it.
func TestQueueAfterLimitIncrease(t *testing.T) {
	forLocalAndRemote(t, ratelimit.PerHour(1), func(t *testing.T, d ratelimit.Decider) {
		g := New(d, 0)
		var q requestGroup
		for range 4 {
			q.add(t.Context(), g, 1, ratelimit.InfDuration)
		}
		time.Sleep(2500 * time.Millisecond)
		require.NoError(t, d.(interface{ SetLimit(ratelimit.Limit) error }).SetLimit(ratelimit.PerSecond(10)))
		assert.Equal(t, []float64{0, 3, 3, 3}, q.result())
	})
}
