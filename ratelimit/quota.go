package ratelimit

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/distkit/distkit/ratelimit/internal/calendar"
)

// Quota is an amount of events for each calendar day or month. Make it with [Daily] or [Monthly], which
// allocate nothing, or read it with [Quota.UnmarshalText]. The zero Quota is that of an unknown key,
// which gets [ErrNoPlan]. For a key without a cap, use the amount math.MaxInt64.
//
// An amount of 0 lets nothing pass, as [Paused] does. An amount above 2^52 counts as 2^52. For a
// negative amount, a nil zone or a day outside 1 to 31, every call for the key returns an error that
// wraps [ErrInvalidLimit].
type Quota calendar.Quota

// Daily returns the quota of amount events for each day from midnight to midnight in zone. With
// daylight saving time, such a day may have 23 or 25 hours.
func Daily(amount int64, zone *time.Location) Quota { return Quota(calendar.Daily(amount, zone)) }

// Monthly returns the quota of amount events for each month that begins on the given day, at midnight in
// zone. A month that is too short for that day uses its last one, so 31 means the last day of each month.
func Monthly(amount int64, day int, zone *time.Location) Quota {
	return Quota(calendar.Monthly(amount, day, zone))
}

// Period returns the day or month of q that contains t, in the zone of q. The quota is reset at end, which
// is not part of it. Both times are zero if q is zero or invalid.
func (q Quota) Period(t time.Time) (start, end time.Time) {
	if calendar.Quota(q).Check() != nil {
		return start, end
	}
	return calendar.Quota(q).Period(t)
}

// Quotas enforces a calendar quota for each key, such as five million tokens a month. Unlike a token
// bucket, a quota does not refill: its whole amount returns when the next period begins, and what was
// not used is lost. It is a [Charger] and a [WindowRefunder].
//
// The quota of a key may change at any time. A new amount keeps what was used, also beyond the old
// amount. After a change of period, billing day or zone, the usage counts until the new period ends,
// unless the key was last charged before that period began.
//
// Periods follow the wall clock. A key takes 50 to 85 bytes until its period ends, and a restart forgets
// all usage. Package redislimit has Quotas that outlast a process.
//
// A Quotas is safe for concurrent use and must not be copied. Make it with NewQuotas. A zero Quotas has
// no quotas, so it returns [ErrNoPlan] for every key.
type Quotas struct {
	of    func(key string) Quota // the function of NewQuotas; nil in a zero Quotas
	now   func() time.Time
	hash  hasher
	usage *calendar.Store
}

// NewQuotas returns a limiter that gets the quota of a key from the given function at every call. The
// function returns the zero Quota for a key without one. It runs on the caller's goroutine, many times
// at once and without a lock. It must be fast, so look the quota up in memory, and load time zones only
// once. Options: WithClock.
func NewQuotas(of func(key string) Quota, opts ...Option) (*Quotas, error) {
	c, err := newConfig("NewQuotas", optClock, opts)
	if err != nil {
		return nil, err
	}
	if of == nil {
		return nil, errors.New("ratelimit: function of NewQuotas is nil, want one that returns the quota of a key")
	}
	q := &Quotas{of: of, now: time.Now, hash: newHasher(nil), usage: calendar.NewStore()}
	if read := c.clock; read != nil {
		origin := time.Now().Round(0)
		first := read()
		q.now = func() time.Time { return origin.Add(read() - first) }
	}
	return q, nil
}

// QuotaOf returns the quota of key. A [Decider] with this method is a quota to httplimit and grpclimit,
// which then tell the clients that it refuses not to retry.
func (q *Quotas) QuotaOf(key string) Quota {
	if q.of == nil {
		return Quota{}
	}
	return q.of(key)
}

// period is the state of a key for one call.
type period struct {
	amount          int64
	now, start, end time.Time
}

// update replaces what key has used in its present period by the result of f.
func (q *Quotas) update(key string, f func(p period, used int64) int64) error {
	quota := calendar.Quota(q.QuotaOf(key))
	if quota == (calendar.Quota{}) {
		return ErrNoPlan
	}
	if err := quota.Check(); err != nil {
		return fmt.Errorf("%w: %v", ErrInvalidLimit, err)
	}
	p := period{amount: quota.Amount(), now: q.now()}
	p.start, p.end = quota.Period(p.now)
	q.usage.Update(q.hash.string(key), p.now, p.start, p.end, func(used int64) int64 { return f(p, used) })
	return nil
}

// Decide reports whether n events of key may pass now, and charges them if so. Either all of them pass
// or none, and an n of 0 only reads the figures. After a refusal, RetryAfter is the time until the period
// ends, or [InfDuration] if n is negative or above the amount. The error is [ErrNoPlan], wraps
// [ErrInvalidLimit], or is nil. ctx is ignored.
func (q *Quotas) Decide(ctx context.Context, key string, n int64) (Result, error) {
	var figures calendar.Figures
	err := q.update(key, func(p period, used int64) int64 {
		used, figures = calendar.Decide(p.amount, used, n, p.end.Sub(p.now))
		return used
	})
	return Result(figures), err
}

// Charge charges n events of key that have already happened; see [Charger]. It returns the errors of
// Decide, and one for a negative n.
func (q *Quotas) Charge(ctx context.Context, key string, n int64) error {
	if err := checkCharge(n); err != nil {
		return err
	}
	return q.update(key, func(_ period, used int64) int64 { return calendar.Add(used, n) })
}

// Refund gives back n events of the present period, but no more than the key has used; see [Refunder].
// For a top-up, raise the amount of its quota.
func (q *Quotas) Refund(ctx context.Context, key string, n int64) error {
	return q.RefundCharge(ctx, key, n, time.Time{})
}

// RefundCharge is Refund for events that were charged at the given time. If their period has ended, it
// gives back nothing; see [WindowRefunder].
func (q *Quotas) RefundCharge(ctx context.Context, key string, n int64, charged time.Time) error {
	return q.update(key, func(p period, used int64) int64 {
		if n <= 0 || !charged.IsZero() && charged.Before(p.start) {
			return used
		}
		return calendar.Add(used, -n)
	})
}

// Reset restores the whole amount of key. A request that is open meanwhile still settles the difference
// between its cost and its estimate.
func (q *Quotas) Reset(key string) {
	if q.usage != nil {
		q.usage.Reset(q.hash.string(key), q.now())
	}
}

// Now returns the time to pass to RefundCharge.
func (q *Quotas) Now() time.Time {
	if q.now == nil {
		return time.Now()
	}
	return q.now()
}
