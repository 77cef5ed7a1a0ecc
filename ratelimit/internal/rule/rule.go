// Package rule implements rate limit arithmetic: the generic cell rate algorithm (GCRA), fixed and
// sliding windows, refunds, overdrafts and limit changes. Its functions map a state and a time to
// the next state, without locking or reading a clock.
//
// A limit's state is a single int64, so a decision needs only one compare-and-swap. Every admission
// increases it, so a larger state always means less remaining capacity, regardless of callers'
// timestamps.
//
// In the ratelimit and redislimit code, "debt" is recorded usage, which is paid off over time as a
// bucket refills or a window ends. User documentation says "usage" instead, and calls a key with
// debt "active".
//
// Apart from gcra_test.go, the tests are in package ratelimit. limiter_test.go and keyed_model_test.go
// compare against the exact arithmetic in reference_test.go. See also limit_history_test.go,
// charge_test.go, limiter_refund_test.go, limiter_set_limit_test.go and reservation_test.go.
package rule

import (
	"fmt"
	"math"
	"time"
)

// Times in this package are nanosecond counts from 0 to MaxTime. The caller chooses the origin.
const (
	MaxTime = int64(3) << 60
	Never   = math.MaxInt64 // later than any valid time
)

// Fresh is the state of a limit with no recorded usage.
const Fresh = math.MinInt64

// Limit mirrors ratelimit.Limit. All fields are positive, unless the limit is paused.
type Limit struct {
	Events int64
	Period time.Duration
	Burst  int64
}

// Rule combines a limit with an algorithm, and holds the constants derived from them. A rule is
// immutable while in use, unless its Kind is Wide.
type Rule struct {
	Limit    Limit
	Kind     Kind
	MaxBurst int64 // most events that a single request can consume
	// SamePeriod restricts Change to predecessors with the same period.
	SamePeriod bool
	// InPlan marks a rule that belongs to a plan. Change parks more of its debts and keeps them
	// longer, because a customer may switch back to the plan.
	InPlan bool

	// Token buckets only. At most one of fine and coarse is nonzero.
	mult   uint64 // units per half nanosecond, times 2^64, rounded up
	burst  int64  // bucket size in units
	fine   uint8  // a token is 2^fine units
	coarse uint8  // a unit is 2^coarse tokens
	round  int64  // 2^coarse - 1

	// Windows only.
	phase int64 // offset added to times so that windows start at multiples of the period
	bits  uint8 // width of each count in the state
	prev  int64 // the previous window's count, if Kind is Wide

	// For an Unlimited rule, lastLimiting is the rule that the existing states belong to, or nil.
	// See InheritFrom.
	lastLimiting *Rule
}

// Kind is a rule's algorithm. The first three values match ratelimit.Algorithm.
type Kind uint8

const (
	Bucket Kind = iota
	Fixed
	Sliding
	// Wide is a sliding window whose two counts do not fit in one state, such as one of 32,768 or
	// more events per second. The previous window's count is stored in the Rule, which therefore
	// cannot be shared and requires a lock.
	Wide
	// Unlimited counts nothing; see NewUnlimited.
	Unlimited
)

// RangeError reports a limit field that is outside an algorithm's supported range.
type RangeError struct {
	Field string // lowercase field name
	Value int64
	Want  string // description of the valid values
}

// New returns the rule for a limit. For window kinds, aligned is the start time of any one window,
// and the period must not exceed LongestWindow. Wide is reduced to Sliding if both counts fit in a
// state.
func New(l Limit, kind Kind, aligned int64) (Rule, *RangeError) {
	if kind == Bucket {
		return newBucket(l)
	}
	return newWindow(l, kind, aligned)
}

// NewUnlimited returns a rule that records no usage and allows any cost up to l.Burst. It
// represents both ratelimit.Unlimited and, with a burst of 0, ratelimit.Paused.
func NewUnlimited(l Limit) Rule { return Rule{Limit: l, Kind: Unlimited, MaxBurst: l.Burst} }

// StateRule returns the rule needed to interpret r's states. That is r itself, unless r is an
// unlimited rule that replaced a limiting one.
func (r *Rule) StateRule() *Rule {
	if r.lastLimiting != nil {
		return r.lastLimiting
	}
	return r
}

// Step reports whether n events are allowed at time now and, if so, returns the state after
// consuming them.
func (r *Rule) Step(state, now, n int64) (next int64, ok bool) {
	switch {
	case n <= 0:
		return state, n == 0
	case n > r.MaxBurst:
		return state, false
	case r.Kind == Bucket:
		c := r.VirtualTime(now)
		next = max(state, c) + r.Cost(n)
		return next, next-c <= r.burst
	case r.Kind == Unlimited:
		return state, true
	}
	return r.stepWindow(state, now, n)
}

// Remaining returns the number of whole events available at time now.
func (r *Rule) Remaining(state, now int64) int64 {
	switch r.Kind {
	case Bucket:
		return max(0, r.balance(state, now)) >> r.fine << r.coarse
	case Unlimited:
		return r.MaxBurst
	}
	w, elapsed := r.windowAt(state, now)
	return max(0, r.MaxBurst-w.cur-r.weightedPrev(w, elapsed))
}

// retryTime returns the earliest time, now or later, at which a rejected request for n events would
// be allowed, or Never. n must not be 0.
func (r *Rule) retryTime(state, now, n int64) int64 {
	switch {
	case n < 0 || n > r.MaxBurst:
		return Never
	case r.Kind == Bucket:
		return max(now, r.RealTime(max(state, r.VirtualTime(now))+r.Cost(n)-r.burst))
	}
	return r.retryWindow(state, now, n)
}

// ResetTime returns the earliest time, now or later, at which the limit is fully replenished.
func (r *Rule) ResetTime(state, now int64) int64 {
	switch r.Kind {
	case Bucket:
		return max(now, r.RealTime(state))
	case Unlimited:
		return now
	}
	if w, _ := r.windowAt(state, now); w.cur > 0 || w.prev > 0 {
		return r.windowExpiry(w)
	}
	return now
}

// InDebt reports whether state has usage that is not yet replenished at time now.
func (r *Rule) InDebt(state, now int64) bool { return r.ResetTime(state, now) > now }

// ExpiresAt returns the time from which state is equivalent to Fresh and can be dropped.
func (r *Rule) ExpiresAt(state int64) int64 {
	r = r.StateRule()
	switch {
	case r.Kind == Bucket:
		return r.RealTime(state)
	case r.Kind == Unlimited || state == Fresh:
		return 0
	}
	return r.windowExpiry(r.unpack(state))
}

// Check returns an error if state is out of range for r, in which case its debt might never expire.
func (r *Rule) Check(state int64) error {
	r = r.StateRule()
	switch {
	case state == Fresh || r.Kind == Unlimited:
		return nil
	case r.Kind == Bucket:
		if state < 0 || state > maxState {
			return fmt.Errorf("the bucket of %v is full again at %d, want 0 to %d", r.Limit, state, maxState)
		}
		return nil
	}
	if index, last := r.unpack(state).index, MaxTime/int64(r.Limit.Period)+1; index < 0 || index > last {
		return fmt.Errorf("the window of %v is number %d, want 0 to %d", r.Limit, index, last)
	}
	return nil
}
