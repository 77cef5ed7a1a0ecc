package redislimit_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/testkit"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
	"github.com/distkit/distkit/ratelimit/redislimit/internal/pipeline"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// sharedLimiter is a Limiter, Plans or Quotas.
type sharedLimiter interface {
	ratelimit.Charger
	Stats() redislimit.Stats
}

// limiterSpec describes equivalent limiters in memory and in Redis.
type limiterSpec struct {
	kind      string
	algorithm ratelimit.Algorithm
	limits    []ratelimit.Limit
	quota     ratelimit.Quota
}

// forEachKind runs test for each algorithm, for plans and for quotas.
func forEachKind(t *testing.T, test func(t *testing.T, kind string)) {
	testkit.NotUnderRace(t)
	for _, kind := range []string{"bucket", "fixed", "sliding", "plan", "quota"} {
		t.Run(kind, func(t *testing.T) { test(t, kind) })
	}
}

// randomSpec returns a quota, or 1 to 3 limits of which a few are Unlimited or Paused. Every burst is
// at least 3.
func randomSpec(rnd *rand.Rand, kind string) limiterSpec {
	s := limiterSpec{kind: kind}
	s.algorithm = map[string]ratelimit.Algorithm{"fixed": ratelimit.FixedWindow, "sliding": ratelimit.SlidingWindow}[kind]
	for range 1 + rnd.IntN(3) {
		l := ratelimit.Limit{Events: 3 + rnd.Int64N(10), Period: time.Duration(1+rnd.Int64N(20_000)) * time.Millisecond}
		if s.algorithm == ratelimit.TokenBucket {
			l.Burst = 3 + rnd.Int64N(12)
		}
		switch rnd.IntN(20) {
		case 0:
			l = ratelimit.Unlimited
		case 1:
			l = ratelimit.Paused
		}
		s.limits = append(s.limits, l)
	}
	amount := rnd.Int64N(15)
	zone := time.FixedZone("", rnd.IntN(24*3600)-12*3600)
	s.quota = []ratelimit.Quota{
		ratelimit.Daily(amount, zone),
		ratelimit.Weekly(amount, time.Weekday(rnd.IntN(7)), zone),
		ratelimit.Monthly(amount, 1+rnd.IntN(31), zone),
	}[rnd.IntN(3)]
	return s
}

func (s limiterSpec) local(t *testing.T) ratelimit.Charger {
	switch s.kind {
	case "quota":
		return must[*ratelimit.Quotas](t)(ratelimit.NewQuotas(func(string) ratelimit.Quota { return s.quota }))
	case "plan":
		plan := must[*ratelimit.Plan](t)(ratelimit.NewPlan(s.limits...))
		return must[*ratelimit.Plans](t)(ratelimit.NewPlans(func(string) *ratelimit.Plan { return plan }))
	}
	return must[*ratelimit.Keyed](t)(ratelimit.NewKeyedMulti(s.limits, ratelimit.WithAlgorithm(s.algorithm)))
}

func (s limiterSpec) remote(t *testing.T, store *bubbleStore, opts ...redislimit.Option) sharedLimiter {
	opts = append([]redislimit.Option{redislimit.WithPrefix(store.prefix), redislimit.WithAlgorithm(s.algorithm)}, opts...)
	switch s.kind {
	case "quota":
		return newQuotas(t, store, &s.quota, opts...)
	case "plan":
		plan := must[*redislimit.Plan](t)(redislimit.NewPlan(s.limits...))
		return must[*redislimit.Plans](t)(redislimit.NewPlans(store, func(string) *redislimit.Plan { return plan }, opts...))
	}
	return must[*redislimit.Limiter](t)(redislimit.NewMulti(store, s.limits, opts...))
}

// tick returns the resolution of the limiter's clock in Redis.
func (s limiterSpec) tick() time.Duration {
	if s.algorithm == ratelimit.TokenBucket {
		return time.Microsecond
	}
	return time.Millisecond
}

// roundUp rounds d up to a whole tick.
func (s limiterSpec) roundUp(d time.Duration) time.Duration {
	if s.algorithm == ratelimit.TokenBucket {
		return ceilMicro(d)
	}
	return ceilMilli(d)
}

// pause sleeps for a random number of ticks, occasionally long enough for a quota's period to end.
func (s limiterSpec) pause(rnd *rand.Rand) {
	longest := 2 * time.Second
	if s.kind == "quota" && rnd.IntN(10) == 0 {
		longest = 10 * 24 * time.Hour
	}
	time.Sleep((time.Duration(rnd.Int64N(int64(longest))) >> rnd.IntN(8)).Truncate(s.tick()))
}

// Peek must return the same result in Redis as in memory, with durations rounded up.
func TestPeekMatchesLocal(t *testing.T) {
	forEachKind(t, func(t *testing.T, kind string) {
		outcomes := map[bool]int{}
		for seed := range testkit.Seeds(t, testkit.Size(t, 3, 6)) {
			inBubble(t, func(t *testing.T, store *bubbleStore) {
				rnd := rand.New(rand.NewPCG(1, uint64(seed)))
				spec := randomSpec(rnd, kind)
				local := spec.local(t)
				remote := spec.remote(t, store, redislimit.WithoutDenyCache())
				for step := range 60 {
					spec.pause(rnd)
					op := rnd.IntN(20)
					n := rnd.Int64N(6)
					for _, c := range []ratelimit.Charger{local, remote} {
						switch {
						case op == 0:
							require.NoError(t, ratelimit.Reset(ctx, c, "alice"))
						case op == 1:
							require.NoError(t, c.Charge(ctx, "alice", 4*n))
						case op == 2: // a window in memory ignores a refund above its count, but Redis clamps it
							require.NoError(t, c.Refund(ctx, "alice", 1))
						case op < 16:
							must[ratelimit.Result](t)(c.Decide(ctx, "alice", n))
						}
					}
					want := peek(t, local)
					want.RetryAfter = spec.roundUp(want.RetryAfter)
					want.ResetAfter = spec.roundUp(want.ResetAfter)
					require.Equal(t, want, peek(t, remote), "step %d", step)
					outcomes[want.Allowed]++
				}
			})
		}
		assert.Len(t, outcomes, 2, "peeks should be both allowed and rejected")
	})
}

// Decide must agree with the Peek before it, and succeed after the Peek's RetryAfter, whether the
// result came from Redis, a lease or a cached rejection.
func TestDecideAfterPeek(t *testing.T) {
	forEachKind(t, func(t *testing.T, kind string) {
		waits := 0
		for seed := range testkit.Seeds(t, testkit.Size(t, 4, 8)) {
			inBubble(t, func(t *testing.T, store *bubbleStore) {
				rnd := rand.New(rand.NewPCG(2, uint64(seed)))
				spec := randomSpec(rnd, kind)
				var opts []redislimit.Option
				if kind != "quota" && seed%2 == 1 {
					opts = append(opts, redislimit.WithLease(3, time.Second))
				}
				d := spec.remote(t, store, opts...)
				for step := range 50 {
					spec.pause(rnd)
					r := peek(t, d)
					if !r.Allowed && r.RetryAfter != ratelimit.InfDuration && rnd.IntN(3) == 0 {
						waits++
						early := min(r.RetryAfter, 500*time.Millisecond)
						time.Sleep(r.RetryAfter - early)
						require.False(t, peek(t, d).Allowed, "step %d", step) // caches a rejection that is about to end
						time.Sleep(early)
						r = peek(t, d)
						require.True(t, r.Allowed, "step %d", step)
					}
					next := must[ratelimit.Result](t)(d.Decide(ctx, "alice", 1))
					require.Equal(t, r.Allowed, next.Allowed, "step %d", step)
				}
			})
		}
		assert.Positive(t, waits)
	})
}

// The same calls and faults must have the same outcomes with and without peeks in between.
func TestPeekChangesNoDecision(t *testing.T) {
	forEachKind(t, func(t *testing.T, kind string) {
		for seed := range testkit.Seeds(t, testkit.Size(t, 3, 6)) {
			want := runWorkload(t, kind, uint64(seed), 0)
			got := runWorkload(t, kind, uint64(seed), 3)
			for step := range want {
				require.Equal(t, want[step], got[step], "step %d", step)
			}
		}
	})
}

// runWorkload makes random calls on two servers while Redis fails and recovers, and describes their
// outcomes. It precedes each call with up to maxPeeks peeks.
func runWorkload(t *testing.T, kind string, seed uint64, maxPeeks int) (outcomes []string) {
	inBubble(t, func(t *testing.T, store *bubbleStore) {
		rnd := rand.New(rand.NewPCG(3, seed))
		peeks := rand.New(rand.NewPCG(4, seed))
		spec := randomSpec(rnd, kind)
		handled := 0
		opts := [][]redislimit.Option{
			{redislimit.WithFallback(0.5)},
			{redislimit.WithFailOpen(), redislimit.WithErrorHandler(func(error) { handled++ })},
			nil,
		}[seed%3]
		if kind != "quota" && rnd.IntN(2) == 0 {
			opts = append(opts, redislimit.WithLease(3, time.Second))
		}
		servers := []sharedLimiter{spec.remote(t, store, opts...), spec.remote(t, store, opts...)}

		for range 100 {
			for range peeks.IntN(maxPeeks + 1) {
				ratelimit.Peek(ctx, servers[peeks.IntN(2)], "alice")
			}
			spec.pause(rnd)
			if rnd.IntN(6) == 0 {
				store.fault = []fault{healthy, healthy, unreachable, refusingWrites}[rnd.IntN(4)]
			}
			d := servers[rnd.IntN(2)]
			before := handled
			r, err := randomCall(rnd, d)
			if err != nil || handled > before {
				r.RetryAfter = 0 // may be random
			}
			stats := d.Stats()
			degraded := errors.Is(err, ratelimit.ErrDegraded)
			outcomes = append(outcomes, fmt.Sprintf("%#v; failed %t, degraded %t, handled %d; leased %d, denied here %d, down %t",
				r, err != nil, degraded, handled, stats.Leased, stats.DenialsHere, stats.Down))
			if stats.Down {
				time.Sleep(pipeline.MaxBackoff) // outlast the circuit breaker's random backoff
			}
		}
	})
	return outcomes
}

// randomCall makes a random call other than Peek.
func randomCall(rnd *rand.Rand, d sharedLimiter) (r ratelimit.Result, err error) {
	n := rnd.Int64N(5)
	switch rnd.IntN(16) {
	case 0:
		return r, ratelimit.Reset(ctx, d, "alice")
	case 1:
		return r, d.Charge(ctx, "alice", 3*n)
	case 2:
		return r, d.Refund(ctx, "alice", n)
	}
	return d.Decide(ctx, "alice", n)
}
