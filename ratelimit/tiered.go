package ratelimit

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/distkit/distkit/internal/invariants"
	"github.com/distkit/distkit/internal/nocopy"
	"github.com/distkit/distkit/ratelimit/internal/rule"
)

// Tiered limits one partition of a shared node. The partition has a guaranteed rate, and saves
// unused capacity for bursts, which are allowed only while the node has capacity to spare. This
// follows DynamoDB's admission control (Elhemali et al., USENIX ATC 2022, section 4.1).
//
// Each partition has two buckets: an allocated bucket, sized by the allocated limit's burst, and a
// burst bucket that collects its overflow. All partitions on a node also share a [Limiter], the
// pool. Requests draw from the allocated bucket first, and any remainder needs tokens from both the
// burst bucket and the pool.
//
// Allocated events are also charged to the pool, which goes negative rather than reject them. A
// bursting partition therefore cannot take a neighbor's allocation.
//
// Result.Limit is the combined size of both buckets, and Result.Remaining is the number of events
// available now.
//
// A Tiered uses a lock, is safe for concurrent use and must not be copied. Create one with
// [NewTiered]; the zero value panics on any decision.
type Tiered struct {
	// NoEncoding has no effect.
	NoEncoding nocopy.Hidden `json:"-" xml:"-" yaml:"-" toml:"-" msgpack:"-" bson:"-"`

	pool *Limiter // nil in a zero Tiered

	mu      sync.Mutex
	own     rule.Debt       // the allocated bucket
	all     rule.Debt       // both buckets together, with the same rate
	history *[2][]rule.Debt // the histories of own and all; a pointer keeps a Tiered comparable
	latest  int64           // the latest reading of the clock
}

// NewTiered returns a partition limiter with both buckets full. burst is the size of the burst
// bucket and must not be negative. pool is the token bucket shared by the node's partitions, and
// also supplies the clock. NewTiered returns the same errors as [New] for either bucket, and an
// error if pool is nil, is a zero Limiter or uses a window algorithm.
func NewTiered(allocated Limit, burst int64, pool *Limiter) (*Tiered, error) {
	if pool == nil || pool.core.Load() == nil {
		return nil, errors.New("ratelimit: pool is nil or zero, want the Limiter that the partitions share")
	}
	if pool.counting.algorithm != TokenBucket {
		return nil, fmt.Errorf("ratelimit: pool is a %v, want a %v", pool.counting.algorithm, TokenBucket)
	}
	own, all, err := newTiers(allocated, burst)
	if err != nil {
		return nil, err
	}
	t := &Tiered{pool: pool, own: rule.Debt{Rule: &own[0]}, all: rule.Debt{Rule: &all[0]}}
	t.Reset()
	return t, nil
}

// newTiers returns the rules of the allocated bucket, and of both buckets together.
func newTiers(allocated Limit, burst int64) (own, all rule.Set, err error) {
	if err := allocated.check(); err != nil {
		return nil, nil, err
	}
	allocated = allocated.withExplicitBurst()
	if burst < 0 || burst > math.MaxInt64-allocated.Burst {
		return nil, nil, fmt.Errorf("%w: burst is %d, want 0 to %d for a partition of %v", ErrInvalidLimit, burst, math.MaxInt64-allocated.Burst, allocated)
	}
	if allocated == unlimited {
		return nil, nil, fmt.Errorf("%w: allocated limit is %v, want a rate", ErrInvalidLimit, allocated)
	}
	own, err = buckets.rules(allocated)
	if err != nil {
		return nil, nil, err
	}
	all, err = buckets.rules(allocated.WithBurst(allocated.Burst + burst))
	return own, all, err
}

// Allow reports whether one event is allowed now, and consumes it if so.
func (t *Tiered) Allow() bool { return t.AllowN(1) }

// AllowN reports whether n events are allowed now, and consumes them if so. It consumes all n or
// none.
func (t *Tiered) AllowN(n int64) bool { return t.serve(rule.WantPass, present, n).Allowed }

// AllowAt is like AllowN but uses the given time.
func (t *Tiered) AllowAt(now time.Time, n int64) bool {
	return t.serve(rule.WantPass, instant(now), n).Allowed
}

// Take is like AllowN but returns a [Result] with the remaining count and retry delay.
func (t *Tiered) Take(n int64) Result { return t.serve(rule.WantAll, present, n) }

// TakeAt is like Take but uses the given time.
func (t *Tiered) TakeAt(now time.Time, n int64) Result { return t.serve(rule.WantAll, instant(now), n) }

// Peek returns the current state without consuming events; see [Limiter.Peek].
func (t *Tiered) Peek() Result { return t.serve(rule.WantNothing, present, 1) }

// PeekAt is like Peek but uses the given time.
func (t *Tiered) PeekAt(now time.Time) Result { return t.serve(rule.WantNothing, instant(now), 1) }

// Reset fills both buckets. It does not change the pool.
func (t *Tiered) Reset() {
	t.checkMade()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.own.State = rule.Fresh
	t.all.State = rule.Fresh
	t.history = new([2][]rule.Debt)
}

// SetLimit changes the partition's limits at run time, for example after a split. Each bucket is
// updated as by [Limiter.SetLimit]. If the limits are invalid, SetLimit changes nothing and returns
// the same error as [NewTiered].
func (t *Tiered) SetLimit(allocated Limit, burst int64) error {
	return t.setLimit(present, allocated, burst)
}

// SetLimitAt is like SetLimit but uses the given time.
func (t *Tiered) SetLimitAt(now time.Time, allocated Limit, burst int64) error {
	return t.setLimit(instant(now), allocated, burst)
}

func (t *Tiered) setLimit(at int64, allocated Limit, burst int64) error {
	t.checkMade()
	now := t.pool.clock.resolve(at)
	t.mu.Lock()
	defer t.mu.Unlock()
	own, all, err := newTiers(allocated, burst)
	if err != nil {
		return err
	}

	// Each of the two buckets keeps its own tokens, which leaves another state than the change of one
	// large bucket would.
	allState := all[0].ConvertNested(&own[0], t.all, t.own, now)
	allState = all[0].Recall(allState, t.history[1], now)

	change := func(d *rule.Debt, history *[]rule.Debt, next rule.Set) {
		debts := rule.Change(nil, append([]rule.Debt{*d}, *history...), next, now)
		*d = debts[0]
		*history = debts[1:]
	}
	change(&t.own, &t.history[0], own)
	change(&t.all, &t.history[1], all)
	t.all.State = allState
	t.check()
	return nil
}

// checkMade panics for a zero Tiered.
func (t *Tiered) checkMade() {
	if t.pool == nil {
		panic("ratelimit: a zero Tiered has no limit; make one with NewTiered")
	}
}

// serve decides on n events, or only tells the state for WantNothing.
func (t *Tiered) serve(want rule.Want, at, n int64) (r Result) {
	if t.pool == nil && want == rule.WantNothing {
		return r
	}
	t.checkMade()
	now := t.pool.clock.resolve(at)
	t.mu.Lock()
	defer t.mu.Unlock()
	if at == present { // another call may have overtaken this one
		t.latest = max(t.latest, now)
		now = t.latest
	}
	r.Allowed = want != rule.WantNothing && t.charge(at, now, n)
	if want == rule.WantPass {
		return r
	}
	r.Limit = t.all.Rule.MaxBurst
	r.Remaining = t.remaining(now)
	r.ResetAfter = rule.Until(t.all.Rule.Reset(t.all.State, now), now)
	if want == rule.WantNothing {
		r.Allowed = r.Remaining > 0
	}
	if !r.Allowed {
		r.RetryAfter = rule.Until(t.retry(now, n), now)
	}
	return r
}

// charge lets n events pass if it can. It takes them from the allocated bucket, and the rest from
// the burst bucket and the pool. Other partitions change the pool meanwhile, so it resolves at itself.
func (t *Tiered) charge(at, now, n int64) bool {
	if n <= 0 || n > t.all.Rule.MaxBurst {
		return n == 0
	}
	mine := min(n, t.own.Rule.Free(t.own.State, now))
	if rest := n - mine; rest > 0 {
		if n > t.all.Rule.Free(t.all.State, now) || !t.pool.allow(at, rest) {
			return false
		}
	}
	t.pool.update(func(c *core, state int64) int64 { return c.Force(state, now, mine) })
	t.own.State = t.own.Rule.Force(t.own.State, now, mine)
	t.all.State = t.all.Rule.Force(t.all.State, now, n)
	t.check()
	return true
}

// check checks the states of both buckets if invariants are on.
func (t *Tiered) check() {
	if invariants.Enabled {
		invariants.Check("ratelimit.Tiered", cmp.Or(t.own.Rule.Check(t.own.State), t.all.Rule.Check(t.all.State)))
	}
}

// remaining returns the number of events that would pass at instant now.
func (t *Tiered) remaining(now int64) int64 {
	mine := t.own.Rule.Free(t.own.State, now)
	rest := t.all.Rule.Free(t.all.State, now) - mine
	return mine + max(0, min(rest, t.pool.peek(now).Remaining))
}

// retry returns the first instant at which n events pass, if nobody charges the pool before. It
// finds it by bisection, because the remaining events only grow.
func (t *Tiered) retry(now, n int64) int64 {
	maxBorrowed := min(t.all.Rule.MaxBurst-t.own.Rule.MaxBurst, t.pool.peek(now).Limit)
	if n < 0 || n > t.own.Rule.MaxBurst+maxBorrowed {
		return rule.Never
	}
	lo, hi := now, rule.LastInstant
	if t.remaining(hi) < n {
		return rule.Never
	}
	for lo+1 < hi {
		if mid := lo + (hi-lo)/2; t.remaining(mid) < n {
			lo = mid
		} else {
			hi = mid
		}
	}
	return hi
}
