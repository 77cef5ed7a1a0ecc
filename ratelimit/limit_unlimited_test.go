package ratelimit_test

import (
	"math"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// timedLimiter is the set of explicit-timestamp methods common to Limiter and Key.
type timedLimiter interface {
	AllowAt(now time.Time, n int64) bool
	TakeAt(now time.Time, n int64) ratelimit.Result
	PeekAt(now time.Time) ratelimit.Result
	ReserveAt(now time.Time, n int64) ratelimit.Reservation
	RefundAt(now time.Time, n int64)
}

// adjustableLimiter pairs a single-key limiter with a function that changes its limit.
type adjustableLimiter struct {
	timedLimiter
	set func(now time.Time, limit ratelimit.Limit) error
}

// limiterAndKey returns a Limiter and one key of a Keyed, both with the given limit and algorithm.
func limiterAndKey(limit ratelimit.Limit, a ratelimit.Algorithm) map[string]adjustableLimiter {
	l := must(ratelimit.New(limit, ratelimit.WithAlgorithm(a)))
	k := must(ratelimit.NewKeyed(limit, ratelimit.WithAlgorithm(a)))
	return map[string]adjustableLimiter{"Limiter": {l, l.SetLimitAt}, "Keyed": {k.KeyString("alice"), k.SetLimitAt}}
}

// Under Unlimited, events are allowed without being counted, and existing debt decays as usual.
// Setting a limit again has the same result as switching to it directly from the old one.
func TestUnlimitedKeepsDebt(t *testing.T) {
	all := ratelimit.Result{Allowed: true, Limit: math.MaxInt64, Remaining: math.MaxInt64}
	for _, a := range algorithms {
		for _, next := range []ratelimit.Limit{ratelimit.PerHour(10), ratelimit.PerHour(20), ratelimit.PerHour(5), ratelimit.PerDay(30)} {
			direct := limiterAndKey(ratelimit.PerHour(10), a)
			for name, l := range limiterAndKey(ratelimit.PerHour(10), a) {
				require.True(t, l.AllowAt(t0, 9))
				require.True(t, direct[name].AllowAt(t0, 9))
				for i := range 3 {
					now := t0.Add(time.Duration(i) * time.Minute)
					require.NoError(t, l.set(now, ratelimit.Unlimited))
					assert.Equal(t, all, l.TakeAt(now, math.MaxInt64))
					assert.Equal(t, all, l.PeekAt(now))
				}
				now := t0.Add(10 * time.Minute)
				require.NoError(t, l.set(now, next))
				require.NoError(t, direct[name].set(now, next))
				assert.Equal(t, direct[name].PeekAt(now), l.PeekAt(now), "%s, %v, then %v", name, a, next)
				assert.False(t, l.AllowAt(now, next.Events))
			}
		}
	}
}

// A wide sliding window keeps both its current and previous counts across Unlimited.
func TestUnlimitedKeepsWideWindows(t *testing.T) {
	l := must(ratelimit.New(ratelimit.PerSecond(1_000_000), ratelimit.WithAlgorithm(ratelimit.SlidingWindow)))
	require.True(t, l.AllowAt(t0, 400_000))
	now := t0.Add(1500 * time.Millisecond)
	require.True(t, l.AllowAt(now, 300_000)) // half of the previous second's events also still count
	for _, limit := range []ratelimit.Limit{ratelimit.Unlimited, ratelimit.PerSecond(1_000_000), ratelimit.Unlimited, ratelimit.PerSecond(2_000_000)} {
		require.NoError(t, l.SetLimitAt(now, limit))
		if limit != ratelimit.Unlimited {
			assert.Equal(t, limit.Events-500_000, l.PeekAt(now).Remaining)
		}
	}
}

// Canceling a reservation refunds exactly what it consumed, even if the limit changes to or from
// Unlimited in between. A reservation made under Unlimited consumes nothing.
func TestUnlimitedAndReservations(t *testing.T) {
	for _, a := range algorithms {
		for name, l := range limiterAndKey(ratelimit.PerHour(10), a) {
			require.True(t, l.AllowAt(t0, 4))
			limited := l.ReserveAt(t0, 3)
			require.NoError(t, l.set(t0, ratelimit.Unlimited))
			unlimited := l.ReserveAt(t0, 2)
			another := l.ReserveAt(t0, 2)
			require.True(t, limited.OK(), "%s, %v: reservation under the limit", name, a)
			require.True(t, unlimited.OK(), "%s, %v: first reservation under Unlimited", name, a)
			require.True(t, another.OK(), "%s, %v: second reservation under Unlimited", name, a)
			assert.Zero(t, unlimited.DelayFrom(t0))
			unlimited.CancelAt(t0)
			l.RefundAt(t0, 2)
			require.NoError(t, l.set(t0, ratelimit.PerHour(10)))
			another.CancelAt(t0)
			assert.EqualValues(t, 3, l.PeekAt(t0).Remaining, "%s, %v", name, a)

			require.NoError(t, l.set(t0, ratelimit.Unlimited))
			limited.CancelAt(t0)
			require.NoError(t, l.set(t0, ratelimit.PerHour(10)))
			assert.EqualValues(t, 6, l.PeekAt(t0).Remaining, "%s, %v", name, a)
		}
	}
}

// Bursts taken from a pool still count after the pool has been temporarily unlimited.
func TestUnlimitedPoolKeepsDebt(t *testing.T) {
	pool := newPool(15)
	p := must(ratelimit.NewTiered(ratelimit.PerSecond(10), 20, pool))
	require.True(t, p.AllowAt(t0, 20))
	require.NoError(t, pool.SetLimitAt(t0, ratelimit.Unlimited))
	require.True(t, p.AllowAt(t0, 10))
	require.NoError(t, pool.SetLimitAt(t0, ratelimit.PerSecond(15)))
	assert.InDelta(t, 6.0/15, pool.PeekAt(t0).RetryAfter.Seconds(), 1e-8, "5 tokens to repay and one to consume")
}

// Every key keeps its debt across Unlimited, even while eight goroutines make decisions and the
// tables are resized.
func TestUnlimitedKeepsAllKeys(t *testing.T) {
	const keys = 5000
	at := time.Hour
	for _, a := range algorithms {
		k := must(ratelimit.NewKeyed(ratelimit.PerHour(10), ratelimit.WithAlgorithm(a), manualClock(&at)))
		k.SplitAt(256)
		for h := range uint64(keys) {
			require.True(t, k.KeyHash(h).AllowN(5+int64(h%5)))
		}
		var group sync.WaitGroup
		for g := range uint64(8) {
			group.Go(func() {
				rnd := rand.New(rand.NewPCG(91, g))
				for range 5000 {
					k.KeyHash(rnd.Uint64N(2 * keys)).AllowN(6) // an existing key is either rejected or not charged
				}
			})
		}
		require.NoError(t, k.SetLimit(ratelimit.Unlimited))
		group.Wait()
		k.Compact()
		checkInvariants(t, k)
		assert.GreaterOrEqual(t, k.Len(), keys)
		for range k.Debtors() {
			assert.Fail(t, "Debtors yielded a key under Unlimited")
		}
		require.NoError(t, k.SetLimit(ratelimit.PerHour(10)))
		for h := range uint64(keys) {
			require.Equal(t, 5-int64(h%5), k.KeyHash(h).Peek().Remaining, "%v: key %d", a, h)
		}
		checkInvariants(t, k)
	}
}

func TestUnlimited(t *testing.T) {
	limiter := must(ratelimit.New(ratelimit.Unlimited))
	assert.True(t, limiter.AllowN(math.MaxInt64))
	assert.False(t, limiter.AllowN(-1))
	all := ratelimit.Result{Allowed: true, Limit: math.MaxInt64, Remaining: math.MaxInt64}
	assert.Equal(t, all, limiter.Take(math.MaxInt64))
	assert.Equal(t, all, limiter.Peek())
	granted, _ := limiter.TakeUpTo(math.MaxInt64)
	assert.Equal(t, int64(math.MaxInt64), granted)
	r := limiter.Reserve(1 << 60)
	assert.True(t, r.OK())
	assert.Zero(t, r.Delay())
	r.Cancel()
	assert.NoError(t, limiter.WaitN(t.Context(), math.MaxInt64))

	require.NoError(t, limiter.SetLimit(ratelimit.PerSecond(2)))
	assert.EqualValues(t, 2, limiter.Peek().Remaining)
	assert.Equal(t, ratelimit.PerSecond(2), limiter.Limit())
	require.NoError(t, limiter.SetLimit(ratelimit.Unlimited))
	assert.Equal(t, all, limiter.Peek())
}
