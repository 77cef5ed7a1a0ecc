package grpclimit

import (
	"context"
	"fmt"
	"time"

	"github.com/distkit/distkit/internal/options"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/internal/gate"
	"google.golang.org/grpc/codes"
)

// Option configures New, and the rules of NewRules.
type Option func(*policy)

// newPolicy applies opts to a policy for d. Errors name the constructor.
func newPolicy(constructor string, d ratelimit.Decider, opts []Option) (*policy, error) {
	if gate.IsNil(d) {
		return nil, fmt.Errorf("grpclimit: limiter of %s is nil, want a Decider", constructor)
	}
	p := &policy{calls: gate.New(d, 0), keyCode: codes.InvalidArgument}
	err := options.Apply("grpclimit", constructor, p, &p.given, nil, 0, opts)
	if err != nil {
		return nil, err
	}
	if p.slots != nil || p.meters.List != nil {
		p.stack, err = gate.NewStack(gate.StackConfig{Rate: p.calls, Slots: p.slots, Meters: p.meters.List, FailOpen: p.failOpen})
		if err != nil {
			return nil, fmt.Errorf("grpclimit: %s: %w", constructor, err)
		}
	}
	if p.messages != nil {
		limiters := []ratelimit.Decider{d, p.messages.Decider()}
		for _, meter := range p.meters.List {
			limiters = append(limiters, meter)
		}
		if err := gate.CheckKeys(limiters...); err != nil {
			return nil, fmt.Errorf("grpclimit: %s: %w", constructor, err)
		}
	}
	if p.cost == nil && p.observer == nil && p.messages == nil && !p.refunds && p.stack == nil {
		p.direct, _ = d.(*ratelimit.Keyed)
	}
	return p, nil
}

// need records an error if the argument of an option is nil.
func (p *policy) need(option string, argument any) {
	if gate.IsNil(argument) {
		p.given.Fail("argument of %s is nil, want one that is not", option)
	}
}

// WithKey counts calls by key. The default is KeyByPeer() on a server, and the target of the
// connection on a client.
func WithKey(key KeyFunc) Option {
	return func(p *policy) {
		p.keyOf = key
		p.need("WithKey", key)
	}
}

// WithKeyCode sets the code for calls without a key or a plan, such as Unauthenticated. The default
// is InvalidArgument.
func WithKeyCode(code codes.Code) Option {
	return func(p *policy) {
		p.keyCode = code
		if code == codes.OK || code > codes.Unauthenticated {
			p.given.Fail("code of calls without a key is %v, want the code of an error", code)
		}
	}
}

// WithCost charges cost events instead of one. message is the request of a unary call, nil for a
// new stream, and each message that WithMessages limits. A call with a key and the cost 0 always
// passes, also while the store is down, unless WithSlots or WithMeter refuses it.
func WithCost(cost func(ctx context.Context, method string, message any) int64) Option {
	return func(p *policy) {
		p.cost = cost
		p.need("WithCost", cost)
	}
}

// WithMessages also limits the messages that clients send on streams. d counts them under the key
// of the stream, so more streams gain nothing. It may be the limiter of the calls.
//
// A server delays a message over the limit for up to maxWait, and flow control slows the client
// down. If that is not enough, the stream ends with ResourceExhausted. After its first message, the
// pushback is "do not retry", because a retry would repeat messages that the handler has seen. A
// client waits as long as its deadline allows, whatever maxWait is.
func WithMessages(d ratelimit.Decider, maxWait time.Duration) Option {
	return func(p *policy) {
		p.need("WithMessages", d)
		if !gate.IsNil(d) {
			p.messages = gate.New(d, 0)
		}
		p.maxWait = maxWait
		if maxWait < 0 {
			p.given.Fail("maximum wait of a message is %v, want at least 0", maxWait)
		}
	}
}

// WithFailOpen lets calls pass if the limiter cannot decide because its store is down. A limiter
// with a failure policy of its own, such as WithFailOpen or WithFallback of redislimit, needs no
// option here: its decisions apply.
//
// An error that wraps [ratelimit.ErrInvalidLimit] or [ratelimit.ErrQueueFull] is no outage, and the
// call still ends with Unavailable.
func WithFailOpen() Option { return func(p *policy) { p.failOpen = true } }

// WithRefunds lets the handlers of a server call [Refund]. It costs an allocation for each call.
func WithRefunds() Option { return func(p *policy) { p.refunds = true } }

// WithObserver calls f once for every call and every limited message, on its goroutine. Use it for
// logs and metrics. The error comes from the key function, from the limiter, or from a context that
// ended. If it wraps [ratelimit.ErrDegraded], the Result was applied.
//
// With WithSlots or WithMeter, the Result is that of the limiter that refused, or else of the Decider.
// If the cost cannot be settled, f is called again after the handler, with an error that wraps
// [ratelimit.ErrUnsettled].
func WithObserver(f func(ctx context.Context, method string, r ratelimit.Result, err error)) Option {
	return func(p *policy) {
		p.observer = f
		p.need("WithObserver", f)
	}
}
