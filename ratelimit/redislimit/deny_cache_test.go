package redislimit

import (
	"math/rand/v2"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The deny cache must not change any decision, for one or several limits and any cost.
func TestDenyCacheMatchesUncached(t *testing.T) {
	for seed := range testkit.Seeds(t, testkit.Size[uint64](t, 4, 20)) {
		synctest.Test(t, func(t *testing.T) {
			rnd := rand.New(rand.NewPCG(seed, 1))
			limits := []ratelimit.Limit{ratelimit.PerSecond(1 + rnd.Int64N(20)).WithBurst(5)}
			if seed%2 == 1 {
				limits = append(limits, ratelimit.PerMinute(1+rnd.Int64N(600)).WithBurst(9))
			}
			r, err := newRules(limits, ratelimit.TokenBucket)
			require.NoError(t, err)
			with := newMemoryEngine(r)
			without := newMemoryEngine(r)
			cached := limiterOn(t, with)
			plain := limiterOn(t, without, WithoutDenyCache())
			for range 1000 {
				key := strconv.Itoa(rnd.IntN(3))
				n := rnd.Int64N(6)
				a, err := cached.Decide(ctx, key, n)
				require.NoError(t, err)
				b, err := plain.Decide(ctx, key, n)
				require.NoError(t, err)
				// To allow for clock drift, the limiter queries the store during the last 0.1% of a
				// wait.
				require.Equal(t, b.Allowed, a.Allowed)
				require.Equal(t, b.Index, a.Index)
				require.LessOrEqual(t, a.Remaining, b.Remaining)
				require.InDelta(t, b.RetryAfter, a.RetryAfter, float64(2*time.Microsecond))
				require.GreaterOrEqual(t, a.RetryAfter, b.RetryAfter)
				time.Sleep(time.Duration(rnd.Int64N(100_000)) * time.Microsecond)
			}
			assert.Less(t, with.tripCount(), without.tripCount())
		})
	}
}

// A flood on one key costs one round trip per second and no allocations.
func TestDenyCacheUnderFlood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, m := newMemoryLimiter(t, ratelimit.PerDay(1))
		for range 10_000 {
			r, err := l.Decide(ctx, "flood", 1)
			require.NoError(t, err)
			require.GreaterOrEqual(t, r.ResetAfter, r.RetryAfter)
			time.Sleep(time.Millisecond)
		}
		assert.Equal(t, 1+10, m.tripCount())
		testkit.NoAllocs(t, "cached rejection", func() {
			_, _ = l.Decide(ctx, "flood", 1)
		})
	})
}

// A reset takes effect immediately on the server that made it, and within a second on the others.
func TestResetWithCachedRejection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, m := newMemoryLimiter(t, ratelimit.PerDay(1))
		other := limiterOn(t, m)
		decide := func() bool {
			r, err := l.Decide(ctx, "alice", 1)
			require.NoError(t, err)
			return r.Allowed
		}
		assert.True(t, decide())
		assert.False(t, decide())
		require.NoError(t, l.Reset(ctx, "alice"))
		assert.True(t, decide())
		assert.False(t, decide())
		require.NoError(t, other.Reset(ctx, "alice"))
		assert.False(t, decide())
		time.Sleep(time.Second)
		assert.True(t, decide())
	})
}
