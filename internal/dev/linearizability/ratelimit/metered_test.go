package ratelimit

import (
	"context"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/require"
)

// The tests in this file reuse four of the bucket model's operation kinds with different meanings.
const (
	opDecide  = opTake
	opCharge  = opReserve
	opRefund  = opCancel
	opRelease = opReset
)

// counterModel returns a model whose state is a single usage count. step returns the next state and
// the remaining capacity, or -1 for a rejection. The latter must equal outcome.granted.
func counterModel(step func(used int64, o op) (next, left int64)) porcupine.Model {
	return porcupine.Model{
		Init: func() any { return int64(0) },
		Step: func(state, input, output any) (bool, any) {
			next, left := step(state.(int64), input.(op))
			return left == output.(outcome).granted, next
		},
	}
}

// counterOutcome converts r to the form that counterModel expects.
func counterOutcome(r ratelimit.Result) outcome {
	if !r.Allowed {
		return outcome{granted: -1}
	}
	return outcome{granted: r.Remaining}
}

// With the clock stopped, buckets and quotas both act as usage counters, which Charge can raise
// above the limit.
func TestChargesAreLinearizable(t *testing.T) {
	const limit = 8
	model := counterModel(func(used int64, o op) (next, left int64) {
		switch {
		case o.kind == opCharge:
			return used + o.n, 0
		case o.kind == opRefund:
			return max(0, used-o.n), 0
		case used+o.n > limit:
			return used, -1
		}
		return used + o.n, limit - used - o.n
	})
	stopped := ratelimit.WithClock(func() time.Duration { return 0 })
	onePlan := must(ratelimit.NewPlan(ratelimit.PerSecond(limit)))
	ctx := context.Background()

	for seed := range uint64(100) {
		for _, c := range []ratelimit.Charger{
			must(ratelimit.NewKeyed(ratelimit.PerSecond(limit), stopped)),
			must(ratelimit.NewPlans(func(context.Context, string) (*ratelimit.Plan, error) { return onePlan, nil }, stopped)),
			must(ratelimit.NewQuotas(func(context.Context, string) (ratelimit.Quota, error) { return ratelimit.Daily(limit, time.UTC), nil }, stopped)),
		} {
			rnd := rand.New(rand.NewPCG(seed, 5))
			var plans [][]op
			for i := range modelClients {
				plans = append(plans, plan(rnd, i, 12, []opKind{opDecide, opDecide, opCharge, opRefund, opRefund}, 0, 1, 1))
			}
			history := record(plans, func(int) func(op) outcome {
				return func(o op) (out outcome) {
					switch o.kind {
					case opCharge:
						must(0, c.Charge(ctx, "key", o.n))
					case opRefund:
						must(0, c.Refund(ctx, "key", o.n))
					default:
						out = counterOutcome(must(c.Decide(ctx, "key", o.n)))
					}
					return out
				}
			})
			require.True(t, porcupine.CheckOperations(model, history), "%T, seed %d", c, seed)
		}
	}
}

func TestSlotsAreLinearizable(t *testing.T) {
	const size = 3
	model := counterModel(func(used int64, o op) (next, left int64) {
		switch {
		case o.kind == opRelease:
			return used - 1, 0
		case used == size:
			return used, -1
		}
		return used + 1, size - used - 1
	})

	for seed := range uint64(200) {
		rnd := rand.New(rand.NewPCG(seed, 6))
		slots := must(ratelimit.NewSlots(func(context.Context, string) (int, error) { return size, nil }))
		var plans [][]op
		for i := range modelClients {
			plans = append(plans, plan(rnd, i, 16, []opKind{opDecide, opRelease}, 0, 1, 1))
		}
		history := record(plans, func(int) func(op) outcome {
			var releases []func()
			return func(o op) outcome {
				if o.kind == opDecide {
					release, r, _ := slots.Acquire(context.Background(), "key")
					if r.Allowed {
						releases = append(releases, release)
					}
					return counterOutcome(r)
				}
				if len(releases) == 0 {
					return outcome{}
				}
				releases[0]()
				releases[0]()
				releases = releases[1:]
				return outcome{ok: true}
			}
		})
		history = slices.DeleteFunc(history, func(o porcupine.Operation) bool { // drop releases by clients that held no slot
			return o.Input.(op).kind == opRelease && !o.Output.(outcome).ok
		})
		require.True(t, porcupine.CheckOperations(model, history), "seed %d", seed)
	}
}
