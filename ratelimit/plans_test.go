package ratelimit_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func plan(t testing.TB, limits ...ratelimit.Limit) *ratelimit.Plan {
	t.Helper()
	p, err := ratelimit.NewPlan(limits...)
	require.NoError(t, err)
	return p
}

// Each customer is limited by their own plan. Changing plans preserves usage.
func TestPlans(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		free := plan(t, ratelimit.PerMinute(60))
		pro := plan(t, ratelimit.PerMinute(600), ratelimit.PerDay(10_000))
		open := plan(t, ratelimit.Unlimited)
		planOf := map[string]*ratelimit.Plan{"alice": free, "bob": pro}
		p, err := ratelimit.NewPlans(func(_ context.Context, key string) (*ratelimit.Plan, error) { return planOf[key], nil })
		require.NoError(t, err)
		take := func(key string, n int64) ratelimit.Result {
			r, err := p.Decide(t.Context(), key, n)
			require.NoError(t, err)
			return r
		}
		assert.False(t, take("alice", 61).Allowed)
		assert.True(t, take("bob", 600).Allowed)
		assert.True(t, take("alice", 60).Allowed)
		assert.False(t, take("alice", 1).Allowed)

		planOf["alice"] = pro
		assert.True(t, take("alice", 540).Allowed, "an upgrade adds the difference between the plans")
		r := take("alice", 1)
		assert.False(t, r.Allowed, "an upgrade must not erase earlier usage")
		assert.Equal(t, 100*time.Millisecond, r.RetryAfter, "the new rate should apply immediately")
		time.Sleep(time.Second)
		assert.True(t, take("alice", 10).Allowed)
		assert.False(t, take("alice", 1).Allowed)
		planOf["alice"] = free
		assert.False(t, take("alice", 1).Allowed)
		planOf["alice"] = open
		assert.True(t, take("alice", 1e12).Allowed)
		planOf["alice"] = free
		assert.False(t, take("alice", 1).Allowed, "debt must survive an unlimited plan")
		time.Sleep(10 * time.Second)
		assert.Equal(t, int64(9), take("alice", 1).Remaining)

		require.NoError(t, p.Refund(t.Context(), "alice", 1))
		assert.Equal(t, int64(10), take("alice", 0).Remaining)
		p.Reset("alice")
		assert.Equal(t, int64(60), take("alice", 0).Remaining)
		assert.Equal(t, free.Limits(), must(p.LimitsOf(t.Context(), "alice")))

		_, err = p.Decide(t.Context(), "stranger", 1)
		assert.ErrorIs(t, err, ratelimit.ErrNoPlan)
		_, err = p.Peek(t.Context(), "stranger")
		assert.ErrorIs(t, err, ratelimit.ErrNoPlan)
		_, err = p.LimitsOf(t.Context(), "stranger")
		assert.ErrorIs(t, err, ratelimit.ErrNoPlan)
	})
}

// Switching plans constantly cannot be used to gain events. The customer gets at most one burst
// plus the combined refill of the limits.
func TestPlansFrequentChanges(t *testing.T) {
	testkit.NotUnderRace(t)
	for seed := range uint64(8) {
		rnd := rand.New(rand.NewPCG(seed, 7))
		plans := []*ratelimit.Plan{
			plan(t, ratelimit.PerMinute(60)), plan(t, ratelimit.PerMinute(100).WithBurst(20), ratelimit.PerDay(500)),
			plan(t, ratelimit.PerDay(400), ratelimit.PerSecond(2)), plan(t, ratelimit.PerHour(120).WithBurst(50)),
		}
		now := time.Now()
		current := plans[0]
		p, err := ratelimit.NewPlans(func(context.Context, string) (*ratelimit.Plan, error) { return current, nil })
		require.NoError(t, err)
		allowed := 0.0
		start := now
		for range 5000 {
			current = plans[rnd.IntN(len(plans))]
			if r, err := p.DecideAt(t.Context(), now, "alice", 1); assert.NoError(t, err) && r.Allowed {
				allowed++
			}
			require.LessOrEqual(t, allowed, 60+now.Sub(start).Seconds()*(100.0/60+2+120.0/3600)+1)
			now = now.Add(time.Duration(rnd.IntN(200)) * time.Millisecond)
		}
		require.Greater(t, allowed, 100.0)
	}
}

// If every key has the same plan, Plans makes the same decisions as Keyed, even as keys expire and
// return.
func TestPlansAgainstKeyed(t *testing.T) {
	testkit.NotUnderRace(t)
	limits := []ratelimit.Limit{ratelimit.PerSecond(3), ratelimit.PerMinute(40)}
	only := plan(t, limits...)
	p, err := ratelimit.NewPlans(func(context.Context, string) (*ratelimit.Plan, error) { return only, nil })
	require.NoError(t, err)
	k, err := ratelimit.NewKeyedMulti(limits)
	require.NoError(t, err)
	rnd := rand.New(rand.NewPCG(3, 4))
	now := time.Now()
	for range scaled(30_000) {
		key := fmt.Sprint(rnd.IntN(1000))
		n := rnd.Int64N(5)
		a, err := p.DecideAt(t.Context(), now, key, n)
		require.NoError(t, err)
		require.Equal(t, k.KeyString(key).TakeAt(now, n), a)
		now = now.Add(time.Duration(rnd.IntN(10)) * time.Millisecond)
	}
}

// A plan function that hangs or panics for one customer must not affect the others.
func TestPlanFunctionMisbehaves(t *testing.T) {
	for _, how := range testkit.Misbehaviors {
		t.Run(string(how), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ok := plan(t, ratelimit.PerHour(5))
				var p *ratelimit.Plans
				misbehave := testkit.Misbehave(t, how, func() { _, _ = p.Decide(t.Context(), "another", 1) })
				p, err := ratelimit.NewPlans(func(_ context.Context, key string) (*ratelimit.Plan, error) {
					if key == "bad" && misbehave() != nil {
						return nil, nil
					}
					return ok, nil
				})
				require.NoError(t, err)
				for range 3 {
					go func() {
						defer func() { _ = recover() }()
						_, _ = p.Decide(t.Context(), "bad", 1)
					}()
				}
				synctest.Wait()
				start := time.Now()
				for i := range 1000 {
					r, err := p.Decide(t.Context(), fmt.Sprint("customer ", i), 1)
					require.NoError(t, err)
					require.True(t, r.Allowed)
				}
				assert.Zero(t, time.Since(start))
				time.Sleep(testkit.SlowCall)
			})
		})
	}
}

func TestPlansConcurrent(t *testing.T) {
	var current atomic.Pointer[ratelimit.Plan]
	plans := []*ratelimit.Plan{plan(t, ratelimit.PerDay(1000)), plan(t, ratelimit.PerDay(1000), ratelimit.PerDay(2000))}
	current.Store(plans[0])
	p, err := ratelimit.NewPlans(func(context.Context, string) (*ratelimit.Plan, error) { return current.Load(), nil })
	require.NoError(t, err)
	var allowed atomic.Int64
	var group sync.WaitGroup
	for range 8 {
		group.Go(func() {
			for i := range 1000 {
				current.Store(plans[i%2])
				if r, err := p.Decide(t.Context(), "alice", 1); assert.NoError(t, err) && r.Allowed {
					allowed.Add(1)
				}
			}
		})
	}
	group.Wait()
	assert.InDelta(t, 1000, allowed.Load(), 1)
}

func TestPlansBadInput(t *testing.T) {
	_, err := ratelimit.NewPlan()
	assert.EqualError(t, err, "ratelimit: number of limits is 0, want 1 to 16")
	_, err = ratelimit.NewPlan(ratelimit.Limit{})
	assert.ErrorIs(t, err, ratelimit.ErrInvalidLimit)
	_, err = ratelimit.NewPlans(nil)
	assert.EqualError(t, err, "ratelimit: function passed to NewPlans must not be nil")
	var p ratelimit.Plans
	_, err = p.LimitsOf(t.Context(), "alice")
	assert.ErrorIs(t, err, ratelimit.ErrNoPlan)
	_, err = p.Decide(t.Context(), "alice", 1)
	assert.ErrorIs(t, err, ratelimit.ErrNoPlan)
	assert.EqualError(t, err, "ratelimit: key has no plan: a zero Plans has none; make one with NewPlans")
	_, err = p.Peek(t.Context(), "alice")
	assert.ErrorIs(t, err, ratelimit.ErrNoPlan)
	assert.ErrorIs(t, p.Refund(t.Context(), "alice", 1), ratelimit.ErrNoPlan)
}

// Usage under a large plan must survive a move through a smaller plan to another large one.
func TestPlansKeepUsageAcrossSmallerPlan(t *testing.T) {
	var plans []*ratelimit.Plan
	for _, l := range []ratelimit.Limit{ratelimit.PerHour(1000), ratelimit.PerHour(10), ratelimit.PerDay(1000)} {
		plans = append(plans, must(ratelimit.NewPlan(l)))
	}
	at := 0
	p := must(ratelimit.NewPlans(func(context.Context, string) (*ratelimit.Plan, error) { return plans[at], nil }))
	for i, n := range []int64{1000, 1, 1} {
		at = i
		require.Equal(t, i == 0, must(p.Decide(t.Context(), "a", n)).Allowed, "plan %d", i)
	}
}

// In a plan with multiple limits, Unlimited must not inherit debt, even from a limit that matches
// its nominal period of one nanosecond.
func TestPlansKeepUsageAcrossUnlimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fast := ratelimit.Limit{Events: 1, Period: 1, Burst: int64(time.Hour)}
		plans := []*ratelimit.Plan{plan(t, fast), plan(t, ratelimit.Unlimited, ratelimit.PerDay(1)), plan(t, ratelimit.Unlimited)}
		current := plans[0]
		p := must(ratelimit.NewPlans(func(context.Context, string) (*ratelimit.Plan, error) { return current, nil }))
		require.True(t, must(p.Decide(t.Context(), "a", fast.Burst)).Allowed)
		for _, current = range []*ratelimit.Plan{plans[1], plans[2], plans[1], plans[0]} {
			require.Equal(t, current == plans[2], must(p.Decide(t.Context(), "a", 1)).Allowed)
		}
	})
}

// A limit that is missing from the new plan is parked: it keeps counting events, and resumes when
// the customer returns to the original plan.
func TestPlansParkedLimit(t *testing.T) {
	var at time.Duration
	both := plan(t, ratelimit.PerMinute(60), ratelimit.PerDay(100))
	minute := plan(t, ratelimit.PerMinute(60))
	current := both
	p := must(ratelimit.NewPlans(func(context.Context, string) (*ratelimit.Plan, error) { return current, nil }, manualClock(&at)))
	require.True(t, must(p.Decide(t.Context(), "alice", 30)).Allowed)
	current = minute
	at = time.Minute
	require.True(t, must(p.Decide(t.Context(), "alice", 60)).Allowed)
	require.NoError(t, p.Refund(t.Context(), "alice", 5))
	current = both
	at = 2 * time.Minute
	assert.EqualValues(t, 15, must(p.Peek(t.Context(), "alice")).Remaining)
}

// Under successively larger plans, a key has the burst minus everything that it has used.
func TestPlansKeepUsage(t *testing.T) {
	for seed := range testkit.Seeds(t, uint64(50)) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		var current *ratelimit.Plan
		p := must(ratelimit.NewPlans(func(context.Context, string) (*ratelimit.Plan, error) { return current, nil }, manualClock(new(time.Duration))))
		var burst, used int64
		for range 12 {
			burst += 1 + testkit.Amount(rnd, int64(10_000))
			current = plan(t, ratelimit.PerDay(burst))
			n := rnd.Int64N(burst - used + 1)
			used += n
			require.Equal(t, burst-used, must(p.Decide(t.Context(), "ann", n)).Remaining)
		}
	}
}

// A failed lookup must not look like an unknown key or a decision, and must leave the usage alone.
func TestFailedLookups(t *testing.T) {
	var failure error
	daily := plan(t, ratelimit.PerDay(10))
	plans := must(ratelimit.NewPlans(func(context.Context, string) (*ratelimit.Plan, error) { return daily, failure }))
	quotas := must(ratelimit.NewQuotas(func(context.Context, string) (ratelimit.Quota, error) { return ratelimit.Daily(10, time.UTC), failure },
		manualClock(new(time.Duration))))
	slots := must(ratelimit.NewSlots(func(context.Context, string) (int, error) { return 1, failure }))
	ctx := t.Context()
	for _, c := range []ratelimit.Charger{plans, quotas} {
		failure = nil
		must(c.Decide(ctx, "ann", 4))

		failure = errors.New("the database is down")
		_, decideErr := c.Decide(ctx, "ann", 1)
		_, peekErr := ratelimit.Peek(ctx, c, "ann")
		_, _, acquireErr := slots.Acquire(ctx, "ann")
		_, waitErr := slots.Wait(ctx, "ann")
		for _, err := range []error{decideErr, peekErr, acquireErr, waitErr, c.Charge(ctx, "ann", 1), c.Refund(ctx, "ann", 1), ratelimit.Wait(ctx, c, "ann", 1)} {
			assert.ErrorIs(t, err, failure)
			assert.ErrorIs(t, err, ratelimit.ErrInvalidLimit)
			assert.ErrorContains(t, err, "lookup failed: the database is down")
		}

		failure = fmt.Errorf("another limiter: %w", ratelimit.ErrDegraded)
		_, err := c.Decide(ctx, "ann", 1)
		assert.ErrorIs(t, err, ratelimit.ErrInvalidLimit)
		assert.NotErrorIs(t, err, ratelimit.ErrDegraded)

		failure = nil
		assert.EqualValues(t, 6, must(ratelimit.Peek(ctx, c, "ann")).Remaining, "%T", c)
	}
}

// A lookup that honors its context must not keep a canceled request from being refunded or charged.
func TestPlansSettleAfterCancel(t *testing.T) {
	daily := plan(t, ratelimit.PerDay(10))
	p := must(ratelimit.NewPlans(func(ctx context.Context, _ string) (*ratelimit.Plan, error) { return daily, ctx.Err() }))
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	require.NoError(t, p.Charge(canceled, "ann", 5))
	require.NoError(t, p.Refund(canceled, "ann", 2))
	assert.EqualValues(t, 7, must(p.Peek(t.Context(), "ann")).Remaining)
}

// However a customer's plan changes, they never get more at one instant than their largest plan allows.
func TestPlansRandomChanges(t *testing.T) {
	for seed := range testkit.Seeds(t, testkit.Size[uint64](t, 500, 20_000)) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		var current *ratelimit.Plan
		p := must(ratelimit.NewPlans(func(context.Context, string) (*ratelimit.Plan, error) { return current, nil }, manualClock(new(time.Duration))))
		periods := []time.Duration{24 * time.Hour, time.Hour, time.Minute}[:1+seed%3]
		var total, largest int64
		var steps []string
		for range 25 {
			limits := []ratelimit.Limit{{Events: 100 * (1 + testkit.Amount(rnd, int64(19))), Period: periods[rnd.IntN(len(periods))]}}
			largest = max(largest, limits[0].Events)
			if seed%2 == 1 && rnd.IntN(2) == 0 {
				limits = append(limits, ratelimit.PerSecond(1+rnd.Int64N(limits[0].Events)))
			}
			current = plan(t, limits...)
			n := min(must(p.Peek(t.Context(), "ann")).Remaining, testkit.Amount(rnd, int64(4000)))
			require.True(t, must(p.Decide(t.Context(), "ann", n)).Allowed)
			total += n
			steps = append(steps, fmt.Sprint(limits, n))
			require.LessOrEqual(t, total, largest, steps)
		}
	}
}
