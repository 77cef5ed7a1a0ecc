package ratelimit_test

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/testkit"
	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/assert"
)

// This runs ExampleWait_refund as a batch job against a provider that enforces its limit. The default
// burst overshoots a window, but must lose only a few jobs. A 10% burst must lose none.
func TestWaitWithEstimatesAndProviderLimit(t *testing.T) {
	const jobs = 1000
	algorithms := []ratelimit.Algorithm{ratelimit.TokenBucket, ratelimit.FixedWindow, ratelimit.SlidingWindow}
	for seed := range testkit.Seeds(t, uint64(9)) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		algorithm := algorithms[seed%3]
		perMinute := 100_000 + 10_000*rnd.Int64N(5)
		used := 2000 + rnd.Int64N(2000)
		workers := 16 + rnd.IntN(64)
		latency := time.Duration(1+rnd.IntN(10)) * time.Second
		run := func(limit ratelimit.Limit) (failed int) {
			synctest.Test(t, func(t *testing.T) {
				provider := must(ratelimit.NewKeyed(ratelimit.PerMinute(perMinute), ratelimit.WithAlgorithm(algorithm)))
				callModel := func(ctx context.Context) (int64, error) {
					if !must(provider.Decide(ctx, "account", used)).Allowed {
						return 0, errRateLimited
					}
					time.Sleep(latency)
					return used, nil
				}
				tokenPlan := plan(t, limit)
				tokens := must(ratelimit.NewPlans(func(string) *ratelimit.Plan { return tokenPlan }))
				var took time.Duration
				failed, took = testkit.RunJob(jobs, workers, func(int) error { return runJob(t.Context(), tokens, callModel) })
				assert.Less(t, took.Minutes(), 1.3*float64(jobs*used)/float64(perMinute), limit)
			})
			return failed
		}

		if failed := run(ratelimit.PerMinute(perMinute)); algorithm == ratelimit.TokenBucket {
			assert.Zero(t, failed)
		} else {
			assert.Less(t, failed, jobs/10)
		}
		assert.Zero(t, run(ratelimit.PerMinute(perMinute*9/10).WithBurst(perMinute/10)))
	}
}

// This tests the pattern in ExampleWait_refund. The 64 workers wait for estimates that together
// would take 157 s, and refund 90% of each. No job may fail or wait for a minute or more.
func TestWaitWithRefundedEstimates(t *testing.T) {
	for name, wrap := range map[string]func(*ratelimit.Plans) ratelimit.Decider{
		"Plans":   func(p *ratelimit.Plans) ratelimit.Decider { return p },
		"a store": func(p *ratelimit.Plans) ratelimit.Decider { return &storeClient{store: p, latency: time.Millisecond} },
	} {
		synctest.Test(t, func(t *testing.T) {
			tokenPlan := plan(t, ratelimit.PerMinute(100_000))
			tokens := must(ratelimit.NewPlans(func(string) *ratelimit.Plan { return tokenPlan }))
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
		tokens := must(ratelimit.NewPlans(func(string) *ratelimit.Plan { return tokenPlan }))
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
