package gate

import (
	"cmp"
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Another process competes for all of a key's events, and the gate needs half of them. If the gate
// added jitter as ratelimit.Wait does, it would often lose the race, and its requests would fail.
func TestOtherCallersDoNotStarveGate(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	others := map[string]func(context.Context, ratelimit.Decider) error{
		"a worker that waits": func(ctx context.Context, d ratelimit.Decider) error {
			return ratelimit.Wait(ctx, d, "key", 1)
		},
		"20 non-blocking calls per second": func(ctx context.Context, d ratelimit.Decider) error {
			time.Sleep(time.Duration(random.IntN(100_000)) * time.Microsecond)
			_, err := d.Decide(ctx, "key", 1)
			return cmp.Or(err, ctx.Err())
		},
	}
	for name, call := range others {
		synctest.Test(t, func(t *testing.T) {
			shared := keyed(t, ratelimit.PerSecond(2))
			ctx, cancel := context.WithCancel(t.Context())
			var other sync.WaitGroup
			defer other.Wait()
			defer cancel()
			store := &remoteLimiter{Keyed: shared, latency: time.Millisecond}
			other.Go(func() {
				for call(ctx, store) == nil {
				}
			})

			g := New(&remoteLimiter{Keyed: shared, latency: time.Millisecond}, 0)
			var served atomic.Int64
			var requests sync.WaitGroup
			for range 400 {
				time.Sleep(1030 * time.Millisecond)
				requests.Go(func() {
					if g.Wait(ctx, "key", 1, time.Second).Result.Allowed {
						served.Add(1)
					}
				})
			}
			requests.Wait()
			assert.Greater(t, served.Load(), int64(390), name)
		})
	}
}

// Callers of ratelimit.Wait share the gate's queue. They need 4 s, so a request with a maximum wait
// of 2 s fails immediately.
func TestGateForecastIncludesWaitCallers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shared := keyed(t, ratelimit.PerSecond(1000))
		require.NoError(t, ratelimit.Wait(t.Context(), shared, "key", 1000))
		var workers sync.WaitGroup
		defer workers.Wait()
		for range 8 {
			workers.Go(func() { assert.NoError(t, ratelimit.Wait(t.Context(), shared, "key", 500)) })
		}
		synctest.Wait()

		began := time.Now()
		d := New(shared, 0).Wait(t.Context(), "key", 10, 2*time.Second)
		assert.False(t, d.Result.Allowed)
		assert.Equal(t, 4010*time.Millisecond, d.Result.RetryAfter)
		assert.Zero(t, time.Since(began))
	})
}

// The gate's queued requests need 8 s, so ratelimit.Wait fails immediately if its deadline is any
// sooner.
func TestWaitForecastIncludesGateRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shared := keyed(t, ratelimit.PerSecond(1000))
		require.NoError(t, ratelimit.Wait(t.Context(), shared, "key", 1000))
		g := New(shared, 0)
		var requests sync.WaitGroup
		defer requests.Wait()
		for range 20 {
			requests.Go(func() { assert.True(t, g.Wait(t.Context(), "key", 400, time.Minute).Result.Allowed) })
		}
		synctest.Wait()

		began := time.Now()
		short, cancel := context.WithTimeout(t.Context(), 7900*time.Millisecond)
		defer cancel()
		assert.ErrorIs(t, ratelimit.Wait(short, shared, "key", 1), ratelimit.ErrWaitTooLong)
		assert.Zero(t, time.Since(began))

		long, cancel := context.WithTimeout(t.Context(), 8100*time.Millisecond)
		defer cancel()
		assert.NoError(t, ratelimit.Wait(long, shared, "key", 1))
	})
}

func TestInMemoryLimitersArePolledOnTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // fake time starts at midnight
		plan, err := ratelimit.NewPlan(ratelimit.Every(300 * time.Millisecond))
		require.NoError(t, err)
		plans, err := ratelimit.NewPlans(func(context.Context, string) (*ratelimit.Plan, error) { return plan, nil })
		require.NoError(t, err)
		quotas, err := ratelimit.NewQuotas(func(context.Context, string) (ratelimit.Quota, error) { return ratelimit.Daily(1, time.UTC), nil })
		require.NoError(t, err)
		window := keyed(t, ratelimit.PerSecond(1), ratelimit.WithAlgorithm(ratelimit.FixedWindow))

		time.Sleep(24*time.Hour - 300*time.Millisecond)
		var groups [3]requestGroup
		for i, d := range []ratelimit.Decider{plans, quotas, window} {
			for range 2 {
				groups[i].add(t.Context(), New(d, 0), 1, time.Minute)
			}
		}
		for i := range groups {
			assert.Equal(t, []float64{0, 0.3}, groups[i].result(), "limiter %d", i)
		}
	})
}
