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

// In these scenarios, one deadline covers both the wait and the work that follows it, so a queue
// that grows until the deadline has no goodput.
const (
	requestTimeout = 2 * time.Second
	workTime       = 200 * ms
)

func work(ctx context.Context, w *curves.World) error {
	defer w.Begin()()
	sleep.For(ctx, workTime)
	return ctx.Err()
}

// waitAndWork returns the baseline, which waits up to maxWait for a Limiter.
func waitAndWork(maxWait time.Duration) program {
	return func(t *testing.T, w *curves.World, limit ratelimit.Limit) curves.Program {
		limiter, err := ratelimit.New(limit)
		require.NoError(t, err)
		return curves.Program{Request: func(ctx context.Context, _ int) error {
			waitCtx, cancel := context.WithTimeout(ctx, maxWait)
			defer cancel()
			if err := limiter.Wait(waitCtx); err != nil {
				return err
			}
			return work(ctx, w)
		}}
	}
}

// As NewQueue advises, a full queue drains in half the timeout.
func TestQueue(t *testing.T) {
	distkit := func(t *testing.T, w *curves.World, limit ratelimit.Limit) curves.Program {
		interval := limit.Period / time.Duration(limit.Events)
		queue, err := ratelimit.NewQueue(limit, int(requestTimeout/2/interval))
		require.NoError(t, err)
		return curves.Program{Request: func(ctx context.Context, _ int) error {
			if err := queue.Wait(ctx); err != nil {
				return err
			}
			return work(ctx, w)
		}}
	}
	check(t, distkit, waitAndWork(requestTimeout/2), map[string]curves.Curve{
		"10 a second": {Limited: true, Deadline: requestTimeout, Recovery: 2 * requestTimeout, Gate: []float64{4}},
	})
}

// As WaitEstimate advises, the wait has its own deadline. The estimates are exact, so no refunds
// shorten the queue.
func TestWaitEstimate(t *testing.T) {
	distkit := func(t *testing.T, w *curves.World, limit ratelimit.Limit) curves.Program {
		keyed := newKeyed(t, limit)
		return curves.Program{Request: func(ctx context.Context, _ int) error {
			waitCtx, cancel := context.WithTimeout(ctx, requestTimeout/2)
			defer cancel()
			settle, err := ratelimit.WaitEstimate(waitCtx, keyed, busyKey, 1)
			if err != nil {
				return err
			}
			if err := work(ctx, w); err != nil {
				return err
			}
			return settle(1)
		}}
	}
	check(t, distkit, waitAndWork(requestTimeout/2), map[string]curves.Curve{
		"10 a second": {Limited: true, Deadline: requestTimeout, Recovery: 2 * requestTimeout, Gate: []float64{4}},
	})
}
