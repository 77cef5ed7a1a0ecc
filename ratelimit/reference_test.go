package ratelimit_test

import (
	"math/big"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/internal/rule"
)

// referenceBucket is a simple token bucket that uses exact arithmetic, in units of 2^-64 tokens.
// Only the clock reading and the cost are rounded, to the rule's unit.
type referenceBucket struct {
	rule  *rule.Rule
	unit  *big.Int
	burst *big.Int
	full  *big.Int // virtual time at which the bucket is full again; nil if never used
}

func newReferenceBucket(r *rule.Rule, l ratelimit.Limit) *referenceBucket {
	unit := new(big.Int).Div(tokens(l.Burst), big.NewInt(r.Burst()))
	return &referenceBucket{rule: r, unit: unit, burst: tokens(l.Burst)}
}

func tokens(n int64) *big.Int { return new(big.Int).Lsh(big.NewInt(n), 64) }

func (b *referenceBucket) clock(now int64) *big.Int {
	return new(big.Int).Mul(big.NewInt(b.rule.VirtualTime(now)), b.unit)
}

// debt returns the amount by which the bucket is below full.
func (b *referenceBucket) debt(now int64) *big.Int {
	d := new(big.Int)
	if b.full != nil {
		d.Sub(b.full, b.clock(now))
		if d.Sign() < 0 {
			d.SetInt64(0)
		}
	}
	return d
}

// cost returns n tokens, rounded up to whole units.
func (b *referenceBucket) cost(n int64) *big.Int {
	c := tokens(n)
	c.Add(c, b.unit)
	c.Sub(c, big.NewInt(1))
	return c.Sub(c, new(big.Int).Mod(c, b.unit))
}

func (b *referenceBucket) debtAfter(now, n int64) *big.Int {
	debt := b.debt(now)
	return debt.Add(debt, b.cost(n))
}

func (b *referenceBucket) allow(now, n int64) bool {
	if n <= 0 {
		return n == 0
	}
	debt := b.debtAfter(now, n)
	if debt.Cmp(b.burst) > 0 {
		return false
	}
	b.full = debt.Add(debt, b.clock(now))
	return true
}

func (b *referenceBucket) remaining(now int64) int64 {
	balance := b.debt(now)
	balance.Sub(b.burst, balance)
	return max(0, balance.Rsh(balance, 64).Int64())
}

// firstTime returns the earliest time at or after now for which f is true. Once true, f must remain
// true.
func firstTime(now int64, f func(int64) bool) int64 {
	if f(now) {
		return now
	}
	step := int64(1)
	for !f(now + step) {
		step *= 2
		if step > 1<<61 {
			panic("never")
		}
	}
	lo, hi := now, now+step
	for lo+1 < hi {
		if mid := lo + (hi-lo)/2; f(mid) {
			hi = mid
		} else {
			lo = mid
		}
	}
	return hi
}

func (b *referenceBucket) retryTime(now, n int64) int64 {
	return firstTime(now, func(t int64) bool { return b.debtAfter(t, n).Cmp(b.burst) <= 0 })
}

func (b *referenceBucket) resetTime(now int64) int64 {
	return firstTime(now, func(t int64) bool { return b.debt(t).Sign() == 0 })
}

// referenceWindow keeps a count for every window, and weights the previous one using exact
// arithmetic.
type referenceWindow struct {
	limit   ratelimit.Limit
	sliding bool
	counts  map[int64]int64
	last    int64 // index of the latest window with an allowed event
}

func (w *referenceWindow) at(now int64) (index, into int64) {
	at := time.Unix(0, 0)
	unix := now - ratelimit.ToNanos(at)
	period := int64(w.limit.Period)
	index, into = unix/period, unix%period
	if into < 0 {
		index, into = index-1, into+period
	}
	if index < w.last {
		return w.last, 0
	}
	return index, into
}

// balance returns the number of events remaining, multiplied by the period to avoid fractions.
func (w *referenceWindow) balance(now int64) *big.Int {
	index, into := w.at(now)
	period := int64(w.limit.Period)
	balance := new(big.Int).Mul(big.NewInt(w.limit.Events-w.counts[index]), big.NewInt(period))
	if w.sliding {
		balance.Sub(balance, new(big.Int).Mul(big.NewInt(period-into), big.NewInt(w.counts[index-1])))
	}
	return balance
}

func (w *referenceWindow) events(n int64) *big.Int {
	return new(big.Int).Mul(big.NewInt(n), big.NewInt(int64(w.limit.Period)))
}

func (w *referenceWindow) allow(now, n int64) bool {
	if n <= 0 {
		return n == 0
	}
	if w.balance(now).Cmp(w.events(n)) < 0 {
		return false
	}
	index, _ := w.at(now)
	w.last = index
	w.counts[index] += n
	return true
}

func (w *referenceWindow) remaining(now int64) int64 {
	balance := w.balance(now)
	return max(0, balance.Div(balance, big.NewInt(int64(w.limit.Period))).Int64())
}

func (w *referenceWindow) retryTime(now, n int64) int64 {
	return firstTime(now, func(t int64) bool { return w.balance(t).Cmp(w.events(n)) >= 0 })
}

func (w *referenceWindow) resetTime(now int64) int64 {
	return firstTime(now, func(t int64) bool { return w.balance(t).Cmp(w.events(w.limit.Events)) >= 0 })
}

// reference is implemented by referenceBucket and referenceWindow.
type reference interface {
	allow(now, n int64) bool
	remaining(now int64) int64
	retryTime(now, n int64) int64
	resetTime(now int64) int64
}
