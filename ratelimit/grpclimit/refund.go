package grpclimit

import (
	"context"
	"errors"

	"github.com/distkit/distkit/ratelimit/internal/gate"
	"google.golang.org/grpc"
)

var errNoRefunds = errors.New("grpclimit: the call has passed no limit with WithRefunds, want that option and the context of the handler")

// Refund gives back the events that a call took from the limiters of all interceptors and rules with
// [WithRefunds]. ctx is the context of a handler, or of its stream. Call Refund if the call failed and
// the client did nothing wrong, also if ctx is done. After a success, further calls have no effect. The
// messages that WithMessages has counted stay charged. For WithMeter, Refund sets the cost to 0.
//
// The error comes from a limiter, and wraps [errors.ErrUnsupported] if that is not a
// ratelimit.Refunder. A call that passed without a charge has nothing to give back, which is no error.
// Without WithRefunds, Refund returns an error that names the option. The exception is
// context.Background(), for a handler that is tested alone.
func Refund(ctx context.Context) error {
	found := ctx == context.Background()
	var errs []error
	for c := innermost(ctx); c != nil; c = innermost(c.Context) {
		if c.refundable {
			found = true
			errs = append(errs, c.charge.Refund(ctx, "grpclimit"))
			if ticket, ok := c.Context.(*gate.Ticket); ok {
				errs = append(errs, ticket.Refund(ctx))
			}
		}
	}
	if !found {
		return errNoRefunds
	}
	return errors.Join(errs...)
}

// chargeContext is the context of a handler, with what its call took from one limiter.
type chargeContext struct {
	context.Context
	charge     gate.Charge
	refundable bool // false if the call's rule lacks WithRefunds, which only other rules have
}

// chargeKey is the key of the innermost chargeContext.
type chargeKey struct{}

// Value returns c itself for chargeKey.
func (c *chargeContext) Value(key any) any {
	if key == (chargeKey{}) {
		return c
	}
	return c.Context.Value(key)
}

// innermost returns the context of the last interceptor that ctx has passed, or nil.
func innermost(ctx context.Context) *chargeContext {
	c, _ := ctx.Value(chargeKey{}).(*chargeContext)
	return c
}

// streamWithContext gives the handler of a stream another context.
type streamWithContext struct {
	grpc.ServerStream
	ctx context.Context
}

// Context returns the context for the handler.
func (s *streamWithContext) Context() context.Context { return s.ctx }
