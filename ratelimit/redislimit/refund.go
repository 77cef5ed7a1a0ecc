package redislimit

import (
	"context"
	"time"

	"github.com/distkit/distkit/ratelimit/internal/gate"
)

// Refund gives back n events that Decide charged to key, for example because the request failed.
// It does not check them, so give back only what was charged, and only once. A server that
// refused the key a moment ago may refuse it for another second. With windows, use RefundCharge if
// the events may be of an earlier window.
//
// Events that WithFallback or WithFailOpen has let pass go back to that policy, without a trip and
// without an error, also if Redis is back. httplimit.Refund and grpclimit.Refund know who has charged
// their request. Other callers, and a limiter with WithErrorHandler, give back the latest charges of
// the key on this server first.
//
// For events that Redis has charged, Refund returns the same errors as Decide, whatever the failure
// policy is. After an error they may have been given back or not. Unlike Charge, Refund fails if ctx has
// ended, so pass [context.WithoutCancel] to refund a request that was canceled or has timed out.
func (l *Limiter) Refund(ctx context.Context, key string, n int64) error {
	return l.RefundCharge(ctx, key, n, time.Time{})
}

// RefundCharge is Refund for events that were charged at the given time. A window that has ended gives
// back nothing. The store is told the age of the charge, so its clock need not agree with this one.
func (l *Limiter) RefundCharge(ctx context.Context, key string, n int64, charged time.Time) error {
	r, err := l.rulesOf(ctx, key)
	if err != nil || n <= 0 || len(r.rates) == 0 {
		return err
	}
	if r.form.window { // only a bucket can be overdrawn
		n = min(n, r.maxBurst)
	}
	h := hashOf(key)

	byPolicy := l.payers.refund(h, n, l.config.payerOf(ctx))
	if byPolicy > 0 && l.fallback != nil {
		l.fallback.Refund(h, byPolicy, charged)
	}
	if byPolicy == n {
		return nil
	}

	name := l.naming.name(key)
	calls := []*call{{Key: name, Request: request{kind: refund, hash: h, rules: r, n: n - byPolicy, charged: charged}}}
	if l.fallback != nil { // so that the fallback follows what the key has left afterwards
		calls = append(calls, &call{Key: name, Request: request{hash: h, rules: r}})
	}
	err = l.store.DoBatch(ctx, calls, nil)
	if l.denials != nil {
		l.denials.forget(h)
	}
	if err != nil {
		return err
	}
	return calls[0].Err
}

// payerOf returns who has charged the events of a refund, if a middleware has put that into ctx.
func (c *config) payerOf(ctx context.Context) payer {
	switch degraded, known := gate.WasDegraded(ctx); {
	case !known || c.handler != nil: // the error handler hides the failure policy from middlewares
		return unknownPayer
	case degraded:
		return policyPaid
	}
	return storePaid
}

// Now returns the time to pass to RefundCharge; see [ratelimit.WindowRefunder].
func (l *Limiter) Now() time.Time { return time.Now() }
