package ratelimit_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// These tests cover situations in which one key's traffic could affect the decisions for another.

// In a login limiter, successful attempts are refunded. Their keys must not count toward
// WithMaxKeys, however many other keys are active.
func TestRefundedKeysUseNoCapacity(t *testing.T) {
	for _, a := range algorithms {
		at := time.Hour
		k := must(ratelimit.NewKeyed(ratelimit.Limit{Events: 5, Period: 10 * time.Minute}, ratelimit.WithAlgorithm(a), ratelimit.WithMaxKeys(10_000), manualClock(&at)))
		for i := range uint64(3000) {
			k.TakeHash(i, 5)
		}
		for i := range uint64(scaled(30_000) + 7000) {
			if key := k.KeyHash(1<<40 + i); key.Allow() {
				key.Refund(1)
			}
		}
		assert.Zero(t, k.Stats().FullRefused, "%v", a)
		for i := range uint64(3000) {
			require.False(t, k.AllowHash(i))
		}
		checkInvariants(t, k)
	}
}

// A day after a flood has filled the Keyed, every new client gets its full limit. The day passes
// only in explicit timestamps, not on the clock.
func TestCapacityAfterFlood(t *testing.T) {
	for _, policy := range []ratelimit.FullPolicy{ratelimit.RefuseNew, ratelimit.AdmitNew, ratelimit.EvictLeastDebt} {
		k := must(ratelimit.NewKeyed(ratelimit.PerHour(10), ratelimit.WithMaxKeys(5000), ratelimit.WithFull(policy)))
		now := time.Now()
		for i := range uint64(5000) {
			require.True(t, k.KeyHash(i).AllowAt(now, 1))
		}
		for client := range uint64(scaled(1000)) {
			allowed := 0
			for range 100 {
				if k.KeyHash(1<<40+client).AllowAt(now.Add(24*time.Hour), 1) {
					allowed++
				}
			}
			require.Equal(t, 10, allowed, "%v: client %d", policy, client)
		}
		assert.Zero(t, k.Stats().Evicted)
	}
}

// interruptibleClock is a manual clock. If afterRead is set, it runs once between taking the next
// reading and returning it.
type interruptibleClock struct {
	at        time.Duration
	afterRead func()
}

func (c *interruptibleClock) read() time.Duration {
	reading := c.at
	f := c.afterRead
	c.afterRead = nil
	if f != nil {
		f()
	}
	return reading
}

// If SetLimit stalls for a minute while traffic continues under the old limit, both those clients
// and new ones must still get the full new limit.
func TestTrafficDuringSetLimit(t *testing.T) {
	var clock interruptibleClock
	k := must(ratelimit.NewKeyed(ratelimit.PerSecond(100), ratelimit.WithClock(clock.read)))
	clock.afterRead = func() {
		for i := range uint64(600) {
			clock.at += 100 * time.Millisecond
			k.AllowHash(i)
		}
	}
	require.NoError(t, k.SetLimit(ratelimit.PerMinute(10)))
	for i := range uint64(1000) {
		require.EqualValues(t, 10, k.KeyHash(i).Peek().Remaining, "client %d", i)
	}
}

// Calls with future timestamps must not cause other keys to be rejected or to lose their debt. When
// replaying past traffic, this holds for up to three such keys in a row.
func TestFutureTimestampIsolation(t *testing.T) {
	for name, c := range map[string]struct {
		now  time.Time
		keys uint64
	}{"now": {time.Now(), 5000}, "a replay": {t0.AddDate(-10, 0, 0), 3}} {
		keys := uint64(scaled(20_000))
		k := must(ratelimit.NewKeyed(ratelimit.PerHour(5)))
		for i := range keys {
			k.KeyHash(i).AllowAt(c.now, 5)
		}
		for i := range uint64(5000) {
			k.KeyHash(i).PeekAt(c.now.Add(2 * time.Hour))
			k.KeyHash(1<<50+i%c.keys).AllowAt(c.now.Add(2*time.Hour), 1)
		}
		k.Compact()
		for i := range keys {
			require.True(t, k.KeyHash(1<<40+i).AllowAt(c.now, 5), name)
			require.False(t, k.KeyHash(i).AllowAt(c.now, 1), name)
		}
	}
}

// A key's first request is always allowed, even if other keys are dropped between its clock read
// and its decision.
func TestFirstRequestWhileKeysExpire(t *testing.T) {
	for _, limit := range []ratelimit.Limit{ratelimit.Every(time.Second), ratelimit.Every(time.Microsecond)} {
		k := must(ratelimit.NewKeyed(limit))
		var rejected atomic.Int64
		var group sync.WaitGroup
		for g := range uint64(8) {
			group.Go(func() {
				for i := range uint64(scaled(20_000)) {
					if !k.AllowHash(g<<32 | i) {
						rejected.Add(1)
					}
				}
			})
		}
		group.Wait()
		assert.Zero(t, rejected.Load())
		checkInvariants(t, k)
	}
}

// If a key is dropped while a caller is descheduled after reading the clock, the caller's event
// must be recorded at the later time. Otherwise, the key would get an extra event.
func TestKeyDroppedAfterClockRead(t *testing.T) {
	var c interruptibleClock
	clock := ratelimit.WithClock(c.read)
	hourly := plan(t, ratelimit.PerHour(1))
	for _, d := range []ratelimit.Decider{
		must(ratelimit.NewKeyed(ratelimit.PerHour(1), clock)),
		must(ratelimit.NewPlans(func(context.Context, string) (*ratelimit.Plan, error) { return hourly, nil }, clock)),
	} {
		allow := func(key string) bool { return must(d.Decide(t.Context(), key, 1)).Allowed }
		require.True(t, allow("alice"))
		c.afterRead = func() {
			c.at += 2 * time.Hour
			for i := range 20 {
				allow(fmt.Sprint(i))
			}
		}
		assert.True(t, allow("alice"), "%T", d)
		assert.False(t, allow("alice"), "%T", d)
	}
}

// A key without debt gets the full new limit, whether or not it has been dropped from the table.
func TestLimitIncreaseForIdleKey(t *testing.T) {
	small := ratelimit.PerDay(100)
	large := ratelimit.PerDay(100_000)
	for _, others := range []int{0, 5000} {
		var at time.Duration
		current := plan(t, small)
		p := must(ratelimit.NewPlans(func(context.Context, string) (*ratelimit.Plan, error) { return current, nil }, manualClock(&at)))
		k := must(ratelimit.NewKeyed(small, manualClock(&at)))
		l := must(ratelimit.New(small, manualClock(&at)))
		decide := func(key string) []int64 {
			return []int64{must(p.Decide(t.Context(), key, 1)).Remaining, k.TakeString(key, 1).Remaining}
		}
		decide("alice")
		l.Allow()
		at += 30 * 24 * time.Hour
		for i := range others {
			decide(fmt.Sprint(i))
		}
		current = plan(t, large)
		require.NoError(t, k.SetLimit(large))
		require.NoError(t, l.SetLimit(large))
		assert.Equal(t, []int64{99_999, 99_999, 99_999}, append(decide("alice"), l.Take(1).Remaining))
	}
}

// Traffic from a single key is enough to free the memory used by an earlier flood. With only
// explicit timestamps, as in a simulation, it takes four keys.
func TestPlansFreeMemoryAfterFlood(t *testing.T) {
	for _, simulated := range []bool{false, true} {
		var at time.Duration
		daily := plan(t, ratelimit.PerDay(100))
		flooded := func(days int) any {
			p := must(ratelimit.NewPlans(func(context.Context, string) (*ratelimit.Plan, error) { return daily, nil }, manualClock(&at)))
			start := time.Now()
			for i := range scaled(100_000) {
				must(p.Decide(t.Context(), fmt.Sprint(i), 1))
			}
			for i := range 4 * days {
				if simulated {
					must(p.DecideAt(t.Context(), start.Add(time.Duration(i)*6*time.Hour), fmt.Sprint("customer ", i%4), 1))
					continue
				}
				at += 6 * time.Hour
				must(p.Decide(t.Context(), "customer", 1))
				must(p.DecideAt(t.Context(), start.Add(at), "customer", 1))
			}
			return p
		}
		assert.Less(t, testkit.LiveBytes(func() any { return flooded(35) }), uint64(50_000))
	}
}
