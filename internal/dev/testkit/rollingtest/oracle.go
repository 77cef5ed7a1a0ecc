// Package rollingtest has the reference implementation that the rolling windows in memory and on Redis are
// compared with. It is separate from testkit, which package ratelimit's internal tests import.
package rollingtest

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/require"
)

// An Oracle is a brute-force rolling window that keeps every allowed call.
type Oracle struct {
	Limits []ratelimit.Limit
	Calls  []Call
}

// A Call is an allowed call, and the number of its events that were not refunded.
type Call struct {
	At time.Time
	N  int64
}

// Usage returns the events that count against l at t, and the time until none do.
func (o *Oracle) Usage(l ratelimit.Limit, t time.Time) (used int64, reset time.Duration) {
	for _, c := range o.Calls {
		if left := c.At.Add(l.Period).Sub(t); left > 0 && c.N > 0 {
			used += c.N
			reset = left
		}
	}
	return used, reset
}

func (o *Oracle) decide(n int64, peek bool) ratelimit.Result {
	now := time.Now()
	results := make([]ratelimit.Result, len(o.Limits))
	allowed := true
	for i, l := range o.Limits {
		if used, _ := o.Usage(l, now); n == 0 || n > 0 && n <= l.Events-used {
			continue
		}
		allowed = false
		results[i].RetryAfter = ratelimit.InfDuration
		for _, c := range o.Calls {
			if end := c.At.Add(l.Period); end.After(now) {
				if used, _ := o.Usage(l, end); n > 0 && n <= l.Events-used {
					results[i].RetryAfter = end.Sub(now)
					break
				}
			}
		}
	}
	if allowed && !peek {
		o.Calls = append(o.Calls, Call{now, n})
	}
	for i, l := range o.Limits {
		used, reset := o.Usage(l, now)
		results[i] = ratelimit.Result{Allowed: allowed, Index: i, Limit: l.Events, Remaining: max(0, l.Events-used), RetryAfter: results[i].RetryAfter, ResetAfter: reset}
	}
	return slices.MinFunc(results, func(a, b ratelimit.Result) int {
		return cmp.Or(cmp.Compare(b.RetryAfter, a.RetryAfter), cmp.Compare(a.Remaining, b.Remaining))
	})
}

// Limiter is the interface of the rolling windows under test.
type Limiter interface {
	ratelimit.Charger
	ratelimit.WindowRefunder
	ratelimit.Policies
}

// Check compares every result of a random history with the oracle's. It needs a synctest bubble.
func Check(t *testing.T, seed uint64, create func([]ratelimit.Limit) []Limiter) {
	ctx := t.Context()
	rnd := rand.New(rand.NewPCG(seed, 0))
	size := []int64{5, 60, 50_000, 1 << 48}[seed%4]
	var o Oracle
	for range 1 + rnd.IntN(3) {
		o.Limits = append(o.Limits, ratelimit.Limit{Events: size - rnd.Int64N(size-1), Period: time.Duration(1+rnd.IntN(60)) * time.Second})
	}
	servers := create(o.Limits)
	for step := range 1000 {
		time.Sleep(time.Duration(rnd.IntN(3)) * time.Second)
		l := servers[rnd.IntN(len(servers))]
		n := []int64{1, 1, 1 + rnd.Int64N(size/5), rnd.Int64N(size), 0, -1, math.MaxInt64}[min(rnd.IntN(7), rnd.IntN(7))]
		switch op := rnd.IntN(200); {
		case op == 0:
			require.NoError(t, ratelimit.Reset(ctx, l, "k"))
			o.Calls = nil
		case op < 8:
			require.NoError(t, l.Refund(ctx, "k", n))
			n = min(n, 1<<48+1)
			for i := len(o.Calls) - 1; i >= 0 && n > 0; i-- {
				removed := min(n, o.Calls[i].N)
				o.Calls[i].N -= removed
				n -= removed
			}
		case op < 30 && len(o.Calls) > 0:
			c := &o.Calls[max(0, len(o.Calls)-1-rnd.IntN(20))]
			n = min(max(n, 0), c.N)
			require.NoError(t, l.RefundCharge(ctx, "k", n, c.At))
			c.N -= n
		case op < 36 && n >= 0 && n <= size:
			require.NoError(t, l.Charge(ctx, "k", n))
			o.Calls = append(o.Calls, Call{time.Now(), n})
		case op < 50:
			got, err := ratelimit.Peek(ctx, l, "k")
			require.NoError(t, err)
			require.Equal(t, o.decide(1, true), got, "step %d: peek at %v", step, o.Limits)
		default:
			got, err := l.Decide(ctx, "k", n)
			require.NoError(t, err)
			require.Equal(t, o.decide(n, false), got, "step %d: %d events at %v", step, n, o.Limits)
		}
	}
}
