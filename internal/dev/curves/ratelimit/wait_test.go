package ratelimit

import (
	"context"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/curves"
	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/require"
)

// Jobs wait, up to their deadlines, on a limit with a burst of 1. The baseline makes a reservation
// and sleeps until it is due.
func TestWait(t *testing.T) {
	distkit := func(t *testing.T, _ *curves.World, limit ratelimit.Limit) curves.Program {
		plan, err := ratelimit.NewPlan(limit.WithBurst(1))
		require.NoError(t, err)
		plans, err := ratelimit.NewPlans(func(context.Context, string) (*ratelimit.Plan, error) { return plan, nil })
		require.NoError(t, err)
		return forBothKeys(func(ctx context.Context, key string) error { return ratelimit.Wait(ctx, plans, key, 1) })
	}
	plain := func(t *testing.T, _ *curves.World, limit ratelimit.Limit) curves.Program {
		keyed := newKeyed(t, limit.WithBurst(1))
		return forBothKeys(func(ctx context.Context, key string) error { return keyed.WaitString(ctx, key, 1) })
	}
	check(t, distkit, plain, map[string]curves.Curve{
		"1 a minute": {Limited: true, Deadline: 10 * time.Minute, Recovery: 20 * time.Minute, Gate: []float64{4}},
		"10 a second": {
			Limited: true, Deadline: 2 * time.Second, Recovery: 4 * time.Second, Gate: []float64{0.9, 4},
		},
		"2000 a second": {Limited: true, Deadline: 100 * ms, Recovery: 200 * ms},
	})
}
