package gate

import (
	"context"
	"errors"

	"github.com/distkit/distkit/ratelimit"
)

// Outcome is what a Decision means for its request. Only Allowed and FailedOpen let it pass.
type Outcome int

const (
	Allowed       Outcome = iota
	OverLimit             // the limiter, or its failure policy, has refused
	NoPlan                // the key has no limit
	Canceled              // the context of the request has ended
	Misconfigured         // the limit of the key is invalid
	QueueFull             // too many requests wait already
	StoreDown             // any other error
	FailedOpen            // the store is down, and the request passes without a charge
)

// Outcome returns the meaning of d for a request of n events with the context ctx. It is the one place
// that interprets the error of a limiter, so that all protocols agree.
func (d *Decision) Outcome(ctx context.Context, n int64, failOpen bool) Outcome {
	switch {
	case d.Decided() && d.Result.Allowed:
		return Allowed
	case d.Decided():
		return OverLimit
	case errors.Is(d.Err, ratelimit.ErrNoPlan):
		return NoPlan
	case ctx.Err() != nil:
		return Canceled
	case errors.Is(d.Err, ratelimit.ErrInvalidLimit):
		// An outage ends, but this key would be without a limit for ever.
		return Misconfigured
	case errors.Is(d.Err, ratelimit.ErrQueueFull):
		// The limiter works, and a flood must not get past it by filling the queue.
		return QueueFull
	case failOpen || n == 0:
		return FailedOpen
	}
	return StoreDown
}
