package ratelimit_test

import (
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func newPool(units int64) *ratelimit.Limiter { return must(ratelimit.New(ratelimit.PerSecond(units))) }

// This is the standard example of partitioned throughput. A table with 20,000 read units and 5,000
// write units allocates 2,000 and 500 to each of 10 partitions, or 1,000 and 250 to each of 20.
// Every partition gets its allocation, however much its neighbors burst.
func TestTieredWorkedExample(t *testing.T) {
	t.Run("reads", func(t *testing.T) { testShares(t, 20_000, 2000, 1000) })
	t.Run("writes", func(t *testing.T) { testShares(t, 5000, 500, 250) })
}

// testShares divides a table's units among 10 partitions, then splits them into 20 with half the
// allocation each.
func testShares(t *testing.T, units, each, half int64) {
	require.Equal(t, units, 10*each)
	require.Equal(t, units, 20*half)
	pool := newPool(units)
	var parts []*ratelimit.Tiered
	for range 10 {
		parts = append(parts, must(ratelimit.NewTiered(ratelimit.PerSecond(each), 300*each, pool)))
	}
	now := t0
	for second := range 10 {
		hot := int64(0)
		for parts[0].AllowAt(now, 100) {
			hot += 100
		}
		if second == 0 {
			assert.Equal(t, units, hot, "the hot partition should get its allocation plus the unused capacity")
		}
		assert.GreaterOrEqual(t, hot, each, "second %d: the hot partition must get at least its allocation", second)
		for i, p := range parts[1:] {
			require.True(t, p.AllowAt(now, each), "second %d, partition %d", second, i+1)
			require.False(t, p.AllowAt(now, 1), "the pool should be exhausted")
		}
		now = now.Add(time.Second)
	}

	// Split the table into 20 partitions with half the allocation each. The split must not create
	// tokens.
	for i, p := range parts {
		require.NoError(t, p.SetLimitAt(now, ratelimit.PerSecond(half), 300*half))
		other := must(ratelimit.NewTiered(ratelimit.PerSecond(half), 300*half, pool))
		require.True(t, p.AllowAt(now, half), "partition %d", i)
		require.True(t, other.AllowAt(now, half))
		require.False(t, p.AllowAt(now, 1))
	}
}

// Events come from the allocated bucket first, then from the burst bucket, and are rejected once
// both are empty.
func TestTieredBurstBucket(t *testing.T) {
	pool := newPool(1_000_000)
	p := must(ratelimit.NewTiered(ratelimit.PerSecond(10), 20, pool))
	assert.Equal(t, ratelimit.Result{Allowed: true, Limit: 30, Remaining: 30}, p.PeekAt(t0))
	assert.True(t, p.AllowAt(t0, 10))
	assert.True(t, p.AllowAt(t0, 20), "the burst bucket should be used next")
	r := p.TakeAt(t0, 1)
	assert.False(t, r.Allowed)
	assert.InDelta(t, 100*time.Millisecond, r.RetryAfter, 2)
	assert.InDelta(t, 3*time.Second, r.ResetAfter, 2)

	// The burst bucket refills only from the allocated bucket's overflow. After one second, only
	// the 10 allocated tokens are back, and refilling all 30 takes three seconds.
	now := t0.Add(time.Second)
	assert.EqualValues(t, 10, p.PeekAt(now).Remaining)
	assert.True(t, p.AllowAt(now, 10))
	assert.False(t, p.AllowAt(now, 1), "the burst bucket should still be empty")
	now = now.Add(2 * time.Second)
	assert.EqualValues(t, 20, p.PeekAt(now).Remaining)
	assert.False(t, p.AllowAt(now, 21))
	assert.True(t, p.AllowAt(now, 15))
	assert.EqualValues(t, 5, p.PeekAt(now).Remaining)
	assert.Equal(t, ratelimit.InfDuration, p.TakeAt(now, 31).RetryAfter)
	assert.Equal(t, ratelimit.InfDuration, p.TakeAt(now, -1).RetryAfter)
	assert.True(t, p.AllowAt(now, 0))
	p.Reset()
	assert.EqualValues(t, 30, p.PeekAt(now).Remaining)
}

// The pool can reject only burst events. Allocated events are always allowed, even if they overdraw
// the pool.
func TestTieredPool(t *testing.T) {
	pool := newPool(15)
	p := must(ratelimit.NewTiered(ratelimit.PerSecond(10), 20, pool))
	neighbor := must(ratelimit.NewTiered(ratelimit.PerSecond(10), 20, pool))
	assert.EqualValues(t, 25, p.PeekAt(t0).Remaining)
	r := p.TakeAt(t0, 26)
	assert.False(t, r.Allowed)
	assert.Equal(t, ratelimit.InfDuration, r.RetryAfter, "the pool can never hold the 16 tokens needed")
	assert.True(t, p.AllowAt(t0, 12))
	assert.EqualValues(t, 3, pool.PeekAt(t0).Remaining, "the pool should be charged for all 12 events")
	assert.True(t, neighbor.AllowAt(t0, 10))
	assert.InDelta(t, 8.0/15, pool.PeekAt(t0).RetryAfter.Seconds(), 1e-8, "7 tokens to repay and one to consume")
	assert.False(t, p.AllowAt(t0, 1))
	// The allocation provides the next token in 100 ms, before the pool has any to spare.
	assert.InDelta(t, 100*time.Millisecond, p.TakeAt(t0, 1).RetryAfter, 2)
	// A request for 12 exceeds the allocated bucket, so it also needs the pool. After 0.8 s, the
	// bucket has 8 tokens and the pool has 4.
	later := p.TakeAt(t0, 12).RetryAfter
	assert.False(t, p.AllowAt(t0.Add(later-1), 12))
	assert.True(t, p.AllowAt(t0.Add(later), 12))

	free := must(ratelimit.NewTiered(ratelimit.PerSecond(1), 1<<40, must(ratelimit.New(ratelimit.Unlimited))))
	assert.True(t, free.AllowAt(t0, 1<<40), "an unlimited pool")
}

func TestTieredSetLimit(t *testing.T) {
	pool := newPool(1_000_000)
	p := must(ratelimit.NewTiered(ratelimit.PerSecond(10), 20, pool))
	require.True(t, p.AllowAt(t0, 14)) // leaves 0 of 10 allocated and 16 of 20 burst tokens
	require.NoError(t, p.SetLimitAt(t0, ratelimit.PerSecond(100), 18))
	assert.EqualValues(t, 16, p.PeekAt(t0).Remaining)
	assert.EqualValues(t, 116, p.PeekAt(t0.Add(time.Second)).Remaining, "16 burst tokens plus 100 allocated")
	require.NoError(t, p.SetLimitAt(t0.Add(time.Second), ratelimit.PerSecond(5), 7))
	assert.EqualValues(t, 12, p.PeekAt(t0.Add(time.Second)).Remaining, "both buckets should be capped at their new sizes")
	now := t0.Add(1100 * time.Millisecond)
	p.AllowAt(now, 12)
	for i := range 1000 { // repeated changes must not gain or lose tokens
		require.NoError(t, p.SetLimitAt(now.Add(time.Duration(i)*time.Millisecond), ratelimit.PerSecond(5+int64(i%2)), 7))
	}
	assert.InDelta(t, 5, p.PeekAt(now.Add(time.Second)).Remaining, 1)

	// Change the limit with a timestamp decades before the previous call, to a rate at which the
	// debt lasts for centuries.
	late := must(ratelimit.NewTiered(ratelimit.Limit{Events: 1, Period: 1, Burst: 9}, 9, newPool(100)))
	late.AllowAt(time.Now().AddDate(30, 0, 0), 18)
	past := time.Now().AddDate(-60, 0, 0)
	require.NoError(t, late.SetLimitAt(past, ratelimit.PerHour(5), 10))
	assert.Zero(t, late.PeekAt(past).Remaining, "SetLimitAt must not create tokens")
	assert.Positive(t, late.PeekAt(past).ResetAfter)

	before := p.PeekAt(now)
	assert.ErrorIs(t, p.SetLimit(ratelimit.Limit{}, 1), ratelimit.ErrInvalidLimit)
	assert.ErrorIs(t, p.SetLimitAt(now, ratelimit.PerSecond(1), -1), ratelimit.ErrInvalidLimit)
	assert.Equal(t, before, p.PeekAt(now))
}

// After a temporary change to a faster or smaller limit, a partition has no more tokens than it
// would have had without the change.
func TestTieredRestoredLimitKeepsDebt(t *testing.T) {
	for _, other := range []ratelimit.Limit{ratelimit.PerSecond(100), ratelimit.PerDay(5), ratelimit.PerDay(1000)} {
		for _, used := range []int64{50, 100, 130, 150} {
			p := must(ratelimit.NewTiered(ratelimit.PerDay(100), 50, newPool(1_000_000)))
			require.True(t, p.AllowAt(t0, used))
			require.NoError(t, p.SetLimitAt(t0, other, 7))
			now := t0.Add(time.Hour)
			require.NoError(t, p.SetLimitAt(now, ratelimit.PerDay(100), 50))
			assert.LessOrEqual(t, p.PeekAt(now).Remaining, 150-used+5, "%d, then %v", used, other)
		}
	}
}

// Under random traffic with in-order timestamps, no partition exceeds its allocation plus its
// burst, and the total does not exceed the pool's limit plus the allocated buckets.
func TestTieredBound(t *testing.T) {
	rnd := rand.New(rand.NewPCG(51, 52))
	pool := must(ratelimit.New(ratelimit.PerSecond(100)))
	parts := []*ratelimit.Tiered{
		must(ratelimit.NewTiered(ratelimit.PerSecond(30), 200, pool)),
		must(ratelimit.NewTiered(ratelimit.PerSecond(30), 200, pool)),
		must(ratelimit.NewTiered(ratelimit.PerSecond(30), 200, pool)),
	}
	var total int64
	var allowed [3]int64
	now := t0
	for range testkit.Cases(t, 20_000) {
		i := rnd.IntN(3)
		n := 1 + rnd.Int64N(10)
		r := parts[i].TakeAt(now, n)
		if r.Allowed {
			total += n
			allowed[i] += n
		} else if rnd.IntN(100) == 0 {
			require.False(t, parts[i].AllowAt(now.Add(r.RetryAfter-1), n))
		}
		now = now.Add(time.Duration(rnd.IntN(10)) * time.Millisecond)
	}
	seconds := now.Sub(t0).Seconds()
	assert.LessOrEqual(t, float64(total), 100*seconds+100+3*30+1)
	assert.Greater(t, float64(total), 90*seconds)
	for i := range allowed {
		assert.LessOrEqual(t, float64(allowed[i]), 30*seconds+30+200+1)
	}
}

func TestTieredErrors(t *testing.T) {
	pool := newPool(10)
	for _, none := range []*ratelimit.Limiter{nil, {}} {
		_, err := ratelimit.NewTiered(ratelimit.PerSecond(1), 1, none)
		assert.EqualError(t, err, "ratelimit: pool is nil or zero, want the Limiter that the partitions share")
	}
	_, err := ratelimit.NewTiered(ratelimit.PerSecond(1), 1, must(ratelimit.New(ratelimit.PerSecond(1), ratelimit.WithAlgorithm(ratelimit.FixedWindow))))
	assert.EqualError(t, err, "ratelimit: pool is a fixed window, want a token bucket")
	_, err = ratelimit.NewTiered(ratelimit.Limit{}, 1, pool)
	assert.ErrorIs(t, err, ratelimit.ErrInvalidLimit)
	_, err = ratelimit.NewTiered(ratelimit.PerSecond(1), -1, pool)
	assert.EqualError(t, err, "ratelimit: invalid limit: burst is -1, want 0 to 9223372036854775806 for a partition of 1/s")
	_, err = ratelimit.NewTiered(ratelimit.PerSecond(1), math.MaxInt64-1, pool)
	assert.ErrorIs(t, err, ratelimit.ErrInvalidLimit)

	var zero ratelimit.Tiered
	assert.Zero(t, zero.Peek())
	assert.Zero(t, zero.PeekAt(t0))
	for name, f := range map[string]func(){
		"Allow": func() { zero.Allow() }, "AllowAt": func() { zero.AllowAt(t0, 1) }, "TakeAt": func() { zero.TakeAt(t0, 1) }, "Take": func() { zero.Take(1) },
		"Reset": zero.Reset, "SetLimit": func() { _ = zero.SetLimit(ratelimit.PerSecond(1), 1) },
	} {
		assert.PanicsWithValue(t, "ratelimit: method called on a zero Tiered; use NewTiered", f, name)
	}
}

func TestTieredConcurrent(t *testing.T) {
	pool := newPool(100)
	var allowed atomic.Int64
	var group sync.WaitGroup
	for range 4 {
		p := must(ratelimit.NewTiered(ratelimit.PerHour(10), 90, pool))
		for range 2 {
			group.Go(func() {
				for range 200 {
					if p.AllowAt(t0, 1) {
						allowed.Add(1)
					}
					p.Take(0)
					p.Peek()
				}
			})
		}
	}
	group.Wait()
	assert.GreaterOrEqual(t, allowed.Load(), int64(100))
	assert.LessOrEqual(t, allowed.Load(), int64(140), "want at most the pool's burst plus the allocations")
	p := must(ratelimit.NewTiered(ratelimit.PerSecond(10), 20, pool))
	testkit.NoAllocs(t, "Tiered", func() {
		p.Allow()
		p.Take(3)
		p.Peek()
	})
}
