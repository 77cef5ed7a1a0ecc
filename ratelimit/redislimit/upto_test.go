package redislimit_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TakeUpTo must grant the same events and return the same results as the in-memory limiter.
func TestTakeUpTo(t *testing.T) {
	m, c, now := startMini(t)
	rnd := rand.New(rand.NewPCG(1, 9))
	for round := range testkit.Cases(t, scaleDown(t, 9)) {
		limits := []ratelimit.Limit{{Events: 1 + rnd.Int64N(12), Period: time.Duration(1+rnd.Int64N(100_000)) * 100 * time.Microsecond, Burst: 1 + rnd.Int64N(50)}}
		if round%2 == 0 {
			limits = append(limits, ratelimit.PerSecond(7).WithBurst(20))
		}
		l := must[*redislimit.Limiter](t)(redislimit.NewMulti(c, limits, redislimit.WithPrefix(fmt.Sprint(round)), redislimit.WithoutDenyCache(), longTimeout))
		reference := must[*ratelimit.Keyed](t)(ratelimit.NewKeyedMulti(limits))
		for range 40 {
			n := rnd.Int64N(100)
			want, wantResult := reference.KeyString("alice").TakeUpToAt(now, n)
			wantResult.RetryAfter = ceilMicro(wantResult.RetryAfter)
			wantResult.ResetAfter = ceilMicro(wantResult.ResetAfter)
			granted, r, err := l.TakeUpTo(ctx, "alice", n)
			require.NoError(t, err)
			require.Equal(t, want, granted, "%d of %v", n, limits)
			require.Equal(t, wantResult, r, "%d of %v", n, limits)
			step := time.Duration(rnd.Int64N(2_000)) * time.Duration(rnd.Int64N(1_000)) * time.Microsecond
			now = now.Add(step)
			m.SetTime(now)
			m.FastForward(step)
		}
	}
}

func TestTakeUpToDuringOutage(t *testing.T) {
	for name, test := range map[string]struct {
		opts []redislimit.Option
		want int64
	}{"closed": {nil, 0}, "open": {[]redislimit.Option{redislimit.WithFailOpen()}, 10}, "fallback": {[]redislimit.Option{redislimit.WithFallback(0.5)}, 5}} {
		m, c, _ := startMini(t)
		l := must[*redislimit.Limiter](t)(redislimit.New(c, ratelimit.PerDay(10), prefixed(append(test.opts, longTimeout))...))
		m.SetError("LOADING")
		granted, r, err := l.TakeUpTo(ctx, "alice", math.MaxInt64)
		assert.ErrorIs(t, err, redislimit.ErrUnavailable)
		assert.Equal(t, test.want, granted, name)
		assert.Equal(t, test.want > 0, r.Allowed, name)
	}
	c, _ := connect(t)
	l := must[*redislimit.Limiter](t)(redislimit.New(c, ratelimit.Unlimited, testPrefix))
	granted, _, err := l.TakeUpTo(ctx, "alice", math.MaxInt64)
	assert.NoError(t, err)
	assert.Equal(t, int64(math.MaxInt64), granted)
	require.NoError(t, l.Close())
}
