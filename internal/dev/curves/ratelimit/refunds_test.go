package ratelimit

import (
	"context"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/curves"
	"github.com/distkit/distkit/internal/sleep"
	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/require"
)

// Jobs call an LLM that is limited to 100,000 tokens per minute. They arrive in batches of 64 and
// wait up to a minute for one of 64 workers. As WaitEstimate advises, a worker waits without a
// deadline for an estimated 4,096 tokens, and then refunds all but the 400 it used.
// In the baseline, each worker polls independently.
func TestWaitWithRefunds(t *testing.T) {
	const batch, estimate, cost = 64, 4096, 400
	limit := ratelimit.PerMinute(100_000)
	capacity := float64(limit.Events) / cost / limit.Period.Seconds()

	type limiter interface {
		ratelimit.Decider
		ratelimit.Refunder
	}
	type waiter func(ctx context.Context, d ratelimit.Decider, key string, n int64) error
	jobs := func(w *curves.World, tokens limiter, wait waiter) curves.Program {
		workers := map[string]chan struct{}{busyKey: make(chan struct{}, batch), quietKey: make(chan struct{}, batch)}
		job := func(ctx context.Context, key string) error {
			select {
			case workers[key] <- struct{}{}:
				defer func() { <-workers[key] }()
			case <-time.After(time.Minute):
				return context.DeadlineExceeded
			}
			if err := wait(ctx, tokens, key, estimate); err != nil {
				return err
			}
			time.Sleep(2 * time.Second)
			return tokens.Refund(ctx, key, estimate-cost)
		}
		began := time.Now()
		between := time.Duration(batch / (w.Load * capacity) * float64(time.Second))
		return curves.Program{
			Request: func(ctx context.Context, _ int) error {
				time.Sleep(between - time.Since(began)%between)
				return job(ctx, busyKey)
			},
			Neighbor: func(ctx context.Context, _ int) error { return job(ctx, quietKey) },
		}
	}
	poll := func(ctx context.Context, d ratelimit.Decider, key string, n int64) error {
		for {
			r, err := d.Decide(ctx, key, n)
			if err != nil || r.Allowed {
				return err
			}
			if !sleep.For(ctx, r.RetryAfter) {
				return ctx.Err()
			}
		}
	}
	compare := func(t *testing.T, gate []float64, start func(*testing.T, *curves.World) limiter) {
		curves.Check(t, curves.Curve{
			Distkit:  func(t *testing.T, w *curves.World) curves.Program { return jobs(w, start(t, w), ratelimit.Wait) },
			Plain:    func(t *testing.T, w *curves.World) curves.Program { return jobs(w, start(t, w), poll) },
			Capacity: capacity,
			Limited:  true,
			Distance: ms,
			Duration: 8 * time.Minute,
			Recovery: 2 * time.Minute,
			Gate:     gate,
			Except:   curves.Exception{Reason: stillFilling, Until: 1.1, Wait: 30 * time.Second, Work: 125},
		})
	}

	t.Run("Plans", func(t *testing.T) {
		compare(t, []float64{0.9, 2}, func(t *testing.T, _ *curves.World) limiter {
			plan, err := ratelimit.NewPlan(limit)
			require.NoError(t, err)
			plans, err := ratelimit.NewPlans(func(context.Context, string) (*ratelimit.Plan, error) { return plan, nil })
			require.NoError(t, err)
			return plans
		})
	})
	t.Run("Redis", func(t *testing.T) {
		server := startRedis(t)
		compare(t, []float64{0.9}, func(t *testing.T, w *curves.World) limiter {
			return newShared(t, server.newStore(t, w, fastCommand), limit)
		})
	})
}
