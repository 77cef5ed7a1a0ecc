package httplimit

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/distkit/distkit/ratelimit"
)

// charge records the events that a request took from a limiter.
type charge struct {
	from     ratelimit.Decider
	key      string
	n        int64
	at       time.Time   // set only if from is a WindowRefunder that counts in windows
	refunded atomic.Bool // set by Refund while it gives the events back, and afterwards
}

// chargeKey is the key of the innermost charge in a context.
type chargeKey struct{}

// ErrNoMiddleware is returned by [Refund] for a context that no Middleware has passed on.
var ErrNoMiddleware = errors.New("httplimit: context has passed no Middleware, want that of the request, such as c.Request.Context() in gin")

// Refund gives back the events that a request took from the limiters of all middlewares that it
// passed. ctx is the context of the request. Call Refund in a handler if the request failed and the
// client did nothing wrong, also if ctx is done. After a success, further calls have no effect. The
// error comes from a limiter, and wraps [errors.ErrUnsupported] if that is not a
// [ratelimit.Refunder]. If the window that counted the request has ended, a
// [ratelimit.WindowRefunder] gives back nothing.
//
// A request that passed without a charge has nothing to give back, which is no error. A context
// that has passed no Middleware, such as a *gin.Context, gets [ErrNoMiddleware]. The exception is
// context.Background(), which a request of httptest has when a handler is tested alone.
func Refund(ctx context.Context) error {
	if ctx.Value(chargeKey{}) == nil && ctx != context.Background() {
		return ErrNoMiddleware
	}
	var errs []error
	for c := innermost(ctx); c != nil; c = innermost(c.Context) {
		if c.charge.n <= 0 || c.charge.refunded.Swap(true) {
			continue
		}
		err := c.charge.refund(context.WithoutCancel(ctx))
		if err != nil && !errors.Is(err, errors.ErrUnsupported) {
			c.charge.refunded.Store(false)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// innermost returns the context of the last middleware that ctx has passed, or nil.
func innermost(ctx context.Context) *resultContext {
	c, _ := ctx.Value(chargeKey{}).(*resultContext)
	return c
}

// refund gives the events back to their limiter.
func (c *charge) refund(ctx context.Context) error {
	if from, ok := c.from.(ratelimit.WindowRefunder); ok && !c.at.IsZero() {
		return from.RefundCharge(ctx, c.key, c.n, c.at)
	}
	if from, ok := c.from.(ratelimit.Refunder); ok {
		return from.Refund(ctx, c.key, c.n)
	}
	return fmt.Errorf("httplimit: %T cannot refund events: %w", c.from, errors.ErrUnsupported)
}
