package redislimit_test

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/internal/dev/testkit/rollingtest"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A key makes 50 calls per second, and settles each estimate up to 30 seconds later. No window's usage
// may be below the truth, or above that of a slightly longer window.
func TestRollingLateRefunds(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	withVirtualRedis(t, func(t *testing.T, s *virtualRedis) {
		const events, estimate = 1 << 40, 4000
		limits := []ratelimit.Limit{ratelimit.Per(events, 8*time.Second), ratelimit.Per(events, 32*time.Second)}
		l := s.both(t, limits...)[0]
		readers := []ratelimit.Decider{s.rolling(t, limits[0]), s.rolling(t, limits[1])}
		rnd := rand.New(rand.NewPCG(1, 0))
		var truth rollingtest.Oracle
		due := map[int][]int{}
		for step := range testkit.Size(t, 1800, 2500) {
			time.Sleep(20 * time.Millisecond)
			truth.Calls = append(truth.Calls, rollingtest.Call{At: l.Now(), N: estimate})
			takeK(t, l, estimate)
			settleAt := step + rnd.IntN(1500)
			due[settleAt] = append(due[settleAt], step)
			for _, i := range due[step] {
				c := &truth.Calls[i]
				c.N = rnd.Int64N(3) * 500
				require.NoError(t, l.RefundCharge(ctx, "k", estimate-c.N, c.At))
			}

			limit := limits[step%2]
			used := events - takeK(t, readers[step%2], 0).Remaining
			least, _ := truth.Usage(limit, time.Now())
			most, _ := truth.Usage(limit, time.Now().Add(-limit.Period/14))
			require.GreaterOrEqual(t, used, least, "step %d", step)
			require.LessOrEqual(t, used, most, "step %d", step)
		}
	})
}

// A refund that takes longer to reach Redis than its charge did must not remove the next call's entry.
func TestRollingSlowRefund(t *testing.T) {
	withVirtualRedis(t, func(t *testing.T, s *virtualRedis) {
		l := s.rolling(t, ratelimit.PerMinute(2))
		charged := l.Now()
		takeK(t, l, 1)
		time.Sleep(30 * time.Second)
		takeK(t, l, 1)
		s.latency = time.Second
		require.NoError(t, l.RefundCharge(ctx, "k", 1, charged))
		assert.Equal(t, ratelimit.Result{Allowed: true, Limit: 2, Remaining: 1, ResetAfter: 57 * time.Second}, takeK(t, l, 0))
	})
}

// A refund with a slightly early time must remove its own call, not an earlier or later one.
func TestRollingInexactChargeTime(t *testing.T) {
	for _, late := range []time.Duration{-10 * time.Second, 0} {
		withVirtualRedis(t, func(t *testing.T, s *virtualRedis) {
			for _, l := range s.both(t, ratelimit.PerMinute(100), ratelimit.PerHour(100)) {
				takeK(t, l, 10)
				time.Sleep(time.Minute)
				takeK(t, l, 90)
				require.NoError(t, l.RefundCharge(ctx, "k", 30, l.Now().Add(late)))
				stored := time.UnixMicro(l.Now().Add(late).UnixMicro())
				time.Sleep(5 * time.Minute)
				require.True(t, takeK(t, l, 30).Allowed)
				require.NoError(t, l.RefundCharge(ctx, "k", 60, stored))
				want := ratelimit.Result{Index: 1, Limit: 100, Remaining: 60, RetryAfter: 54 * time.Minute, ResetAfter: time.Hour}
				assert.Equal(t, want, takeK(t, l, 70), "%v late", late)
			}
		})
	}
}

// A refund must finish even if its caller gives up, and each round trip adds more than 1,000 entries.
func TestRollingRefundFinishes(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	withVirtualRedis(t, func(t *testing.T, s *virtualRedis) {
		const events, callsPerTrip = 1_000_000, 1100
		others := s.rolling(t, ratelimit.PerHour(events))
		charged := others.Now()
		takeK(t, others, 7)

		canceled, cancel := context.WithCancel(ctx)
		defer cancel()
		busy, trips := *s, 0
		busy.beforeScript = func() {
			cancel()
			trips++
			for i := 0; i < callsPerTrip && trips <= 4; i++ {
				time.Sleep(time.Microsecond)
				takeK(t, others, 1)
			}
		}
		require.NoError(t, busy.rolling(t, ratelimit.PerHour(events)).RefundCharge(canceled, "k", 7, charged))
		assert.Equal(t, 3, trips)
		assert.EqualValues(t, events-trips*callsPerTrip, takeK(t, others, 0).Remaining)
	})
}

// The running total wraps within the one-second retention, so new members equal expired ones.
func TestRollingRepeatedMembers(t *testing.T) {
	withVirtualRedis(t, func(t *testing.T, s *virtualRedis) {
		l := s.rolling(t, ratelimit.Per(1<<48, time.Millisecond))
		for range 100 {
			time.Sleep(time.Millisecond)
			require.NoError(t, l.Charge(ctx, "k", 1<<47))
			require.True(t, takeK(t, l, 5).Allowed)
			require.NoError(t, l.RefundCharge(ctx, "k", 5, l.Now()))
			require.Equal(t, int64(1<<47), takeK(t, l, 0).Remaining)
		}
	})
}

// A Redis that is out of memory must reject new events, but write back the entries that a refund erases.
func TestRollingRefundAtMaxmemory(t *testing.T) {
	s := startServer(t)
	l := newRolling(t, s.client, []ratelimit.Limit{ratelimit.PerHour(1000)})
	for _, calls := range []int64{1, 10, 200} {
		for _, charged := range []time.Time{{}, l.Now().Add(-time.Minute)} {
			for range calls {
				takeK(t, l, 1000/calls)
			}
			s.do(t, "CONFIG SET maxmemory 1")
			assert.NoError(t, l.RefundCharge(ctx, "k", 7, charged), "%d calls", calls)
			_, err := l.Decide(ctx, "k", 1)
			assert.ErrorContains(t, err, "OOM", "%d calls", calls)
			s.do(t, "CONFIG SET maxmemory 0")
			assert.EqualValues(t, 7, takeK(t, l, 0).Remaining, "%d calls", calls)
			require.NoError(t, l.Reset(ctx, "k"))
		}
	}
}

// refundHistory charges and refunds mixed costs from many goroutines on the real clock, and keeps the
// exact history. Nothing expires during a test.
type refundHistory struct {
	keys  int
	steps atomic.Int64
	mu    sync.Mutex
	calls map[string][]*rollingtest.Call // each call's time is taken before Decide, and N excludes refunds
}

var refundHistoryLimits = []ratelimit.Limit{ratelimit.PerHour(1 << 40), ratelimit.PerDay(1 << 41)}

// start runs four workers per limiter until stop is called. Each limiter must have refundHistoryLimits.
func (h *refundHistory) start(t *testing.T, limiters ...*redislimit.Rolling) (stop func()) {
	h.calls = map[string][]*rollingtest.Call{}
	var stopped atomic.Bool
	var wg sync.WaitGroup
	for worker := range 4 * len(limiters) {
		wg.Go(func() {
			h.work(t, limiters[worker/4], rand.New(rand.NewPCG(uint64(worker), 0)), &stopped)
		})
	}
	stop = func() {
		stopped.Store(true)
		wg.Wait()
	}
	t.Cleanup(stop)
	return stop
}

// work sends half of its calls to key 0, whose log grows long enough to be merged. It refunds the
// other keys' calls immediately, so their logs often become empty.
func (h *refundHistory) work(t *testing.T, l *redislimit.Rolling, rnd *rand.Rand, stopped *atomic.Bool) {
	var unsettled []*rollingtest.Call
	for ; !stopped.Load(); h.steps.Add(1) {
		key := strconv.Itoa(rnd.IntN(2) * rnd.IntN(h.keys))
		call := &rollingtest.Call{At: l.Now(), N: 1 + rnd.Int64N([]int64{1, 10, 5000, 1 << 24}[rnd.IntN(4)])}
		r, err := l.Decide(ctx, key, call.N)
		assert.NoError(t, err)
		assert.True(t, r.Allowed)
		h.mu.Lock()
		h.calls[key] = append(h.calls[key], call)
		h.mu.Unlock()

		refund := call.N
		if key == "0" {
			unsettled = append(unsettled, call)
			call = unsettled[rnd.IntN(len(unsettled))]
			refund = min(call.N, rnd.Int64N(2*call.N+1))
		}
		assert.NoError(t, l.RefundCharge(ctx, key, refund, call.At))
		call.N -= refund
	}
}

// wait blocks until the workers have made n more calls.
func (h *refundHistory) wait(t *testing.T, n int64) {
	n += h.steps.Load()
	eventually(t, func() bool { return h.steps.Load() >= n })
}

// check compares the logs in Redis with the history. Their totals must be equal, and no event may be
// logged earlier than it happened, which would let it expire early.
func (h *refundHistory) check(t *testing.T, c redis.Cmdable, prefix string) {
	for key, calls := range h.calls {
		entries := must[[]redis.Z](t)(c.ZRangeWithScores(ctx, prefix+key+"{}rolling", 0, -1).Result())
		events := make([]int64, len(entries))
		var total, logged, kept int64
		for i, e := range entries {
			var before int64
			must[int](t)(fmt.Sscan(e.Member.(string), &before, &events[i]))
			require.Equal(t, total, before, "key %s: running total of entry %d", key, i)
			total += events[i]
		}

		slices.SortFunc(calls, func(a, b *rollingtest.Call) int { return cmp.Compare(b.At.UnixMicro(), a.At.UnixMicro()) })
		next := len(entries) - 1
		for _, call := range calls {
			for ; next >= 0 && int64(entries[next].Score) >= call.At.UnixMicro(); next-- {
				logged += events[next]
			}
			kept += call.N
			require.GreaterOrEqual(t, logged, kept, "key %s: events since %v", key, call.At)
		}
		assert.Equal(t, kept, total, "key %s", key)
	}
}

func TestRollingConcurrentRefunds(t *testing.T) {
	c, prefix := connect(t)
	newServer := func() *redislimit.Rolling {
		return newRolling(t, c, refundHistoryLimits, redislimit.WithPrefix(prefix))
	}
	h := refundHistory{keys: 20}
	stop := h.start(t, newServer(), newServer(), newServer())
	h.wait(t, testkit.Size[int64](t, 500, 2000))
	stop()
	h.check(t, c, prefix)
}
