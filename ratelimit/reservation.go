package ratelimit

import (
	"time"

	"github.com/distkit/distkit/internal/nocopy"
)

// Reservation allows events to pass at a later time. They are charged already. Wait for Delay and
// then act, or call Cancel. Making one allocates nothing. Keep only one copy of it, because each
// copy could be canceled. The zero Reservation is not OK.
type Reservation struct {
	// NoEncoding has no effect.
	NoEncoding nocopy.Hidden `json:"-" xml:"-" yaml:"-" toml:"-" msgpack:"-" bson:"-"`

	of  reserver // nil if the reservation is not OK
	key uint64   // hash of the key, if of is a Keyed
	act int64    // instant at which the events may pass
	n   int64    // number of events that Cancel gives back
	era uint64   // era of the limiter when it reserved; Reset begins another
}

// reserver is a Limiter or a Keyed.
type reserver interface {
	now() int64
	cancel(r Reservation, now int64)
}

// OK reports whether the events may pass after the delay.
func (r Reservation) OK() bool { return r.of != nil }

// Delay returns the time to wait from now on. It is 0 if the events may pass at once, and
// InfDuration if the reservation is not OK.
func (r Reservation) Delay() time.Duration {
	if !r.OK() {
		return InfDuration
	}
	return r.delay(r.of.now())
}

// DelayFrom is Delay from the given time on.
func (r Reservation) DelayFrom(now time.Time) time.Duration {
	if !r.OK() {
		return InfDuration
	}
	return r.delay(instant(now))
}

func (r *Reservation) delay(now int64) time.Duration { return time.Duration(max(0, r.act-now)) }

// Cancel gives back the reserved events. Those that later reservations count on come back when
// these are canceled too, in any order. Cancel does nothing if the time of the reservation has
// passed, or if it is called again. After a SetLimit to a slower rate it gives back less.
func (r *Reservation) Cancel() {
	if r.OK() {
		r.cancel(r.of.now())
	}
}

// CancelAt is Cancel at the given time.
func (r *Reservation) CancelAt(now time.Time) { r.cancel(instant(now)) }

func (r *Reservation) cancel(now int64) {
	if r.n > 0 && r.act >= now {
		r.of.cancel(*r, now)
	}
	r.n = 0
}
