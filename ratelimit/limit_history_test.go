package ratelimit_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Temporarily replacing a limit must not erase debt. Once the original is restored, a key has no
// more events remaining than it would have had without the change, whatever limits applied in
// between.
func TestRestoredLimitKeepsDebt(t *testing.T) {
	limit := ratelimit.PerDay(100)
	for _, a := range algorithms {
		for _, others := range [][]ratelimit.Limit{
			{ratelimit.PerDay(10)},
			{ratelimit.PerDay(1000)},
			{ratelimit.PerSecond(100)},
			{ratelimit.PerSecond(1000), ratelimit.PerMinute(5)},
			{ratelimit.PerHour(3), ratelimit.Unlimited, ratelimit.PerSecond(1000)},
		} {
			for _, used := range []int64{5, 50, 100} {
				for name, l := range limiterAndKey(limit, a) {
					require.True(t, l.AllowAt(t0, used))
					now := t0
					for _, other := range others {
						require.NoError(t, l.set(now, other))
						now = now.Add(time.Hour)
					}
					require.NoError(t, l.set(now, limit))
					left := l.PeekAt(now).Remaining
					bound := 100 - used
					if a == ratelimit.TokenBucket {
						bound = min(100, bound+int64(now.Sub(t0).Hours()*100/24))
					}
					assert.LessOrEqual(t, left, bound, "%s, %v: %d, then %v", name, a, used, others)
				}
			}
		}
	}
}

// Debt under a replaced limit still expires on its original schedule, and Reset clears it.
func TestRestoredLimitDebtExpires(t *testing.T) {
	for _, a := range algorithms {
		k := must(ratelimit.NewKeyed(ratelimit.PerMinute(100), ratelimit.WithAlgorithm(a)))
		for i := range 5000 {
			require.True(t, k.KeyString(fmt.Sprint(i)).AllowAt(t0, 50))
		}
		require.NoError(t, k.SetLimitAt(t0, ratelimit.PerSecond(1000)))
		k.Reset([]byte("7"))
		require.NoError(t, k.SetLimitAt(t0.Add(2*time.Second), ratelimit.PerMinute(100)))
		for i := range 5000 {
			left := k.KeyString(fmt.Sprint(i)).PeekAt(t0.Add(2 * time.Second)).Remaining
			if i == 7 {
				require.EqualValues(t, 100, left)
				continue
			}
			require.InDelta(t, 52, left, 2, "%v", a)
		}
		checkInvariants(t, k)
		require.NoError(t, k.SetLimitAt(t0.Add(3*time.Second), ratelimit.PerSecond(1000)))
		now := t0.Add(3 * time.Minute)
		require.NoError(t, k.SetLimitAt(now, ratelimit.PerMinute(100)))
		assert.EqualValues(t, 100, k.KeyString("1").PeekAt(now).Remaining)
	}
}

// Debt survives eight other limits, even if each is preceded by a fast limit that refills the
// bucket.
func TestLimitHistoryDepth(t *testing.T) {
	for name, l := range limiterAndKey(ratelimit.PerDay(5), ratelimit.TokenBucket) {
		require.True(t, l.AllowAt(t0, 5))
		now := t0
		for i := range int64(8) {
			require.NoError(t, l.set(now, ratelimit.PerSecond(1000)))
			now = now.Add(time.Second)
			require.NoError(t, l.set(now, ratelimit.PerDay(100+i)))
		}
		require.NoError(t, l.set(now, ratelimit.PerDay(5)))
		assert.Zero(t, l.PeekAt(now).Remaining, name)
	}
}

// A key that exhausted a limit has nothing remaining when that limit is restored, even for calls
// that run concurrently with SetLimit.
func TestRestoreLimitDuringCalls(t *testing.T) {
	small := ratelimit.PerHour(100)
	fast := ratelimit.PerSecond(1000)
	for range scaled(100) {
		now := time.Now()
		k, err := ratelimit.NewKeyed(small)
		require.NoError(t, err)
		k.SplitAt(64)
		for i := range uint64(300) {
			require.True(t, k.KeyHash(i<<48+7).AllowAt(now, 100))
		}
		require.NoError(t, k.SetLimitAt(now, fast))
		now = now.Add(2 * time.Second)
		var calls sync.WaitGroup
		stop := make(chan struct{})
		allowed := 0
		calls.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
				}
				if r := k.KeyHash(299<<48+7).TakeAt(now, 1); r.Allowed && r.Limit == 100 {
					allowed++
				}
				runtime.Gosched()
			}
		})
		err = k.SetLimitAt(now, small)
		close(stop)
		calls.Wait()
		require.NoError(t, err)
		require.Zero(t, allowed, "events allowed under an exhausted limit")
	}
}

// If restoring a limit brings back more keys than WithMaxKeys allows, those that expire first are
// dropped.
func TestRestoredDebtsRespectMaxKeys(t *testing.T) {
	var at time.Duration
	k := must(ratelimit.NewKeyed(ratelimit.PerDay(100), ratelimit.WithMaxKeys(50), manualClock(&at)))
	for i := range int64(50) {
		k.TakeHash(uint64(i), 10+i)
	}
	require.NoError(t, k.SetLimit(ratelimit.PerSecond(100)))
	at += time.Second
	for i := range uint64(10) {
		require.True(t, k.TakeHash(100+i, 100).Allowed, "the history must not count toward WithMaxKeys")
	}
	require.NoError(t, k.SetLimit(ratelimit.PerDay(100)))
	checkInvariants(t, k)
	assert.EqualValues(t, 100, k.KeyHash(9).Peek().Remaining)
	assert.EqualValues(t, 80, k.KeyHash(10).Peek().Remaining)
}

// Usage under a slow limit can last for days. It must not count against the faster limits that
// follow.
func TestFasterLimitIgnoresSlowHistory(t *testing.T) {
	for _, a := range algorithms {
		for _, first := range []ratelimit.Limit{ratelimit.PerDay(50), ratelimit.PerHour(200_000)} {
			if a == ratelimit.TokenBucket {
				first = first.WithBurst(50)
			}
			for name, l := range limiterAndKey(first, a) {
				require.True(t, l.AllowAt(t0, first.Burst))
				require.NoError(t, l.set(t0, ratelimit.PerSecond(20)))
				now := t0.Add(10 * time.Minute)
				for events := int64(21); events < 25; events++ {
					require.NoError(t, l.set(now, ratelimit.PerSecond(events)))
					assert.Equal(t, events, l.PeekAt(now).Remaining, "%s, %v after %v", name, a, first)
				}
				require.NoError(t, l.set(now, first))
				if first.Events == 50 {
					assert.Zero(t, l.PeekAt(now).Remaining, "%s, %v: restoring the limit must restore the debt", name, a)
				}
			}
		}
	}
}

// Raising a bucket's rate to a value not used before never reduces the remaining count, whatever
// its limit history.
func TestRateIncreaseKeepsRemaining(t *testing.T) {
	rnd := rand.New(rand.NewPCG(5, 6))
	for range testkit.Cases(t, 300) {
		limit := ratelimit.PerHour(1).WithBurst(50)
		l := must(ratelimit.New(limit))
		now := t0
		seen := map[int64]bool{1: true}
		for range 30 {
			l.TakeUpToAt(now, rnd.Int64N(60))
			now = now.Add(time.Duration(rnd.Int64N(int64(time.Hour))) >> rnd.IntN(14))
			before := l.PeekAt(now).Remaining
			next := ratelimit.PerHour(1 + rnd.Int64N(100_000)>>rnd.IntN(16)).WithBurst(50)
			require.NoError(t, l.SetLimitAt(now, next))
			if next.Events > limit.Events && !seen[next.Events] {
				// Allow a difference of one, because changing the limit rounds fractional tokens
				// down.
				require.GreaterOrEqual(t, l.PeekAt(now).Remaining, before-1, "from %v to %v", limit, next)
			}
			seen[next.Events] = true
			limit = next
		}
	}
}

// A key without debt gets the full new limit, even if the limit changes repeatedly at the same
// timestamp, as can happen with a coarse clock.
func TestSetLimitTwice(t *testing.T) {
	k := must(ratelimit.NewKeyed(ratelimit.PerSecond(10)))
	require.True(t, k.KeyString("gone").AllowAt(t0, 10))
	require.True(t, k.KeyString("full").AllowAt(t0, 10))
	now := t0.Add(time.Second)
	for _, burst := range []int64{10, 20, 30} {
		require.NoError(t, k.SetLimitAt(now, ratelimit.PerSecond(5).WithBurst(burst)))
		assert.Equal(t, burst, k.KeyString("new").PeekAt(now).Remaining)
		assert.Equal(t, burst, k.KeyString("full").PeekAt(now).Remaining, "the bucket has just refilled")
		granted, _ := k.KeyString(fmt.Sprint("new", burst)).TakeUpToAt(now, 100)
		assert.Equal(t, burst, granted)
		assert.Equal(t, burst, k.KeyString("late").PeekAt(t0).Remaining, "a new key must not inherit a dropped key's debt")
	}
	checkInvariants(t, k)
}

// A client that is within both limits must not be locked out by the day's count.
func TestSetLimitToShorterWindow(t *testing.T) {
	for _, a := range []ratelimit.Algorithm{ratelimit.FixedWindow, ratelimit.SlidingWindow} {
		synctest.Test(t, func(t *testing.T) {
			daily, hourly := ratelimit.PerDay(1000), ratelimit.PerHour(100)
			l := must(ratelimit.New(daily, ratelimit.WithAlgorithm(a)))
			k := must(ratelimit.NewKeyed(daily, ratelimit.WithAlgorithm(a)))
			for range 10 {
				require.True(t, l.AllowN(50))
				require.True(t, k.KeyString("ann").AllowN(50))
				time.Sleep(time.Hour)
			}
			for _, step := range []struct {
				limit ratelimit.Limit
				left  int64
			}{{hourly, 100}, {daily, 500}, {hourly, 0}} {
				require.NoError(t, errors.Join(l.SetLimit(step.limit), k.SetLimit(step.limit)))
				assert.Equal(t, step.left, l.Peek().Remaining, "%v, %v", a, step.limit)
				assert.Equal(t, step.left, k.KeyString("ann").Peek().Remaining, "%v, %v", a, step.limit)
				l.AllowN(100)
				k.KeyString("ann").AllowN(100)
			}
		})
	}
}
