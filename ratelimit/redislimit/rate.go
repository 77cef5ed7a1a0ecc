package redislimit

import (
	"fmt"
	"math"
	"math/bits"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/internal/rule"
)

// span is an exact duration of whole + part/unit microseconds, where unit comes from the associated
// rate. It represents a cost or a debt for any number of tokens without rounding. Window limits use
// the fields differently; see window.
type span struct {
	whole, part int64
	rest        int64 // used only by windows
}

// rate is one limit converted to the integer arithmetic of the scripts. One token takes token/unit
// microseconds to refill, expressed as a reduced fraction.
//
// A key's usage is called its debt. For a token bucket, the debt is the time until the bucket is
// full again, so a full bucket has a debt of 0 and an empty one has a debt of fill.
type rate struct {
	limit ratelimit.Limit // with its burst filled in
	token int64
	unit  int64
	fill  span // time to refill an empty bucket

	window *window // nil for a token bucket
}

// maxSpan is the upper bound for rate.unit and span.whole. It keeps a timestamp plus two spans
// below 2^53, so that Lua's floating-point numbers represent them exactly. Only an overdrawn debt
// can be larger, by up to a factor of two.
const maxSpan = int64(1) << 51

// clockJumpTolerance is how far a debt may exceed its maximum, in microseconds, before bucket.lua
// concludes that the clock was set back and truncates the debt.
const clockJumpTolerance = 1_000_000

// newRate returns the token bucket rate for l, which must be valid and neither Unlimited nor
// Paused.
func newRate(l ratelimit.Limit) (rate, error) {
	if l.Events > maxSpan {
		return rate{}, fmt.Errorf("redislimit: %w", rule.Invalid("events of %v is %d, want at most 2^51", l, l.Events))
	}
	token, unit := int64(l.Period), 1000*l.Events
	d := gcd(token, unit)
	r := rate{limit: l, token: token / d, unit: unit / d}
	if r.unit > maxSpan {
		return rate{}, fmt.Errorf("redislimit: %w", rule.Invalid("a token of %v takes %d/%d µs, want a denominator of at most 2^51", l, r.token, r.unit))
	}
	hi, lo := bits.Mul64(uint64(l.Burst), uint64(r.token))
	fills := uint64(math.MaxUint64)
	if hi < uint64(r.unit) {
		fills, _ = bits.Div64(hi, lo, uint64(r.unit))
	}
	if fills > uint64(maxSpan) {
		return rate{}, fmt.Errorf("redislimit: %w", rule.Invalid("burst of %v is %d, want a burst that refills within 71 years", l, l.Burst))
	}
	r.fill = r.cost(l.Burst)
	return r, nil
}

func gcd(a, b int64) int64 {
	for b != 0 {
		a, b = b, a%b
	}
	return a
}

// cost returns the time to refill n tokens, for 0 <= n <= burst.
func (r *rate) cost(n int64) span {
	hi, lo := bits.Mul64(uint64(n), uint64(r.token))
	whole, part := bits.Div64(hi, lo, uint64(r.unit))
	return span{whole: int64(whole), part: int64(part)}
}

// add returns a + b.
func (r *rate) add(a, b span) span {
	c := span{whole: a.whole + b.whole, part: a.part + b.part}
	if c.part >= r.unit {
		c.whole++
		c.part -= r.unit
	}
	return c
}

// sub returns a - b. Its whole part is negative if b is larger.
func (r *rate) sub(a, b span) span {
	c := span{whole: a.whole - b.whole, part: a.part - b.part}
	if c.part < 0 {
		c.whole--
		c.part += r.unit
	}
	return c
}

// charge returns the debt after adding n events, and whether the limit allows them. n must be
// between 1 and the burst.
func (r *rate) charge(debt span, n int64) (after span, ok bool) {
	if w := r.window; w != nil {
		ok = w.weightedPrev(debt)+debt.whole+n <= r.limit.Events
		debt.whole += n
		return debt, ok
	}
	after = r.add(debt, r.cost(n))
	return after, r.sub(r.fill, after).whole >= 0
}

// remaining returns the number of whole events that a key with the given debt can still consume.
func (r *rate) remaining(debt span) int64 {
	if w := r.window; w != nil {
		return max(0, r.limit.Events-debt.whole-w.weightedPrev(debt))
	}
	left := r.sub(r.fill, debt)
	if left.whole < 0 {
		return 0
	}
	hi, lo := bits.Mul64(uint64(left.whole), uint64(r.unit))
	lo, carry := bits.Add64(lo, uint64(left.part), 0)
	n, _ := bits.Div64(hi+carry, lo, uint64(r.token))
	return int64(n)
}

// retryAfter returns the time until n events are allowed, or InfDuration if they never will be.
func (r *rate) retryAfter(debt span, n int64) time.Duration {
	if n < 0 || n > r.limit.Burst {
		return ratelimit.InfDuration
	}
	if r.window != nil {
		return r.window.retryAfter(debt, n, r.limit.Events)
	}
	return r.ceil(r.sub(r.add(debt, r.cost(n)), r.fill))
}

// ceil returns s rounded up to a whole microsecond, or 0 if s is negative.
func (r *rate) ceil(s span) time.Duration {
	if s.whole < 0 {
		return 0
	}
	if s.part > 0 {
		s.whole++
	}
	return time.Duration(s.whole) * time.Microsecond
}

// resetAfter returns the time until debt is fully repaid.
func (r *rate) resetAfter(debt span) time.Duration {
	if r.window != nil {
		return r.window.resetAfter(debt)
	}
	return r.ceil(debt)
}

// minDebtAfter returns a lower bound on what remains of debt after elapsed microseconds.
func (r *rate) minDebtAfter(debt span, elapsed int64) span {
	if r.window != nil {
		return r.window.advance(debt, elapsed/1000+1)
	}
	return span{whole: max(0, debt.whole-elapsed)}
}

// maxDebtAfter returns an upper bound on what remains of debt after elapsed microseconds.
func (r *rate) maxDebtAfter(debt span, elapsed int64) span {
	if r.window != nil {
		return r.window.advance(debt, max(0, elapsed)/1000)
	}
	return span{whole: max(0, debt.whole+1-elapsed)}
}

// result returns this limit's Result for a request for n events. If the request was allowed, debt
// must already include its events.
func (r *rate) result(debt span, n int64, allowed bool) ratelimit.Result {
	result := ratelimit.Result{Allowed: allowed, Limit: r.limit.Burst, Remaining: r.remaining(debt), ResetAfter: r.resetAfter(debt)}
	if !allowed {
		result.RetryAfter = r.retryAfter(debt, n)
	}
	return result
}
