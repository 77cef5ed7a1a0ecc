package redislimit

import (
	"fmt"
	"math"
	"math/bits"
	"time"

	"github.com/distkit/distkit/ratelimit"
)

// span is a length of time: whole microseconds, and part/unit of a microsecond, with the unit of
// the quota. It is exact for any number of tokens.
type span struct {
	whole, part int64
	rest        int64 // only for windows; see window
}

// quota is one limit in the arithmetic of the store, whose clock counts microseconds.
//
// A token takes token/unit microseconds, which is a reduced fraction. The debt of a key is its usage,
// as the time until its bucket is full again.
type quota struct {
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

// newQuota returns the quota of l, which must be valid and not unlimited.
func newQuota(l ratelimit.Limit) (quota, error) {
	if l.Events > maxSpan {
		return quota{}, fmt.Errorf("redislimit: %w: events of %v is %d, want at most 2^51", ratelimit.ErrInvalidLimit, l, l.Events)
	}
	token, unit := int64(l.Period), 1000*l.Events
	d := gcd(token, unit)
	q := quota{limit: l, token: token / d, unit: unit / d}
	if q.unit > maxSpan {
		return quota{}, fmt.Errorf("redislimit: %w: a token of %v takes %d/%d µs, want a denominator of at most 2^51", ratelimit.ErrInvalidLimit, l, q.token, q.unit)
	}
	hi, lo := bits.Mul64(uint64(l.Burst), uint64(q.token))
	fills := uint64(math.MaxUint64)
	if hi < uint64(q.unit) {
		fills, _ = bits.Div64(hi, lo, uint64(q.unit))
	}
	if fills > uint64(maxSpan) {
		return quota{}, fmt.Errorf("redislimit: %w: burst of %v is %d, want at most what fills within 71 years", ratelimit.ErrInvalidLimit, l, l.Burst)
	}
	q.fill = q.times(l.Burst)
	return q, nil
}

func gcd(a, b int64) int64 {
	for b != 0 {
		a, b = b, a%b
	}
	return a
}

// times returns the time that n tokens take, for 0 <= n <= burst.
func (q *quota) times(n int64) span {
	hi, lo := bits.Mul64(uint64(n), uint64(q.token))
	whole, part := bits.Div64(hi, lo, uint64(q.unit))
	return span{whole: int64(whole), part: int64(part)}
}

// add returns a + b.
func (q *quota) add(a, b span) span {
	c := span{whole: a.whole + b.whole, part: a.part + b.part}
	if c.part >= q.unit {
		c.whole++
		c.part -= q.unit
	}
	return c
}

// sub returns a - b. Its whole part is negative if b is larger.
func (q *quota) sub(a, b span) span {
	c := span{whole: a.whole - b.whole, part: a.part - b.part}
	if c.part < 0 {
		c.whole--
		c.part += q.unit
	}
	return c
}

// charge returns the debt after n events, and whether they pass, for 1 <= n <= burst.
func (q *quota) charge(debt span, n int64) (after span, ok bool) {
	if w := q.window; w != nil {
		ok = w.weight(debt)+debt.whole+n <= q.limit.Events
		debt.whole += n
		return debt, ok
	}
	after = q.add(debt, q.times(n))
	return after, q.sub(q.fill, after).whole >= 0
}

// free returns the number of whole events that pass with this debt.
func (q *quota) free(debt span) int64 {
	if w := q.window; w != nil {
		return max(0, q.limit.Events-debt.whole-w.weight(debt))
	}
	left := q.sub(q.fill, debt)
	if left.whole < 0 {
		return 0
	}
	hi, lo := bits.Mul64(uint64(left.whole), uint64(q.unit))
	lo, carry := bits.Add64(lo, uint64(left.part), 0)
	n, _ := bits.Div64(hi+carry, lo, uint64(q.token))
	return int64(n)
}

// retry returns the time until n events pass.
func (q *quota) retry(debt span, n int64) time.Duration {
	if n < 0 || n > q.limit.Burst {
		return ratelimit.InfDuration
	}
	if q.window != nil {
		return q.window.retry(debt, n, q.limit.Events)
	}
	return q.up(q.sub(q.add(debt, q.times(n)), q.fill))
}

// up returns s rounded up to a microsecond, or 0 if it is negative.
func (q *quota) up(s span) time.Duration {
	if s.whole < 0 {
		return 0
	}
	if s.part > 0 {
		s.whole++
	}
	return time.Duration(s.whole) * time.Microsecond
}

// reset returns the time until a debt is gone.
func (q *quota) reset(debt span) time.Duration {
	if q.window != nil {
		return q.window.reset(debt)
	}
	return q.up(debt)
}

// minLater returns the smallest debt that may be left of debt after some microseconds.
func (q *quota) minLater(debt span, passed int64) span {
	if q.window != nil {
		return q.window.later(debt, passed/1000+1)
	}
	return span{whole: max(0, debt.whole-passed)}
}

// maxLater returns the largest debt that may be left of debt after some microseconds.
func (q *quota) maxLater(debt span, passed int64) span {
	if q.window != nil {
		return q.window.later(debt, max(0, passed)/1000)
	}
	return span{whole: max(0, debt.whole+1-passed)}
}

// result returns the answer for n events. If they are allowed, debt already includes them.
func (q *quota) result(debt span, n int64, allowed bool) ratelimit.Result {
	r := ratelimit.Result{Allowed: allowed, Limit: q.limit.Burst, Remaining: q.free(debt), ResetAfter: q.reset(debt)}
	if !allowed {
		r.RetryAfter = q.retry(debt, n)
	}
	return r
}
