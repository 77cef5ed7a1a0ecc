package redislimit_test

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/testkit"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
	"github.com/stretchr/testify/require"
)

// changeable is a limiter whose limits can be replaced.
type changeable struct {
	ratelimit.Decider
	setLimits func(...ratelimit.Limit) error
}

// singleKey adapts a Limiter to the Decider interface.
type singleKey struct{ *ratelimit.Limiter }

func (l singleKey) Decide(_ context.Context, _ string, n int64) (ratelimit.Result, error) {
	return l.Take(n), nil
}

// changeables returns every type of limiter that supports the algorithm and the change, by name.
// They all use the store's clock.
func changeables(t *testing.T, s manualClockStore, a ratelimit.Algorithm, before, after []ratelimit.Limit) map[string]changeable {
	start := *s.now
	clock := ratelimit.WithClock(func() time.Duration { return s.now.Sub(start) })

	shared := s.limiter(t, a, before...)
	all := map[string]changeable{"redislimit.Limiter": {shared, shared.SetLimit}}
	if len(before) == 1 && len(after) == 1 {
		single := must[*ratelimit.Limiter](t)(ratelimit.New(before[0], clock, ratelimit.WithAlgorithm(a)))
		all["Limiter"] = changeable{singleKey{single}, func(l ...ratelimit.Limit) error { return single.SetLimit(l[0]) }}
		keyed := must[*ratelimit.Keyed](t)(ratelimit.NewKeyed(before[0], clock, ratelimit.WithAlgorithm(a)))
		all["Keyed"] = changeable{keyed, func(l ...ratelimit.Limit) error { return keyed.SetLimit(l[0]) }}
	}
	if a == ratelimit.TokenBucket {
		plan := must[*ratelimit.Plan](t)(ratelimit.NewPlan(before...))
		plans := must[*ratelimit.Plans](t)(ratelimit.NewPlans(func(string) *ratelimit.Plan { return plan }, clock))
		all["Plans"] = changeable{plans, func(l ...ratelimit.Limit) (err error) {
			plan, err = ratelimit.NewPlan(l...)
			return err
		}}

		sharedPlan := must[*redislimit.Plan](t)(redislimit.NewPlan(before...))
		sharedPlans := must[*redislimit.Plans](t)(redislimit.NewPlans(s, func(string) *redislimit.Plan { return sharedPlan }, s.options()...))
		all["redislimit.Plans"] = changeable{sharedPlans, func(l ...ratelimit.Limit) (err error) {
			sharedPlan, err = redislimit.NewPlan(l...)
			return err
		}}
	}
	return all
}

// limitChange is a change of limits for a key that has used some events.
type limitChange struct {
	before, after []ratelimit.Limit
	used          int64
}

// randomLimitChanges returns changes that add, remove, lengthen and shorten a period, each with usage
// below, at and above the new limit.
//
// Each period is a multiple of the previous one. Otherwise, a slightly longer sliding window on Redis
// can start to decay before the one whose count it inherits, which causes one more rejection.
func randomLimitChanges(rnd *rand.Rand) (changes []limitChange) {
	periods := []time.Duration{time.Second, 10 * time.Second, time.Minute, 2 * time.Minute, time.Hour, 24 * time.Hour}
	pick := rnd.Perm(len(periods))
	for _, order := range [][2]int{{pick[0], pick[1]}, {pick[1], pick[0]}} {
		old := ratelimit.Limit{Events: 10_000, Period: periods[order[0]]}
		other := ratelimit.Limit{Events: 10_000, Period: periods[order[1]]}
		next := ratelimit.Limit{Events: 2 + testkit.Amount[int64](rnd, 100), Period: other.Period}
		for _, used := range []int64{next.Events - 1, next.Events, next.Events + 1 + testkit.Amount[int64](rnd, 9000)} {
			changes = append(changes,
				limitChange{[]ratelimit.Limit{old}, []ratelimit.Limit{old, next}, used},
				limitChange{[]ratelimit.Limit{old, other}, []ratelimit.Limit{next}, used},
				limitChange{[]ratelimit.Limit{old}, []ratelimit.Limit{next}, used},
			)
		}
	}
	return changes
}

// After a change of limits, a lone client that waits for RetryAfter must be allowed.
func TestRetryAfterLimitChange(t *testing.T) {
	var now time.Time
	store := newManualClockStore(t, &now)
	for seed := range testkit.Seeds(t, uint64(scaleDown(t, 4))) {
		rnd := rand.New(rand.NewPCG(seed, 1))
		now = time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC)
		for _, a := range []ratelimit.Algorithm{ratelimit.TokenBucket, ratelimit.FixedWindow, ratelimit.SlidingWindow} {
			rejections := 0
			for i, change := range randomLimitChanges(rnd) {
				limiters := changeables(t, store, a, change.before, change.after)
				for _, name := range slices.Sorted(maps.Keys(limiters)) {
					l := limiters[name]
					key := fmt.Sprint(seed, a, i, name)
					decide := func(n int64) ratelimit.Result { return must[ratelimit.Result](t)(l.Decide(ctx, key, n)) }

					store.advance(time.Duration(rnd.Int64N(int64(24 * time.Hour))).Truncate(time.Millisecond))
					require.True(t, decide(change.used).Allowed)
					store.advance(testkit.Amount(rnd, change.before[0].Period).Truncate(time.Millisecond))
					require.NoError(t, l.setLimits(change.after...))
					for range 2 {
						if r := decide(1); !r.Allowed {
							rejections++
							store.advance(r.RetryAfter)
							require.True(t, decide(1).Allowed, "%s, %v, %v to %v with %d used: rejected again after %v",
								name, a, change.before, change.after, change.used, r.RetryAfter)
						}
					}
				}
			}
			require.Positive(t, rejections, "%v", a)
		}
	}
}
