package redislimit_test

import (
	"context"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Old and new servers share a client that stays within both limits, so neither may reject it.
func TestRolloutOfShorterLimit(t *testing.T) {
	testkit.NotUnderRace(t)
	for seed := range testkit.Seeds(t, testkit.Size[uint64](t, 3, 60)) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		s := newMorningStore(t)
		a := ratelimit.Algorithm(seed % 3)
		daily, perMinute := ratelimit.PerDay(2000+rnd.Int64N(8000)), ratelimit.PerMinute(20+rnd.Int64N(50))
		servers := []*redislimit.Limiter{s.limiter(t, a, daily), s.limiter(t, a, perMinute, daily)}
		if seed%2 == 1 { // the deploy removes the limit
			slices.Reverse(servers)
		}
		for step := range 120 {
			server := servers[0]
			if rnd.IntN(80) < step-40 {
				server = servers[1]
			}
			require.True(t, decideAlice(t, server, 1+rnd.Int64N(5)).Allowed, "%v, step %d", a, step)
			s.advance(30*time.Second + testkit.Amount(rnd, 2*time.Minute))
		}
	}
}

// A deploy edits one of two limits with the same period, and moves it ahead of the other.
func TestRolloutKeepsUnchangedLimit(t *testing.T) {
	s := newMorningStore(t)
	strict := ratelimit.PerHour(10)
	before := s.limiter(t, ratelimit.TokenBucket, strict, ratelimit.PerHour(1000))
	after := s.limiter(t, ratelimit.TokenBucket, ratelimit.PerHour(2000), strict)
	assert.Equal(t, 10, allowedInTurn(t, before, after))
}

func TestRolloutFromLimiterToPlans(t *testing.T) {
	s := newMorningStore(t)
	larger := plan(t, ratelimit.PerHour(40))
	plans := must[*redislimit.Plans](t)(redislimit.NewPlans(s, func(context.Context, string) (*redislimit.Plan, error) { return larger, nil }, s.options()...))
	assert.Equal(t, 40, allowedInTurn(t, s.limiter(t, ratelimit.TokenBucket, ratelimit.PerHour(30)), plans))
}

// A leased result must describe the current limits, or its Index could be out of range.
func TestLeaseAfterSetLimit(t *testing.T) {
	c, prefix := connect(t)
	l := must[*redislimit.Limiter](t)(redislimit.NewMulti(c, limits(ratelimit.PerHour(1000), ratelimit.PerDay(100)),
		redislimit.WithPrefix(prefix), redislimit.WithLease(10, time.Hour), longTimeout))
	for range 8 {
		require.Equal(t, 1, decideAlice(t, l, 1).Index)
	}
	require.Positive(t, l.Stats().Leased)
	require.NoError(t, l.SetLimit(ratelimit.PerDay(200)))
	for _, r := range []ratelimit.Result{must[ratelimit.Result](t)(l.Peek(ctx, "alice")), decideAlice(t, l, 1), decideAlice(t, l, 1)} {
		assert.Zero(t, r.Index)
		assert.EqualValues(t, 200, r.Limit)
	}
}
