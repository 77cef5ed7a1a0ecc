package ratelimit_test

import (
	"context"
	"math"
	"testing"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A monotonic clock stops while the machine is suspended, so the limiter replenishes nothing and
// stays within its limit. A wall clock keeps running, so the full limit is available on resume.
func TestClockDuringSystemSuspend(t *testing.T) {
	for name, alg := range map[string]ratelimit.Algorithm{"bucket": ratelimit.TokenBucket, "window": ratelimit.FixedWindow} {
		var monotonic time.Duration
		wall := time.Duration(time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC).UnixNano())
		monotonicLimiter, err := ratelimit.New(ratelimit.PerMinute(2), ratelimit.WithAlgorithm(alg), ratelimit.WithClock(func() time.Duration { return monotonic }))
		require.NoError(t, err)
		wallLimiter, err := ratelimit.New(ratelimit.PerMinute(2), ratelimit.WithAlgorithm(alg), ratelimit.WithClock(func() time.Duration { return wall }))
		require.NoError(t, err)
		for _, l := range []*ratelimit.Limiter{monotonicLimiter, wallLimiter} {
			assert.True(t, l.AllowN(2), name)
			assert.False(t, l.Allow(), name)
		}
		wall += 8 * time.Hour
		assert.False(t, monotonicLimiter.Allow(), name)
		assert.True(t, wallLimiter.AllowN(2), name)
		assert.False(t, wallLimiter.Allow(), name)
	}
}

// overtakingClock advances on every read. If next is set, it runs once between taking a reading and
// returning it, as if the caller had been descheduled at that point.
type overtakingClock struct {
	elapsed time.Duration
	next    func()
}

func (c *overtakingClock) now() time.Duration {
	c.elapsed += time.Microsecond
	reading := c.elapsed
	if next := c.next; next != nil {
		c.next = nil
		next()
	}
	return reading
}

// With a burst of two, two concurrent calls must both be allowed, even if the one that read the
// clock later is decided first.
func TestOvertakenCallGetsLastToken(t *testing.T) {
	two := ratelimit.PerSecond(1000).WithBurst(2)
	both := []ratelimit.Limit{two, ratelimit.PerHour(1000)}
	type clock = ratelimit.Option
	decide := func(d ratelimit.Decider) func() bool {
		return func() bool { return must(d.Decide(context.Background(), "key", 1)).Allowed }
	}
	key := func(c clock, limits ...ratelimit.Limit) ratelimit.Key {
		return must(ratelimit.NewKeyedMulti(limits, c)).KeyString("key")
	}
	for name, newCall := range map[string]func(clock) func() bool{
		"Limiter.Allow": func(c clock) func() bool { return must(ratelimit.New(two, c)).Allow },
		"Limiter.Take": func(c clock) func() bool {
			l := must(ratelimit.New(two, c))
			return func() bool { return l.Take(1).Allowed }
		},
		"Key.Allow":       func(c clock) func() bool { return key(c, two).Allow },
		"Key.Allow, many": func(c clock) func() bool { return key(c, both...).Allow },
		"Key.Reserve, many": func(c clock) func() bool {
			k := key(c, both...)
			return func() bool {
				r := k.Reserve(1)
				return r.OK()
			}
		},
		"Keyed.Decide": func(c clock) func() bool { return decide(must(ratelimit.NewKeyed(two, c))) },
		"Multi.Allow":  func(c clock) func() bool { return must(ratelimit.NewMulti(both, c)).Allow },
		"Plans.Decide": func(c clock) func() bool {
			only := plan(t, two)
			return decide(must(ratelimit.NewPlans(func(context.Context, string) (*ratelimit.Plan, error) { return only, nil }, c)))
		},
		"Tiered.Allow, from the pool": func(c clock) func() bool {
			pool := must(ratelimit.New(two, c))
			slow := ratelimit.PerHour(1)
			partitions := [2]*ratelimit.Tiered{must(ratelimit.NewTiered(slow, 100, pool)), must(ratelimit.NewTiered(slow, 100, pool))}
			for _, p := range partitions {
				p.Allow() // use up the partition's own token
			}
			pool.Reset()
			turn := 0
			return func() bool {
				turn++
				return partitions[turn%2].Allow()
			}
		},
		"Tiered.Allow": func(c clock) func() bool {
			return must(ratelimit.NewTiered(two, 0, must(ratelimit.New(two, c)))).Allow
		},
	} {
		c := new(overtakingClock)
		call := newCall(ratelimit.WithClock(c.now))
		for _, state := range []string{"new", "known"} {
			c.next = func() { assert.True(t, call(), "%s, %s key: the later call", name, state) }
			assert.True(t, call(), "%s, %s key: the overtaken call", name, state)
			assert.False(t, call(), "%s, %s key: a third call", name, state)
			c.elapsed += 3 * time.Millisecond // refill the bucket
		}
	}
}

func TestClock(t *testing.T) {
	reading := 5 * time.Hour
	limiter := must(ratelimit.New(ratelimit.PerSecond(1), ratelimit.WithClock(func() time.Duration { return reading })))
	assert.True(t, limiter.Allow())
	assert.False(t, limiter.Allow())
	reading += time.Second - 2
	assert.False(t, limiter.Allow())
	reading += 2
	assert.True(t, limiter.Allow())
	assert.InDelta(t, time.Second, limiter.Peek().RetryAfter, 2)
	r := limiter.Reserve(1)
	assert.InDelta(t, time.Second, r.Delay(), 2)
	reading += 300 * time.Millisecond
	assert.InDelta(t, 700*time.Millisecond, r.Delay(), 2)
	reading = math.MaxInt64
	assert.True(t, limiter.Allow())
}
