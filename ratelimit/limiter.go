package ratelimit

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distkit/distkit/internal/invariants"
	"github.com/distkit/distkit/internal/nocopy"
	"github.com/distkit/distkit/ratelimit/internal/rule"
)

// Limiter enforces one limit. Allow returns yes or no, and Take also returns the figures to report
// to the client. Wait blocks until the events may pass, and Reserve returns when they may. Methods
// whose names end in At take the time as an argument instead of reading the clock.
//
// By default a Limiter is a token bucket. In any span of time W it admits at most rate*(W + 1ns)
// + burst events, and refused events pass exactly after their RetryAfter. That holds however
// calls are interleaved and in whatever order their times arrive, because a time before one
// already seen only makes the decision stricter. [WithAlgorithm] chooses a window instead; see
// [Algorithm] for what windows guarantee.
//
// The number of events n may be 0, which always passes and charges nothing. A negative n and an n
// above the burst are always refused, with a RetryAfter of [InfDuration].
//
// A Limiter is safe for concurrent use and must not be copied. Decisions allocate nothing. An
// admission is one atomic load and one compare-and-swap, and a refusal writes nothing. Only a
// sliding window takes a lock, once its counts do not fit into one word, which begins at 32,768
// events a second. Make a Limiter with New. A zero Limiter has no limit and panics when it has to
// decide.
type Limiter struct {
	// NoEncoding has no effect.
	NoEncoding nocopy.Hidden `json:"-" xml:"-" yaml:"-" toml:"-" msgpack:"-" bson:"-"`

	core     atomic.Pointer[core] // nil in a zero Limiter
	clock    clock
	counting counting

	mu      sync.Mutex  // held while the state is frozen
	history []rule.Debt // debts under the limits that SetLimit has replaced
	gaps    rule.Gaps   // canceled reservations that are not given back yet
}

// core is a rule and its state. When the rule changes, the state of the old core stays frozen, and
// a new core replaces it.
type core struct {
	rule.Rule
	era   uint64 // number of Resets; reservations made before a Reset cannot be canceled
	state atomic.Int64
}

// frozen stands in place of a state that a call has taken for itself, under Limiter.mu. It is above
// all states.
const frozen = math.MaxInt64

// New returns a limiter that has its whole limit. Options: WithAlgorithm, WithAlign, WithClock.
//
// The error wraps [ErrInvalidLimit] if the limit is out of range. A token bucket needs a positive
// limit, and a burst below 2^60 units; a unit is the part of a token that is added in half a
// nanosecond to one nanosecond. A window may last up to 73 years, and its events must fit into
// one word together with the number of the window.
func New(limit Limit, opts ...Option) (*Limiter, error) {
	c, err := newConfig("New", optAlgorithm|optAlign|optClock, opts)
	if err != nil {
		return nil, err
	}
	l := &Limiter{clock: newClock(c.clock), counting: c.counting()}
	l.counting.wide = true
	r, err := l.counting.rule(limit)
	if err != nil {
		return nil, err
	}
	l.install(r, rule.Fresh, 0)
	return l, nil
}

// install publishes a new core.
func (l *Limiter) install(r rule.Rule, state int64, era uint64) {
	c := &core{Rule: r, era: era}
	c.swap(0, state)
	l.core.Store(c)
}

// swap replaces the state by next, and returns false if it is not old any more.
func (c *core) swap(old, next int64) bool {
	if invariants.Enabled {
		invariants.Check("ratelimit.Limiter", c.Check(next))
	}
	return c.state.CompareAndSwap(old, next)
}

// load returns the core. It panics for a zero Limiter.
func (l *Limiter) load() *core {
	c := l.core.Load()
	if c == nil {
		panic("ratelimit: a zero Limiter has no limit; make one with New")
	}
	return c
}

func (l *Limiter) now() int64 { return l.clock.now() }

// update replaces the state by the result of f, which it may call several times.
func (l *Limiter) update(f func(c *core, state int64) int64) {
	c := l.load()
	for state := c.state.Load(); state != frozen && c.Kind != rule.Wide; state = c.state.Load() {
		next := f(c, state)
		if next == state || c.swap(state, next) {
			return
		}
	}
	l.locked(f)
}

// locked replaces the state by the result of f, while all other calls wait. It is for what a
// compare-and-swap cannot do, and for calls that have found the state frozen.
func (l *Limiter) locked(f func(c *core, state int64) int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := l.load()
	state := c.state.Swap(frozen)
	c.swap(frozen, f(c, state))
}

// Allow reports whether one event may pass now, and charges it if so.
func (l *Limiter) Allow() bool { return l.allow(present, 1) }

// AllowN reports whether n events may pass now, and charges them if so. Either all of them pass
// or none.
func (l *Limiter) AllowN(n int64) bool { return l.allow(present, n) }

// AllowAt is AllowN at the given time.
func (l *Limiter) AllowAt(now time.Time, n int64) bool { return l.allow(instant(now), n) }

// allow is the fast path of a token bucket.
func (l *Limiter) allow(at, n int64) bool {
	c := l.core.Load()
	// The last comparison holds if n is below 1 or above the burst.
	if c == nil || c.Kind != rule.Bucket || uint64(n-1) >= uint64(c.MaxBurst) {
		return l.allowOther(at, n)
	}
	state := c.state.Load()
	now := at
	if at == present {
		now = l.clock.now()
	}

	// This is Rule.Step, with the constant parts moved out of the loop.
	from := c.Clock(now)
	cost := c.Cost(n)
	last := from + c.Burst() - cost // the largest state that leaves room for n
	if state > last && state != frozen {
		return false
	}
	// After a failed swap the old time may still admit, which keeps the next attempt short. Only a new
	// time may refuse.
	for ; state <= last; state = c.state.Load() {
		if c.swap(state, max(state, from)+cost) {
			return true
		}
	}
	return l.allowOther(at, n)
}

// allowOther is allow for windows, for a state that is frozen or has just changed, and for an n that
// always or never passes.
func (l *Limiter) allowOther(at, n int64) (ok bool) {
	l.update(func(c *core, state int64) (next int64) {
		next, ok = c.Step(state, l.clock.resolve(at), n)
		if !ok {
			return state
		}
		return next
	})
	return ok
}

// Take does the same as AllowN and also returns the figures to report to the client.
func (l *Limiter) Take(n int64) Result {
	return figures(l.serve(rule.Request{Now: present, N: n}))
}

// TakeAt is Take at the given time.
func (l *Limiter) TakeAt(now time.Time, n int64) Result {
	return figures(l.serve(rule.Request{Now: instant(now), N: n}))
}

// serve answers q. granted is set only for WantUpTo.
func (l *Limiter) serve(q rule.Request) (granted int64, r Result) {
	var a rule.Answer
	at := q.Now
	l.update(func(c *core, state int64) int64 {
		q.Now = l.clock.resolve(at)
		return c.Serve(state, q, &a)
	})
	return a.Granted, Result(a.Result)
}

// TakeUpTo charges as many of n events as may pass now and returns their number. n may be above
// the burst. Only whole events are charged, and a fraction of a token stays in the bucket. The
// result is allowed if at least one event passed or n is 0. Otherwise RetryAfter is the time
// until one event would pass.
func (l *Limiter) TakeUpTo(n int64) (granted int64, r Result) {
	return l.serve(rule.Request{Want: rule.WantUpTo, Now: present, N: n})
}

// TakeUpToAt is TakeUpTo at the given time.
func (l *Limiter) TakeUpToAt(now time.Time, n int64) (granted int64, r Result) {
	return l.serve(rule.Request{Want: rule.WantUpTo, Now: instant(now), N: n})
}

// Peek returns the current state and charges nothing. Allowed and RetryAfter are the answer for
// one event. A zero Limiter allows nothing.
func (l *Limiter) Peek() Result { return l.peek(present) }

// PeekAt is Peek at the given time.
func (l *Limiter) PeekAt(now time.Time) Result { return l.peek(instant(now)) }

func (l *Limiter) peek(at int64) Result {
	if l.core.Load() == nil {
		return Result{}
	}
	return figures(l.serve(rule.Request{Want: rule.WantNothing, Now: at}))
}

// Reserve charges n events now and returns a reservation, which contains the time at which they
// may pass.
//
// The reservation is not OK, and nothing is charged, if n is negative or above the burst, or if
// the events would have to wait for more than about 30 years. With windows it is OK only for
// events that may pass now.
func (l *Limiter) Reserve(n int64) Reservation { return l.reserve(present, n, rule.Never) }

// ReserveAt is Reserve at the given time.
func (l *Limiter) ReserveAt(now time.Time, n int64) Reservation {
	return l.reserve(instant(now), n, rule.Never)
}

// reserve charges n events that pass now or later, but not after the instant last.
func (l *Limiter) reserve(at, n, last int64) (r Reservation) {
	l.update(func(c *core, state int64) int64 {
		next, act, ok := c.Reserve(state, l.clock.resolve(at), n, last)
		r = Reservation{} // an earlier attempt may have filled it
		if !ok {
			return state
		}
		r.of = l
		r.act = act
		r.era = c.era
		if next != state {
			r.n = n
		}
		return next
	})
	return r
}

// cancel gives back the events of r, unless a Reset has come since it was made.
func (l *Limiter) cancel(r Reservation, now int64) {
	l.locked(func(c *core, state int64) int64 {
		if c.era != r.era {
			return state
		}
		return c.Cancel(&l.gaps, state, r.act, r.n, now)
	})
}

// Wait waits until one event may pass. See [Limiter.WaitN].
func (l *Limiter) Wait(ctx context.Context) error { return l.WaitN(ctx, 1) }

// WaitN waits until n events may pass and charges them. If they can never pass, or not before the
// deadline of ctx, it returns an error that wraps [ErrExceedsBurst] or [ErrWaitTooLong] at once.
// If ctx ends during the wait, it gives back the events and returns the error of ctx. n must not
// be negative.
//
// While the limit is [Paused], WaitN waits until SetLimit sets another one or ctx ends. It notices the
// change within a fifth of a second. Callers that had their turn before the pause keep it.
//
// The limit applies to the moments at which WaitN returns. What the caller does next may be
// delayed, so if a server checks the same limit, use a lower rate here.
//
// A token bucket serves callers in the order in which they came. If a caller gives up, those
// behind it do not move up; use a [Queue] for that. With windows there is no order: after a wait,
// the first caller to try again is served.
func (l *Limiter) WaitN(ctx context.Context, n int64) error {
	c := l.load()
	if c.MaxBurst == 0 && n > 0 {
		return l.waitPaused(ctx, n)
	}
	if err := checkWait(ctx, n, c.MaxBurst); err != nil {
		return err
	}
	if l.counting.algorithm != TokenBucket {
		return waitRetrying(ctx, n, l.Take)
	}
	now := l.clock.now()
	r := l.reserve(now, n, l.clock.deadline(ctx, now))
	switch {
	case r.of != nil && r.act <= now:
		return nil
	case r.of == nil && l.load() != c: // the limit has just changed, perhaps to Paused
		return l.WaitN(ctx, n)
	}
	return waitFor(ctx, r, now)
}

// waitPaused is WaitN while the limit is Paused.
func (l *Limiter) waitPaused(ctx context.Context, n int64) error {
	for l.load().MaxBurst == 0 {
		if err := awaitChange(ctx); err != nil {
			return err
		}
	}
	return l.WaitN(ctx, n)
}

// Refund gives back n events that were charged. It does nothing if n is 0 or negative, or while the
// limit is [Unlimited], which charges nothing. A bucket never gets more than its burst.
//
// While callers wait or hold reservations, Refund gives back less: n minus the events that they still
// wait for, and so often nothing. Those callers keep their times, and a full refund would let a later
// caller pass at the same instant. To wait for estimates and refund the rest, use [Wait] with [Plans].
//
// A window takes the events to be its own. If they may have been charged in an earlier window, pass
// the time of the charge to RefundAt.
func (l *Limiter) Refund(n int64) { l.refund(l.clock.now(), n) }

// RefundAt is Refund at the given time. It does not change the count of another window than the one
// that contains this time.
func (l *Limiter) RefundAt(now time.Time, n int64) { l.refund(instant(now), n) }

func (l *Limiter) refund(now, n int64) {
	l.update(func(c *core, state int64) int64 { return c.Refund(state, now, n) })
}

// Limit returns the limit with an explicit burst. A zero Limiter returns the zero Limit.
func (l *Limiter) Limit() Limit {
	if c := l.core.Load(); c != nil {
		return Limit(c.Limit)
	}
	return Limit{}
}

// Reset gives the limiter its whole limit again. Canceling a reservation that was made before the
// Reset has no effect.
func (l *Limiter) Reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := l.load()
	c.state.Store(frozen)
	l.history = nil
	l.gaps = rule.Gaps{}
	l.install(c.Rule, rule.Fresh, c.era+1)
}

// SetLimit changes the limit while the limiter is in use. A limiter that has its whole limit left
// gets the whole new one. Otherwise a token bucket keeps its tokens up to the new burst, and also the
// turns that it has promised, and a window keeps its counts, also those above the new limit. While the
// limit is [Unlimited] or [Paused], nothing is charged or refunded.
//
// A change does not reset the usage. Events that were charged under an earlier limit recover at the
// rate of that limit, and until then they count against each later limit that is not faster. So if
// you change the limit and change it back, no more events are left than without the changes. Usage
// under the last eight limits is remembered in this way. A limit is faster if it has a higher rate
// or shorter windows.
//
// Callers that already wait keep their times. If the limit is invalid, SetLimit changes nothing and
// returns an error that wraps [ErrInvalidLimit].
func (l *Limiter) SetLimit(limit Limit) error { return l.setLimit(l.clock.now, limit) }

// SetLimitAt is SetLimit at the given time.
func (l *Limiter) SetLimitAt(now time.Time, limit Limit) error {
	return l.setLimit(func() int64 { return instant(now) }, limit)
}

// setLimit calls now when the old limit has stopped charging.
func (l *Limiter) setLimit(now func() int64, limit Limit) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	old := l.load()
	rules, err := l.counting.rules(limit)
	if err != nil {
		return err
	}
	rules[0].Follow(&old.Rule)

	current := rule.Debt{Rule: old.Owner(), State: old.state.Swap(frozen)}
	debts := append([]rule.Debt{current}, l.history...)
	debts = rule.Change(nil, debts, rules, now())
	l.history = debts[1:]
	l.install(rules[0], debts[0].State, old.era)
	return nil
}
