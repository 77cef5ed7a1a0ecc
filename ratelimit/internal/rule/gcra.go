package rule

import (
	"fmt"
	"math"
	"math/bits"
)

// A token bucket's state is the virtual time at which it will be full again, which GCRA calls the
// theoretical arrival time. Virtual time advances at the refill rate and is measured in units. A
// unit is one token multiplied or divided by a power of two.
const (
	// maxUnits is the maximum burst, in units. The virtual time at MaxTime plus two bursts stays
	// below the largest int64 values, which code that stores states uses as sentinels.
	maxUnits = int64(1)<<60 - 1
	// maxState is the largest bucket state: the largest virtual time at MaxTime, plus the largest
	// burst. No bucket needs to stay empty beyond MaxTime.
	maxState = 2*MaxTime + maxUnits
)

// newBucket returns a token bucket rule. It chooses the smallest unit for which the burst fits in a
// state and the bucket gains at most two units per nanosecond. When it gains more than one, a whole
// number of nanoseconds converts to virtual time and back without rounding.
func newBucket(l Limit) (Rule, *RangeError) {
	r := Rule{Limit: l, Kind: Bucket, MaxBurst: l.Burst}
	events := uint64(l.Events)
	period := 2 * uint64(l.Period) // in half nanoseconds
	if events <= period {
		spareBits := bits.Len64(uint64(maxUnits)) - bits.Len64(uint64(l.Burst))
		r.fine = uint8(max(0, min(bits.Len64(period/events)-1, spareBits)))
		events <<= r.fine
	} else {
		// Above two tokens per nanosecond, a unit is several tokens and costs are rounded up.
		for (events-1)>>r.coarse+1 > period {
			r.coarse++
		}
		period <<= r.coarse
		r.round = 1<<r.coarse - 1
		if l.Burst&r.round != 0 {
			return r, &RangeError{Field: "burst", Value: l.Burst, Want: fmt.Sprintf("a multiple of %d at this rate", r.round+1)}
		}
	}

	r.burst = l.Burst >> r.coarse << r.fine
	if r.burst > maxUnits {
		return r, &RangeError{Field: "burst", Value: l.Burst, Want: fmt.Sprint("at most ", maxUnits>>r.fine<<r.coarse)}
	}

	r.mult = math.MaxUint64 // two units per nanosecond
	if events < period {
		quo, rem := bits.Div64(events, 0, period)
		r.mult = quo
		if rem != 0 {
			r.mult++
		}
	}
	return r, nil
}

// VirtualTime converts a time to units: floor(now * rate).
//
// Rounding errors do not accumulate. Up to two tokens per nanosecond, a token is a whole number of
// units, so only the clock reading is rounded, never the tokens added. Rounding mult up changes the
// product by less than one unit at any valid time, so k whole periods always yield at least k
// periods' worth of tokens.
func (r *Rule) VirtualTime(now int64) int64 {
	hi, _ := bits.Mul64(uint64(now)<<1, r.mult)
	return int64(hi)
}

// RealTime returns the earliest time at which VirtualTime reaches u, or Never on overflow.
func (r *Rule) RealTime(u int64) int64 {
	if u <= 0 {
		return 0
	}
	if uint64(u) >= r.mult {
		return Never
	}
	quo, rem := bits.Div64(uint64(u), 0, r.mult)
	if rem != 0 {
		quo++
	}
	return int64(quo/2 + quo%2)
}

// Cost converts n tokens to units, rounding up. It requires 0 <= n <= MaxBurst.
func (r *Rule) Cost(n int64) int64 { return (n + r.round) >> (r.coarse & 63) << (r.fine & 63) }

// Burst returns the bucket size in units.
func (r *Rule) Burst() int64 { return r.burst }

// balance returns the number of units in the bucket. Reservations and overdrafts can make it
// negative.
func (r *Rule) balance(state, now int64) int64 {
	c := r.VirtualTime(now)
	return r.burst - (max(state, c) - c)
}

// stateWithBalance returns the state of a bucket that holds balance units at time now.
func (r *Rule) stateWithBalance(balance, now int64) int64 {
	base := r.VirtualTime(now)
	switch {
	case balance >= r.burst:
		return Fresh
	case balance < base+r.burst-maxState:
		return maxState
	}
	return base + r.burst - balance
}

// Reserve consumes n events and returns the earliest time, now or later, at which they may happen.
// It fails if they would have to wait beyond deadline. Only buckets can reserve future events.
func (r *Rule) Reserve(state, now, n, deadline int64) (next, eventTime int64, ok bool) {
	next, ok = r.Step(state, now, n)
	if ok || r.Kind != Bucket || n <= 0 || n > r.MaxBurst {
		return next, now, ok
	}
	eventTime = r.RealTime(next - r.burst)
	return next, eventTime, eventTime <= min(deadline, MaxTime)
}

// Force consumes n events from a bucket unconditionally, even if the balance goes negative. It has
// no effect on other kinds of rule.
func (r *Rule) Force(state, now, n int64) int64 {
	if r.Kind != Bucket || n == 0 {
		return state
	}
	units := maxUnits
	if n <= maxUnits>>r.fine<<r.coarse {
		units = r.Cost(n)
	}
	return min(maxState, max(state, r.VirtualTime(now))+units)
}
