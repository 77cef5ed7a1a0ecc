package redislimit

import (
	"fmt"
	"math"
	"math/bits"
	"time"

	"github.com/distkit/distkit/ratelimit"
)

// span is a length of time: whole microseconds, and part/unit of a microsecond, with the unit of
// the rate. It is exact for any number of tokens.
type span struct {
	whole, part int64
	rest        int64 // only for windows; see window
}

// rate is one limit in the arithmetic of the store, whose clock counts microseconds.
//
// A token takes token/unit microseconds, which is a reduced fraction. The debt of a key is its usage,
// as the time until its bucket is full again.
type rate struct {
	limit ratelimit.Limit // with an explicit burst
	token int64
	unit  int64
	fill  span // time that burst tokens take

	window *window // nil for a token bucket
}

// maxSpan bounds the whole part of every span, and the unit. An instant plus two spans then stays
// below 2^53, and the numbers of the script are exact integers. Only an overdrawn debt is up to twice as
// long.
const maxSpan = int64(1) << 51

// grace is the number of microseconds by which a debt may exceed fill; see the script.
const grace = 1_000_000

// newRate returns the rate of l, which must be valid and not unlimited.
func newRate(l ratelimit.Limit) (rate, error) {
	if l.Events > maxSpan {
		return rate{}, fmt.Errorf("redislimit: %w: events of %v is %d, want at most 2^51", ratelimit.ErrInvalidLimit, l, l.Events)
	}
	token, unit := int64(l.Period), 1000*l.Events
	d := gcd(token, unit)
	r := rate{limit: l, token: token / d, unit: unit / d}
	if r.unit > maxSpan {
		return rate{}, fmt.Errorf("redislimit: %w: a token of %v takes %d/%d µs, want a denominator of at most 2^51", ratelimit.ErrInvalidLimit, l, r.token, r.unit)
	}
	hi, lo := bits.Mul64(uint64(l.Burst), uint64(r.token))
	fills := uint64(math.MaxUint64)
	if hi < uint64(r.unit) {
		fills, _ = bits.Div64(hi, lo, uint64(r.unit))
	}
	if fills > uint64(maxSpan) {
		return rate{}, fmt.Errorf("redislimit: %w: burst of %v is %d, want at most what fills within 71 years", ratelimit.ErrInvalidLimit, l, l.Burst)
	}
	r.fill = r.times(l.Burst)
	return r, nil
}

func gcd(a, b int64) int64 {
	for b != 0 {
		a, b = b, a%b
	}
	return a
}

// times returns the time that n tokens take, for 0 <= n <= burst.
func (r *rate) times(n int64) span {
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

// charge returns the debt after n events, and whether they pass, for 1 <= n <= burst.
func (r *rate) charge(debt span, n int64) (after span, ok bool) {
	if w := r.window; w != nil {
		ok = w.weight(debt)+debt.whole+n <= r.limit.Events
		debt.whole += n
		return debt, ok
	}
	after = r.add(debt, r.times(n))
	return after, r.sub(r.fill, after).whole >= 0
}

// free returns the number of whole events that pass with this debt.
func (r *rate) free(debt span) int64 {
	if w := r.window; w != nil {
		return max(0, r.limit.Events-debt.whole-w.weight(debt))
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

// retry returns the time until n events pass.
func (r *rate) retry(debt span, n int64) time.Duration {
	if n < 0 || n > r.limit.Burst {
		return ratelimit.InfDuration
	}
	if r.window != nil {
		return r.window.retry(debt, n, r.limit.Events)
	}
	return r.up(r.sub(r.add(debt, r.times(n)), r.fill))
}

// up returns s rounded up to a microsecond, or 0 if it is negative.
func (r *rate) up(s span) time.Duration {
	if s.whole < 0 {
		return 0
	}
	if s.part > 0 {
		s.whole++
	}
	return time.Duration(s.whole) * time.Microsecond
}

// reset returns the time until a debt is gone.
func (r *rate) reset(debt span) time.Duration {
	if r.window != nil {
		return r.window.reset(debt)
	}
	return r.up(debt)
}

// minLater returns the smallest debt that may be left of debt after some microseconds.
func (r *rate) minLater(debt span, passed int64) span {
	if r.window != nil {
		return r.window.later(debt, passed/1000+1)
	}
	return span{whole: max(0, debt.whole-passed)}
}

// maxLater returns the largest debt that may be left of debt after some microseconds.
func (r *rate) maxLater(debt span, passed int64) span {
	if r.window != nil {
		return r.window.later(debt, max(0, passed)/1000)
	}
	return span{whole: max(0, debt.whole+1-passed)}
}

// result returns the answer for n events. If they are allowed, debt already includes them.
func (r *rate) result(debt span, n int64, allowed bool) ratelimit.Result {
	result := ratelimit.Result{Allowed: allowed, Limit: r.limit.Burst, Remaining: r.free(debt), ResetAfter: r.reset(debt)}
	if !allowed {
		result.RetryAfter = r.retry(debt, n)
	}
	return result
}
