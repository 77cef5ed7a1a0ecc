package ratelimit

import (
	"context"
	"errors"
	"math"
	"time"
)

// InfDuration is the wait for something that never happens.
const InfDuration = time.Duration(math.MaxInt64)

// Result is the answer of a limiter, with the figures to report to the client.
type Result struct {
	// Allowed reports whether the events may pass.
	Allowed bool
	// Index is the index of the limit that decided, if there are several. If several limits
	// refuse, the one with the longest wait decides. If all limits let the events pass, the one
	// with the fewest remaining events decides.
	Index int
	// Limit is the largest number of events that can pass at once: the burst of a token bucket,
	// or the events of a window.
	Limit int64
	// Remaining is the number of whole events that could pass now.
	Remaining int64
	// RetryAfter is the time until the refused events would pass, if nothing else passes first.
	// It is 0 if they passed, and InfDuration if they can never pass.
	RetryAfter time.Duration
	// ResetAfter is the time until the limiter has its whole limit again, if nothing else passes.
	ResetAfter time.Duration
}

// paused reports whether r is the refusal of a limit that lets nothing pass.
func (r Result) paused() bool { return r.Limit == 0 && r.RetryAfter == InfDuration }

// figures drops the number of granted events.
func figures(_ int64, r Result) Result { return r }

// A Decider decides whether n events of a key may pass, and charges them if they do. [Keyed] is a
// local Decider, and redislimit.Limiter is a remote one. An error means that there was no
// decision, unless it wraps [ErrDegraded]. A refusal is not an error.
type Decider interface {
	Decide(ctx context.Context, key string, n int64) (Result, error)
}

// ErrDegraded is wrapped by the error of a Decider whose store has failed, and which has decided
// by the failure policy that its user chose, such as failing open. The Result is that decision, and
// middlewares apply it.
var ErrDegraded = errors.New("ratelimit: decided without the store")

// Policies is an optional interface of a Decider. Limits returns its limits in the order of
// [Result.Index]. If they are not token buckets, the Decider should also have the method
// Algorithm() Algorithm, as [Keyed] does. Package httplimit then reports when a window ends.
type Policies interface {
	Limits() []Limit
}

// KeyPolicies is an optional interface of a Decider whose limits differ from key to key. LimitsOf
// returns the limits of a key in the order of [Result.Index].
type KeyPolicies interface {
	LimitsOf(key string) []Limit
}

// A Refunder is a [Decider] that can take back a charge, for example because the request failed.
type Refunder interface {
	// Refund gives back n events that Decide charged to key. It does not check them, so give back
	// only what was charged, and only once. With windows it takes them to be of the current
	// window; see [WindowRefunder]. A Keyed gives back less while somebody waits; see [Keyed.Refund].
	Refund(ctx context.Context, key string, n int64) error
}

// A WindowRefunder is a [Refunder] that can be told when the events were charged. With windows,
// use it for a request that may end in a later window than it began in. Refund would credit
// that window with events that it has never counted.
type WindowRefunder interface {
	Refunder
	// Now returns the time of the limiter. Read it just before Decide.
	Now() time.Time
	// RefundCharge is Refund for events that Decide charged at the given time. A window that has
	// ended gives back nothing.
	RefundCharge(ctx context.Context, key string, n int64, charged time.Time) error
}
