package ratelimit_test

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/testkit"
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

// Each customer is limited by their own plan. Changing plans preserves both debt and remaining
// events.
func TestPlans(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		free := plan(t, ratelimit.PerMinute(60))
		pro := plan(t, ratelimit.PerMinute(600), ratelimit.PerDay(10_000))
		open := plan(t, ratelimit.Unlimited)
		planOf := map[string]*ratelimit.Plan{"alice": free, "bob": pro}
		p, err := ratelimit.NewPlans(func(key string) *ratelimit.Plan { return planOf[key] })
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
		assert.Equal(t, free.Limits(), p.LimitsOf("alice"))

		_, err = p.Decide(t.Context(), "stranger", 1)
		assert.ErrorIs(t, err, ratelimit.ErrNoPlan)
		_, err = p.Peek("stranger")
		assert.ErrorIs(t, err, ratelimit.ErrNoPlan)
		assert.Nil(t, p.LimitsOf("stranger"))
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
		p, err := ratelimit.NewPlans(func(string) *ratelimit.Plan { return current })
		require.NoError(t, err)
		allowed := 0.0
		start := now
		for range 5000 {
			current = plans[rnd.IntN(len(plans))]
			if r, err := p.DecideAt(now, "alice", 1); assert.NoError(t, err) && r.Allowed {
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
	p, err := ratelimit.NewPlans(func(string) *ratelimit.Plan { return only })
	require.NoError(t, err)
	k, err := ratelimit.NewKeyedMulti(limits)
	require.NoError(t, err)
	rnd := rand.New(rand.NewPCG(3, 4))
	now := time.Now()
	for range scaled(30_000) {
		key := fmt.Sprint(rnd.IntN(1000))
		n := rnd.Int64N(5)
		a, err := p.DecideAt(now, key, n)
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
				p, err := ratelimit.NewPlans(func(key string) *ratelimit.Plan {
					if key == "bad" && misbehave() != nil {
						return nil
					}
					return ok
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
	p, err := ratelimit.NewPlans(func(string) *ratelimit.Plan { return current.Load() })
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
	assert.Nil(t, p.LimitsOf("alice"))
	_, err = p.Decide(t.Context(), "alice", 1)
	assert.ErrorIs(t, err, ratelimit.ErrNoPlan)
	assert.EqualError(t, err, "ratelimit: key has no plan: a zero Plans has none; make one with NewPlans")
	_, err = p.Peek("alice")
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
	p := must(ratelimit.NewPlans(func(string) *ratelimit.Plan { return plans[at] }))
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
		p := must(ratelimit.NewPlans(func(string) *ratelimit.Plan { return current }))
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
	p := must(ratelimit.NewPlans(func(string) *ratelimit.Plan { return current }, manualClock(&at)))
	require.True(t, must(p.Decide(t.Context(), "alice", 30)).Allowed)
	current = minute
	at = time.Minute
	require.True(t, must(p.Decide(t.Context(), "alice", 60)).Allowed)
	require.NoError(t, p.Refund(t.Context(), "alice", 5))
	current = both
	at = 2 * time.Minute
	assert.EqualValues(t, 15, must(p.Peek("alice")).Remaining)
}
