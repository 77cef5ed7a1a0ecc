package ratelimit

import (
	"errors"
	"fmt"
	"math"
	"time"
)

// ErrInvalidLimit is wrapped by the errors about limits that are not positive, or outside the range
// that an algorithm supports.
var ErrInvalidLimit = errors.New("ratelimit: invalid limit")

// Limit allows Events in every Period on average, and up to Burst at once. It is a ratio of
// integers, because a floating-point number of events per second cannot be exactly one third.
//
// Events and Period must be positive. If Burst is 0, it is as large as Events. The zero Limit is
// invalid. For no limit at all, use [Unlimited].
type Limit struct {
	Events int64
	Period time.Duration
	Burst  int64
}

// Unlimited lets everything pass, at any cost n >= 0.
var Unlimited = unlimited

// unlimited is the value with which limits are compared, because a program can assign to Unlimited.
var unlimited = Limit{Events: math.MaxInt64, Period: 1, Burst: math.MaxInt64}

// PerSecond returns the limit of n events a second, with a burst of n.
func PerSecond(n int64) Limit { return Limit{n, time.Second, n} }

// PerMinute returns the limit of n events a minute, with a burst of n.
func PerMinute(n int64) Limit { return Limit{n, time.Minute, n} }

// PerHour returns the limit of n events an hour, with a burst of n.
func PerHour(n int64) Limit { return Limit{n, time.Hour, n} }

// PerDay returns the limit of n events in 24 hours, with a burst of n.
func PerDay(n int64) Limit { return Limit{n, 24 * time.Hour, n} }

// Every returns the limit of one event per d, with a burst of 1.
func Every(d time.Duration) Limit { return Limit{1, d, 1} }

// WithBurst returns l with a burst of n, as in PerSecond(100).WithBurst(20). It returns Unlimited
// unchanged.
func (l Limit) WithBurst(n int64) Limit {
	if l == unlimited {
		return l
	}
	l.Burst = n
	return l
}

// Share returns the limit for each of several servers that enforce l together. The rate is divided
// exactly, if necessary over a longer period: a quarter of 10/s is 5/2s. The burst is rounded down,
// so the servers together never let more pass than l. Unlimited stays as it is.
//
// Every server needs a burst of at least 1. If the burst of l is less than the number of servers,
// Share returns an error that wraps [ErrInvalidLimit]. In that case choose a larger burst with
// WithBurst, or use package redislimit.
func (l Limit) Share(servers int) (Limit, error) {
	if servers < 1 {
		return Limit{}, fmt.Errorf("%w: number of servers is %d, want at least 1", ErrInvalidLimit, servers)
	}
	if l == unlimited {
		return l, nil
	}
	if err := l.check(); err != nil {
		return Limit{}, err
	}
	l = l.withExplicitBurst()
	n := int64(servers)
	if l.Burst < n {
		return Limit{}, fmt.Errorf("%w: burst of %v is %d, want at least %d, one event for each server", ErrInvalidLimit, l, l.Burst, n)
	}
	common := gcd(l.Events, n)
	longer := time.Duration(n / common)
	if l.Period > math.MaxInt64/longer {
		return Limit{}, fmt.Errorf("%w: period of %v is too long for a share of %d servers, want at most %v", ErrInvalidLimit, l, n, math.MaxInt64/longer)
	}
	return Limit{Events: l.Events / common, Period: l.Period * longer, Burst: l.Burst / n}, nil
}

func gcd(a, b int64) int64 {
	for b != 0 {
		a, b = b, a%b
	}
	return a
}

// withExplicitBurst returns l with its default burst filled in.
func (l Limit) withExplicitBurst() Limit {
	if l.Burst == 0 {
		l.Burst = l.Events
	}
	return l
}

// check returns an error if a field of l is out of its range.
func (l Limit) check() error {
	switch {
	case l == Limit{}:
		return fmt.Errorf("%w: it is zero, want events and a period", ErrInvalidLimit)
	case l.Events < 1:
		return fmt.Errorf("%w: events is %d, want at least 1", ErrInvalidLimit, l.Events)
	case l.Period < 1:
		return fmt.Errorf("%w: period is %v, want at least 1ns", ErrInvalidLimit, l.Period)
	case l.Burst < 0:
		return fmt.Errorf("%w: burst is %d, want at least 1, or 0 for the number of events", ErrInvalidLimit, l.Burst)
	}
	return nil
}
