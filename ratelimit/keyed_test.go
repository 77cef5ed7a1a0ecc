package ratelimit_test

import (
	"context"
	"fmt"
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

var (
	_ ratelimit.Decider  = (*ratelimit.Keyed)(nil)
	_ ratelimit.Policies = (*ratelimit.Keyed)(nil)
)

var algorithms = []ratelimit.Algorithm{ratelimit.TokenBucket, ratelimit.FixedWindow, ratelimit.SlidingWindow}

// checkInvariants verifies the invariants of all tables in k.
func checkInvariants(t *testing.T, k *ratelimit.Keyed) {
	t.Helper()
	assert.NoError(t, k.Verify())
}

// A []byte and a string with the same contents are the same key. Hash keys are separate from both.
func TestKeyedKeyTypes(t *testing.T) {
	for _, opts := range [][]ratelimit.Option{nil, {ratelimit.WithSecret(testkit.Secret([16]byte{1}))}} {
		k := must(ratelimit.NewKeyed(ratelimit.PerHour(8), opts...))
		assert.True(t, k.Allow([]byte("a")))
		assert.True(t, k.AllowString("a"))
		assert.True(t, k.Take([]byte("a"), 1).Allowed)
		assert.True(t, k.TakeString("a", 1).Allowed)
		assert.True(t, k.TakeAt(time.Now(), []byte("a"), 1).Allowed)
		assert.True(t, k.Key([]byte("a")).Allow())
		r, err := k.Decide(t.Context(), "a", 1)
		require.NoError(t, err)
		assert.True(t, r.Allowed)
		assert.Zero(t, r.Remaining-1)
		assert.NoError(t, k.Wait(t.Context(), []byte("a"), 1))
		assert.Zero(t, k.KeyString("a").Peek().Remaining)
		assert.ErrorIs(t, k.WaitString(t.Context(), "a", 9), ratelimit.ErrExceedsBurst)

		for _, h := range []uint64{0, 1, math.MaxUint64} {
			assert.True(t, k.AllowHash(h))
			assert.True(t, k.TakeHash(h, 6).Allowed)
			assert.True(t, k.KeyHash(h).Allow())
			assert.False(t, k.AllowHash(h))
		}
		assert.Equal(t, 4, k.Len())
		assert.True(t, k.AllowString(""))
		k.Reset([]byte("a"))
		assert.EqualValues(t, 8, k.KeyString("a").Peek().Remaining)
		k.Reset([]byte("never seen"))
		assert.Equal(t, []ratelimit.Limit{ratelimit.PerHour(8)}, k.Limits())
		checkInvariants(t, k)
	}
}

// scaled returns n, or n/10 with -short, -race or -tags invariants.
func scaled(n int) int {
	if testkit.Slow() {
		return n / 10
	}
	return n
}

// Eight goroutines that race on a new key are allowed exactly one burst in total.
func TestKeyedConcurrentFirstUse(t *testing.T) {
	rounds := scaled(2000)
	k := must(ratelimit.NewKeyed(ratelimit.PerHour(10)))
	multi := must(ratelimit.NewKeyedMulti([]ratelimit.Limit{ratelimit.PerHour(20), ratelimit.PerDay(10)}))
	multi.SplitAt(64)
	for round := range rounds {
		var allowed, multiAllowed atomic.Int64
		var group sync.WaitGroup
		for range 8 {
			group.Go(func() {
				for range 3 {
					if k.KeyHash(uint64(round)).AllowAt(t0, 1) {
						allowed.Add(1)
					}
					if multi.KeyHash(uint64(round)).AllowAt(t0, 1) {
						multiAllowed.Add(1)
					}
				}
			})
		}
		group.Wait()
		require.EqualValues(t, 10, allowed.Load())
		require.EqualValues(t, 10, multiAllowed.Load())
	}
	checkInvariants(t, k)
	checkInvariants(t, multi)
}

// No key may exceed its limit while four goroutines concurrently resize tables, change the limit
// and cancel reservations.
func TestKeyedStress(t *testing.T) {
	t.Run("one table", func(t *testing.T) { stressKeyed(t, ratelimit.TableSlots) })
	t.Run("many tables", func(t *testing.T) { stressKeyed(t, 16) })
}

func stressKeyed(t *testing.T, tableSlots int) {
	limit := ratelimit.Limit{Events: 1, Period: time.Millisecond, Burst: 5}
	k := must(ratelimit.NewKeyed(limit, manualClock(new(time.Duration))))
	k.SplitAt(tableSlots)
	const keys, goroutines, steps = 64, 4, 20_000
	var allowed [keys]atomic.Int64
	var clock atomic.Int64
	var group sync.WaitGroup
	for g := range goroutines {
		group.Go(func() {
			rnd := rand.New(rand.NewPCG(23, uint64(g)))
			for i := range steps {
				at := t0.Add(time.Duration(clock.Add(rnd.Int64N(4000)) - rnd.Int64N(100_000)))
				id := rnd.Uint64N(keys)
				key := k.KeyHash(id)
				switch rnd.IntN(8) {
				case 0:
					k.KeyHash(keys+rnd.Uint64N(1<<40)).AllowAt(at, 3) // a one-time key
				case 1:
					r := key.ReserveAt(at, 2)
					if r.DelayFrom(at) > 0 {
						r.CancelAt(at)
					} else {
						allowed[id].Add(2)
					}
				case 2:
					if i%500 == 0 {
						k.Compact()
					} else if i%501 == 0 {
						_ = k.SetLimitAt(at, ratelimit.Limit{Events: int64(1 + i%2), Period: time.Duration(1+i%2) * limit.Period, Burst: 5})
					}
				default:
					if key.AllowAt(at, 1) {
						allowed[id].Add(1)
					}
				}
			}
		})
	}
	group.Wait()
	checkInvariants(t, k)
	bound := limit.Burst + (clock.Load()+100_000+2)/int64(limit.Period) + 1
	for id := range allowed {
		assert.LessOrEqual(t, allowed[id].Load(), bound, "key %d", id)
		assert.Greater(t, allowed[id].Load(), bound/2, "key %d", id)
	}
}

// A flood of new keys must not change the remaining count of existing keys.
func TestFloodPreservesDebt(t *testing.T) {
	k := must(ratelimit.NewKeyed(ratelimit.PerHour(100)))
	for i := range 100 {
		require.EqualValues(t, 100-i, firstResult(k.KeyString(fmt.Sprint("debtor", i)).TakeUpToAt(t0, 100-int64(i))))
	}
	for i := range scaled(200_000) {
		k.TakeAt(t0.Add(time.Duration(i)*time.Microsecond), fmt.Append(nil, "stranger", i), 1)
	}
	for i := range 100 {
		assert.EqualValues(t, i, k.KeyString(fmt.Sprint("debtor", i)).PeekAt(t0.Add(time.Second)).Remaining, "debtor %d", i)
	}
	checkInvariants(t, k)
}

func firstResult[A, B any](a A, _ B) A { return a }

// Out-of-order timestamps must not create tokens, even if the key is dropped in between.
func TestKeyedOutOfOrderTimes(t *testing.T) {
	k := must(ratelimit.NewKeyed(ratelimit.PerSecond(10)))
	allowed := 0
	for i := range scaled(2000) {
		// Insert other keys at a later time, so that key 0 can be dropped as expired.
		for j := range 20 {
			k.KeyHash(uint64(1+20*i+j)).AllowAt(t0.Add(2*time.Second), 1)
		}
		if k.KeyHash(0).AllowAt(t0.Add(time.Duration(i%2)*500*time.Millisecond), 1) {
			allowed++
		}
	}
	assert.LessOrEqual(t, allowed, 15)
	assert.Greater(t, allowed, 0)
	checkInvariants(t, k)
}

func TestKeyedUnlimited(t *testing.T) {
	k := must(ratelimit.NewKeyed(ratelimit.Unlimited))
	for i := range 100 {
		assert.True(t, k.TakeHash(uint64(i), math.MaxInt64).Allowed)
		assert.False(t, k.TakeHash(uint64(i), -1).Allowed)
	}
	assert.Zero(t, k.Len(), "Unlimited should store no keys")
	require.NoError(t, k.SetLimit(ratelimit.PerHour(1)))
	for i := range 100 {
		assert.True(t, k.AllowHash(uint64(i)))
		assert.False(t, k.AllowHash(uint64(i)))
	}
	require.NoError(t, k.SetLimit(ratelimit.Unlimited))
	assert.Equal(t, 100, k.Len(), "keys must be kept in case the limit is restored")
	assert.True(t, k.AllowHash(1))
	k.KeyHash(1).Reset()
	require.NoError(t, k.SetLimit(ratelimit.PerHour(1)))
	assert.True(t, k.AllowHash(1), "Reset should have cleared the debt")
	assert.False(t, k.AllowHash(2))
}

func TestZeroKeyed(t *testing.T) {
	var k ratelimit.Keyed
	assert.Zero(t, k.Len()+k.Compact())
	assert.Zero(t, k.Stats())
	assert.Empty(t, k.Limits())
	assert.Zero(t, k.KeyString("a").Peek())
	assert.Zero(t, k.Key([]byte("a")).PeekAt(t0))
	for name, f := range map[string]func(){
		"Allow":       func() { k.Allow([]byte("a")) },
		"AllowString": func() { k.AllowString("a") },
		"AllowHash":   func() { k.AllowHash(1) },
		"Take":        func() { k.TakeString("a", 1) },
		"Decide":      func() { _, _ = k.Decide(context.Background(), "a", 1) },
		"Reserve":     func() { k.KeyHash(1).Reserve(1) },
		"Wait":        func() { _ = k.WaitString(t.Context(), "a", 1) },
		"SetLimit":    func() { _ = k.SetLimit(ratelimit.PerSecond(1)) },
		"Reset":       func() { k.Reset([]byte("a")) },
	} {
		assert.PanicsWithValue(t, "ratelimit: method called on a zero Keyed; use NewKeyed", f, name)
	}
	var key ratelimit.Key
	assert.Zero(t, key.Peek())
	assert.Zero(t, key.PeekAt(t0))
	assert.PanicsWithValue(t, "ratelimit: method called on a zero Key; use Keyed.Key or Keyed.KeyString", func() { key.Allow() })
}

// A rejection must not insert or modify any entry, which keeps it cheaper than an allowed request.
func TestRejectionsAreReadOnly(t *testing.T) {
	k := must(ratelimit.NewKeyed(ratelimit.PerHour(5), ratelimit.WithMaxKeys(10)))
	for i := range uint64(10) {
		k.KeyHash(i).AllowAt(t0, 5)
	}
	before := k.Entries()
	for i := range uint64(1000) {
		require.False(t, k.KeyHash(i%10).AllowAt(t0, 1))
		require.False(t, k.KeyHash(i).TakeAt(t0, 1).Allowed)
		require.False(t, k.KeyHash(i%10).ReserveAt(t0, 6).OK())
	}
	assert.Equal(t, before, k.Entries())
}

func TestKeyedAllocations(t *testing.T) {
	k := must(ratelimit.NewKeyed(ratelimit.PerDay(1000)))
	multi := must(ratelimit.NewKeyedMulti([]ratelimit.Limit{ratelimit.PerSecond(100), ratelimit.PerDay(1000)}))
	key := []byte("some client")
	rnd := rand.New(rand.NewPCG(71, 72))
	for range 20_000 { // pre-grow the tables
		k.AllowHash(rnd.Uint64())
		multi.AllowHash(rnd.Uint64())
	}
	testkit.NoAllocs(t, "known keys", func() {
		k.Allow(key)
		k.AllowString("another")
		k.AllowHash(7)
		k.Take(key, 1)
		k.TakeString("another", 1)
		r := k.Key(key).Reserve(1)
		r.Cancel()
		k.Key(key).TakeUpTo(2)
		k.Key(key).Peek()
		multi.Take(key, 1)
		multi.Allow(key)
	})
	testkit.NoAllocs(t, "new keys", func() {
		k.AllowHash(rnd.Uint64())
		multi.AllowHash(rnd.Uint64())
	})
}

// These are the maximums documented on NewKeyed. They do not apply to New.
func TestKeyedSlidingWindowMaxEvents(t *testing.T) {
	sliding := ratelimit.WithAlgorithm(ratelimit.SlidingWindow)
	for period, events := range map[time.Duration]int64{time.Second: 32_767, time.Minute: 262_143, time.Hour: 2_097_151, 24 * time.Hour: 8_388_607} {
		_, err := ratelimit.NewKeyed(ratelimit.Limit{Events: events, Period: period}, sliding)
		assert.NoError(t, err)
		larger := ratelimit.Limit{Events: events + 1, Period: period}
		_, err = ratelimit.NewKeyed(larger, sliding)
		assert.ErrorIs(t, err, ratelimit.ErrInvalidLimit)
		_, err = ratelimit.New(larger, sliding)
		assert.NoError(t, err)
	}
}
