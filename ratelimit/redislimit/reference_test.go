package redislimit_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/testkit"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
	"github.com/stretchr/testify/require"
)

// ceilMicro rounds d up to a microsecond, the resolution of the Redis clock.
func ceilMicro(d time.Duration) time.Duration {
	if d == ratelimit.InfDuration {
		return d
	}
	return (d + time.Microsecond - 1) / time.Microsecond * time.Microsecond
}

// Decide and DecideBatch must return the same results as ratelimit.Keyed.
func TestDecideMatchesKeyed(t *testing.T) {
	m, c, now := startMini(t)
	ctx := context.Background()
	rnd := rand.New(rand.NewPCG(1, 2))
	decisions := 0
	for round := range testkit.Cases(t, scaleDown(t, 25)) {
		var limits []ratelimit.Limit
		for range 1 + rnd.IntN(3) {
			limits = append(limits, ratelimit.Limit{
				Events: 1 + rnd.Int64N(12), Period: time.Duration(1+rnd.Int64N(100_000)) * 100 * time.Microsecond, Burst: 1 + rnd.Int64N(15),
			})
		}
		opts := []redislimit.Option{redislimit.WithPrefix(fmt.Sprint(round, ":")), redislimit.WithoutDenyCache(), longTimeout}
		ours := must[*redislimit.Limiter](t)(redislimit.NewMulti(c, limits, opts...))
		reference := must[*ratelimit.Keyed](t)(ratelimit.NewKeyedMulti(limits))
		require.Equal(t, reference.Limits(), ours.Limits())
		for range 20 {
			reqs := make([]redislimit.Request, 1+rnd.IntN(4))
			for i := range reqs {
				reqs[i] = redislimit.Request{Key: fmt.Sprint(rnd.IntN(2)), N: rnd.Int64N(6) - 1}
			}
			var got []ratelimit.Result
			if len(reqs) == 1 {
				got = []ratelimit.Result{must[ratelimit.Result](t)(ours.Decide(ctx, reqs[0].Key, reqs[0].N))}
			} else {
				got = must[[]ratelimit.Result](t)(ours.DecideBatch(ctx, reqs))
			}
			for i, q := range reqs {
				want := reference.TakeAt(now, []byte(q.Key), q.N)
				want.RetryAfter, want.ResetAfter = ceilMicro(want.RetryAfter), ceilMicro(want.ResetAfter)
				require.Equal(t, want, got[i], "%v: %v of %v at %v", limits, q, reqs, now)
				decisions++
			}
			step := time.Duration(rnd.Int64N(2_000)) * time.Duration(rnd.Int64N(1_000)) * time.Microsecond
			now = now.Add(step)
			m.SetTime(now)
			m.FastForward(step)
		}
	}
	t.Log(decisions, "decisions")
}
