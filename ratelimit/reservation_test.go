package ratelimit_test

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestReserve(t *testing.T) {
	limiter := must(ratelimit.New(ratelimit.PerSecond(2)))
	for i, want := range []time.Duration{0, 0, 500, 1000, 1500} {
		r := limiter.ReserveAt(t0, 1)
		require.True(t, r.OK())
		assert.InDelta(t, want*time.Millisecond, r.DelayFrom(t0), 2, "reservation %d", i)
		assert.Zero(t, r.DelayFrom(t0.Add(time.Hour)))
	}
	assert.False(t, limiter.AllowAt(t0.Add(1500*time.Millisecond), 1), "reserved events count as consumed")
	assert.False(t, limiter.ReserveAt(t0, 3).OK(), "more than the burst")

	slow := must(ratelimit.New(ratelimit.Limit{Events: 1, Period: 20 * 365 * 24 * time.Hour, Burst: 1}))
	assert.True(t, slow.ReserveAt(t0, 1).OK())
	assert.True(t, slow.ReserveAt(t0, 1).OK())
	r := slow.ReserveAt(t0, 1)
	assert.False(t, r.OK(), "due in forty years")
	assert.Equal(t, ratelimit.InfDuration, r.DelayFrom(t0))
}

func TestCancel(t *testing.T) {
	limiter := must(ratelimit.New(ratelimit.PerSecond(10).WithBurst(5)))
	first := limiter.ReserveAt(t0, 5)
	require.Zero(t, first.DelayFrom(t0))
	last := limiter.ReserveAt(t0, 3)
	assert.InDelta(t, 300*time.Millisecond, last.DelayFrom(t0), 2)

	// Canceling the last reservation refunds it in full, and canceling it again has no effect.
	for range 4 {
		last.CancelAt(t0.Add(100 * time.Millisecond))
		assert.EqualValues(t, 1, limiter.PeekAt(t0.Add(100*time.Millisecond)).Remaining)
	}
	// Canceling a reservation after its time refunds nothing.
	first.CancelAt(t0.Add(time.Millisecond))
	assert.EqualValues(t, 1, limiter.PeekAt(t0.Add(100*time.Millisecond)).Remaining)

	// Canceling an earlier reservation refunds only the events that no later reservation depends
	// on.
	limiter = must(ratelimit.New(ratelimit.PerSecond(10).WithBurst(5)))
	require.True(t, limiter.AllowAt(t0, 5))
	middle := limiter.ReserveAt(t0, 3) // due at 300 ms
	behind := limiter.ReserveAt(t0, 2) // due at 500 ms
	middle.CancelAt(t0)
	assert.InDelta(t, 500*time.Millisecond, behind.DelayFrom(t0), 2, "a later reservation must keep its time")
	next := limiter.ReserveAt(t0, 1)
	assert.InDelta(t, 500*time.Millisecond, next.DelayFrom(t0), 2, "one of the three events should be refunded")
}

// Cancel must have no effect after Reset, or it would refund events that Reset already cleared.
func TestCancelAfterReset(t *testing.T) {
	limiter := must(ratelimit.New(ratelimit.PerSecond(10)))
	require.True(t, limiter.AllowAt(t0, 10))
	r := limiter.ReserveAt(t0, 10)
	limiter.Reset()
	require.True(t, limiter.AllowAt(t0, 10))
	r.CancelAt(t0)
	assert.Zero(t, limiter.PeekAt(t0).Remaining)
	assert.False(t, limiter.AllowAt(t0, 1))
}

// With window algorithms, a reservation succeeds only if its events are allowed immediately, and
// can be canceled only at that same timestamp.
func TestReserveInWindows(t *testing.T) {
	for _, a := range []ratelimit.Algorithm{ratelimit.FixedWindow, ratelimit.SlidingWindow} {
		limiter := must(ratelimit.New(ratelimit.PerSecond(3), ratelimit.WithAlgorithm(a)))
		r := limiter.ReserveAt(t0, 2)
		assert.True(t, r.OK())
		assert.Zero(t, r.DelayFrom(t0))
		assert.False(t, limiter.ReserveAt(t0, 2).OK())
		r.CancelAt(t0)
		r.CancelAt(t0)
		assert.EqualValues(t, 3, limiter.PeekAt(t0).Remaining)
		r = limiter.ReserveAt(t0, 2)
		r.CancelAt(t0.Add(1))
		assert.EqualValues(t, 1, limiter.PeekAt(t0).Remaining, "a late Cancel must not refund events that may have been used")
		r = limiter.ReserveAt(t0, 1)
		require.True(t, limiter.AllowAt(t0.Add(5*time.Second), 1))
		r.CancelAt(t0)
		assert.EqualValues(t, 2, limiter.PeekAt(t0.Add(5*time.Second)).Remaining, "Cancel must not credit a later window")
	}
}

// When random reservations are canceled, the remaining ones must still be scheduled within the
// limit.
func TestReservationAdmissionBound(t *testing.T) {
	rnd := rand.New(rand.NewPCG(11, 12))
	for range testkit.Cases(t, 200) {
		l := smallLimit(rnd)
		limiter := must(ratelimit.New(l))
		type event struct{ at, n int64 }
		var kept []event
		now := int64(0)
		mean := int64(l.Period)/l.Events + 1
		for range 60 {
			at := t0.Add(time.Duration(now))
			n := 1 + rnd.Int64N(l.Burst)>>rnd.IntN(6)
			r := limiter.ReserveAt(at, n)
			require.True(t, r.OK())
			if delay := r.DelayFrom(at); rnd.IntN(2) == 0 && delay > 0 {
				r.CancelAt(at.Add(time.Duration(rnd.Int64N(int64(delay)))))
			} else {
				kept = append(kept, event{now + int64(delay), n})
			}
			now += rnd.Int64N(6 * mean)
		}
		for i, from := range kept {
			var sum int64
			for _, to := range kept[i:] {
				sum += to.n
				if to.at < from.at {
					continue
				}
				if (sum-l.Burst)*int64(l.Period) > l.Events*(to.at-from.at+1) {
					t.Fatalf("%v: %d in %d ns", l, sum, to.at-from.at)
				}
			}
		}
	}
}

// Canceling all reservations, in any order, refunds all their events. At every step before that,
// the outstanding reservations must stay within the limit.
func TestCancelInAnyOrder(t *testing.T) {
	rnd := rand.New(rand.NewPCG(19, 20))
	for round := range testkit.Cases(t, 600) {
		limit := ratelimit.PerSecond([]int64{1, 3, 7}[round%3]).WithBurst(1 + rnd.Int64N(6))
		for name, l := range limiterAndKey(limit, ratelimit.TokenBucket) {
			require.True(t, l.AllowAt(t0, limit.Burst))
			before := l.PeekAt(t0)
			type turn struct {
				ratelimit.Reservation
				n int64
			}
			var kept []turn
			cancel := func() {
				i := rnd.IntN(len(kept))
				kept[i].CancelAt(t0)
				kept = slices.Delete(kept, i, i+1)
			}
			for range 40 {
				if len(kept) > 0 && rnd.IntN(5) < 2 {
					cancel()
					continue
				}
				n := 1 + rnd.Int64N(limit.Burst)
				kept = append(kept, turn{l.ReserveAt(t0, n), n})
				slices.SortFunc(kept, func(a, b turn) int { return cmp.Compare(a.DelayFrom(t0), b.DelayFrom(t0)) })
				tokens := 0.0
				last := time.Duration(0)
				for _, r := range kept {
					tokens = min(tokens+(r.DelayFrom(t0)-last).Seconds()*float64(limit.Events), float64(limit.Burst)) - float64(r.n)
					last = r.DelayFrom(t0)
					if tokens < -1e-6 {
						t.Fatalf("round %d, %s of %v: %g tokens after %v", round, name, limit, tokens, last)
					}
				}
			}
			for len(kept) > 0 {
				cancel()
			}
			require.Equal(t, before, l.PeekAt(t0), "round %d, %s of %v", round, name, limit)
		}
	}
}
