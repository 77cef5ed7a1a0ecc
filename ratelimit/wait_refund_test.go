package ratelimit_test

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/assert"
)

// waitForEstimate waits until ctx ends, but hides its deadline from Wait.
func waitForEstimate(ctx context.Context, tokens ratelimit.Decider, estimate int64) error {
	noDeadline, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, cancel)()
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := ratelimit.Wait(noDeadline, tokens, "model", estimate); err != nil {
		return cmp.Or(ctx.Err(), err)
	}
	return nil
}

// A client of a language model waits for the most that a call can cost, and gives back the rest.
func ExampleWait_refund() {
	const estimate = 4096
	callModel := func(context.Context) (used int64) { return 400 }

	plan, err := ratelimit.NewPlan(ratelimit.PerMinute(100_000))
	if err != nil {
		panic(err)
	}
	tokens, err := ratelimit.NewPlans(func(string) *ratelimit.Plan { return plan })
	if err != nil {
		panic(err)
	}
	job := func(ctx context.Context) error { // for any number of workers
		if err := waitForEstimate(ctx, tokens, estimate); err != nil {
			return err
		}
		used := callModel(ctx)
		if used > estimate {
			return tokens.Charge(ctx, "model", used-estimate)
		}
		return tokens.Refund(context.WithoutCancel(ctx), "model", estimate-used) // also after a timeout
	}

	for range 100 {
		if err := job(context.Background()); err != nil {
			panic(err)
		}
	}
	fmt.Println("100 jobs are done, although the burst holds only", 100_000/estimate, "estimates")
	// Output:
	// 100 jobs are done, although the burst holds only 24 estimates
}

// 64 workers wait for estimates that would take 157 s together, and refund nine tenths of them.
func TestTheRecipeForEstimatesLosesNoJob(t *testing.T) {
	for name, wrap := range map[string]func(*ratelimit.Plans) ratelimit.Decider{
		"Plans":   func(p *ratelimit.Plans) ratelimit.Decider { return p },
		"a store": func(p *ratelimit.Plans) ratelimit.Decider { return &storeClient{store: p, latency: time.Millisecond} },
	} {
		synctest.Test(t, func(t *testing.T) {
			tokensAMinute := plan(t, ratelimit.PerMinute(100_000))
			tokens := must(ratelimit.NewPlans(func(string) *ratelimit.Plan { return tokensAMinute }))
			d := wrap(tokens)
			start := time.Now()
			var begun, failed atomic.Int64
			var workers sync.WaitGroup
			for range 64 {
				workers.Go(func() {
					for begun.Add(1) <= 1000 {
						ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
						if waitForEstimate(ctx, d, 4096) == nil {
							time.Sleep(2 * time.Second)
							assert.NoError(t, tokens.Refund(ctx, "model", 4096-400))
						} else {
							failed.Add(1)
						}
						cancel()
					}
				})
			}
			workers.Wait()
			assert.Zero(t, failed.Load(), name)
			assert.Less(t, time.Since(start), 4*time.Minute, "%s: the limit needs three minutes", name)
		})
	}
}

func TestTheRecipeForEstimatesEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tokensAMinute := plan(t, ratelimit.PerMinute(100_000))
		tokens := must(ratelimit.NewPlans(func(string) *ratelimit.Plan { return tokensAMinute }))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		assert.NoError(t, waitForEstimate(ctx, tokens, 100_000))
		assert.ErrorIs(t, ratelimit.Wait(ctx, tokens, "model", 4096), ratelimit.ErrWaitTooLong)

		start := time.Now()
		assert.ErrorIs(t, waitForEstimate(ctx, tokens, 4096), context.DeadlineExceeded)
		assert.Equal(t, time.Second, time.Since(start))
		assert.ErrorIs(t, waitForEstimate(ctx, tokens, 1), context.DeadlineExceeded, "although a token is left")
	})
}
