package httplimit

import (
	"context"
	"errors"

	"github.com/distkit/distkit/ratelimit/internal/gate"
)

// chargeKey is the key of the innermost charge in a context.
type chargeKey struct{}

// ErrNoMiddleware is returned by [Refund] and [SetCost] for a context that no Middleware has passed on.
var ErrNoMiddleware = errors.New("httplimit: context has passed no Middleware, want that of the request, such as c.Request.Context() in gin")

// Refund gives back the events that a request took from the limiters of all middlewares that it
// passed. ctx is the context of the request. Call Refund in a handler if the request failed and the
// client did nothing wrong, also if ctx is done. After a success, further calls have no effect. The
// error comes from a limiter, and wraps [errors.ErrUnsupported] if that is not a
// [ratelimit.Refunder]. If the window that counted the request has ended, a
// [ratelimit.WindowRefunder] gives back nothing. For WithMeter, Refund sets the cost to 0.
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
		errs = append(errs, c.charge.Refund(ctx, "httplimit"))
		if ticket, ok := c.Context.(*gate.Ticket); ok {
			errs = append(errs, ticket.Refund(ctx))
		}
	}
	return errors.Join(errs...)
}

// innermost returns the context of the last middleware that ctx has passed, or nil.
func innermost(ctx context.Context) *resultContext {
	c, _ := ctx.Value(chargeKey{}).(*resultContext)
	return c
}
