package redislimit

import (
	"context"
	"time"
)

// Refund gives back n events that Decide charged to key, for example because the request failed.
// It does not check them, so give back only what was charged, and only once. A server that
// refused the key a moment ago may refuse it for another second. Refund returns the same errors
// as Decide, whatever the failure policy is. After an error the events may have been given back
// or not. With windows, use RefundCharge if the events may be of an earlier window.
func (l *Limiter) Refund(ctx context.Context, key string, n int64) error {
	return l.RefundCharge(ctx, key, n, time.Time{})
}

// RefundCharge is Refund for events that were charged at the given time. A window that has ended gives
// back nothing. The store is told the age of the charge, so its clock need not agree with this one.
func (l *Limiter) RefundCharge(ctx context.Context, key string, n int64, charged time.Time) error {
	r, err := l.rulesOf(ctx, key)
	if err != nil || n <= 0 || len(r.quotas) == 0 {
		return err
	}
	q, err := l.send(ctx, key, request{hash: hashOf(key), rules: r, n: min(n, r.maxBurst), refund: true, charged: charged})
	if l.denials != nil {
		l.denials.forget(q.hash)
	}
	if err == nil && l.fallback != nil {
		l.fallback.Refund(q.hash, int64(float64(q.n)*l.config.share), charged)
	}
	return err
}

// Now returns the time to pass to RefundCharge; see [ratelimit.WindowRefunder].
func (l *Limiter) Now() time.Time { return time.Now() }
