package grpclimit

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/internal/gate"
	"google.golang.org/grpc"
)

// WithSlots limits the calls and streams that each key has in progress on a server. A call holds its slot
// until the handler returns or panics and its costs are settled, so a handler that may hang needs a deadline.
//
// A call that finds no slot waits up to 50 ms for one, because its client may have read the last answer
// before that slot was freed. It does not wait if the last call of the key was refused for the same reason,
// or if as many wait as the key has slots. Without a slot it ends with ResourceExhausted and is charged
// nothing.
//
// The Decider must be a [ratelimit.Refunder]. WithFailOpen applies to the slots too. The option does not
// apply to a client, whose calls would all fail with Internal.
func WithSlots(slots ratelimit.Acquirer) Option {
	return func(p *policy) {
		if p.slots != nil {
			p.given.Fail("WithSlots is repeated, want it at most once")
		}
		p.slots = slots
		p.need("WithSlots", slots)
	}
}

// WithMeter limits a cost that is known only afterwards, such as tokens or bytes. Each meter is charged the
// estimate when a server admits a call. message is the request of a unary call, and nil for a stream. The
// handler reports the real cost by [SetCost], and the difference is charged or refunded when it returns or
// panics, also if the client has hung up. Without a report the estimate stands. A refund does not credit a
// later window or period.
//
// Repeat the option for meters with another estimate, and report their costs by [SetMeterCost]. There may be
// 16 meters in all. New returns an error if two of its limiters would share their keys in Redis.
//
// An estimate below 1 counts as 1, and so does a nil function. One above the burst of a meter never
// passes. If any limiter refuses a call, the others get back what it took. The next call of that key asks
// that limiter first, so a flood costs no refunds. A call that an interceptor further in refuses costs the
// meters nothing either. A meter gets one more second to decide if the call ends meanwhile.
//
// Calls in progress can overdraw a meter by their costs, so bound their number with WithSlots. The Decider
// must be a [ratelimit.Refunder]. WithFailOpen applies to the meters too. The option does not apply to a
// client, whose calls would all fail with Internal.
func WithMeter(estimate func(ctx context.Context, method string, message any) int64, meters ...ratelimit.Charger) Option {
	meters = slices.Clone(meters)
	var of func(estimated) int64
	if estimate != nil {
		of = func(e estimated) int64 { return estimate(e.ctx, e.method, e.message) }
	}
	return func(p *policy) {
		if err := p.meters.Add(of, meters); err != nil {
			p.given.Fail("%v", err)
		}
	}
}

// estimated has the arguments of an estimate.
type estimated struct {
	ctx     context.Context
	method  string
	message any
}

var errNoMeter = errors.New("grpclimit: the call has passed no limit with WithMeter, want that option and the context of the handler")

// SetCost reports the cost of a call to the meters of all interceptors that it passed; see [WithMeter].
// ctx is the context of a handler, or of its stream. n is the whole cost so far, and the last call counts.
// SetCost is local and safe for concurrent use, so a stream can call it for every message.
//
// It returns an error if n is negative, if the handler has returned, or if the call has passed no meter.
// The exception is context.Background(), for a handler that is tested alone.
func SetCost(ctx context.Context, n int64) error {
	found, err := gate.SetCost(ctx, n)
	return costError(ctx, found, err)
}

// SetMeterCost is [SetCost] for one meter, which SetCost leaves alone from then on. Use it for meters that
// count different things, such as input tokens, output tokens and money. It also returns an error if the
// call has not passed this meter.
func SetMeterCost(ctx context.Context, meter ratelimit.Charger, n int64) error {
	found, err := gate.SetMeterCost(ctx, meter, n)
	return costError(ctx, found, err)
}

// costError returns the error for the results of gate.SetCost.
func costError(ctx context.Context, found bool, err error) error {
	switch {
	case err != nil:
		return fmt.Errorf("grpclimit: %w", err)
	case !found && ctx != context.Background():
		return errNoMeter
	}
	return nil
}

// serveUnary is UnaryServer for a policy with WithSlots or WithMeter.
func (in *Interceptor) serveUnary(c *call, req any, handler grpc.UnaryHandler) (reply any, err error) {
	r := c.serveStacked(req, func(ctx context.Context) {
		gate.Passed(ctx, in)
		reply, err = handler(ctx, req)
	})
	if r != nil {
		return nil, in.rejectUnary(c.ctx, r)
	}
	return reply, err
}

// serveStream is StreamServer for a policy with WithSlots or WithMeter.
func (in *Interceptor) serveStream(c *call, srv any, stream grpc.ServerStream, handler grpc.StreamHandler) (err error) {
	r := c.serveStacked(nil, func(ctx context.Context) {
		gate.Passed(ctx, in)
		err = c.handleStream(srv, &streamWithContext{ServerStream: stream, ctx: ctx}, handler)
	})
	if r != nil {
		return in.rejectStream(stream, r)
	}
	return err
}

// serveStacked calls handle with the context for the handler and settles afterwards, or returns why the
// call does not pass.
func (c *call) serveStacked(req any, handle func(context.Context)) *refusal {
	keyOf := c.keyOf
	if keyOf == nil {
		keyOf = keyByPeer
	}
	if r := c.identify(keyOf(c.ctx, c.method)); r != nil {
		return r
	}
	n, r := c.costOf(req)
	if r != nil {
		return r
	}
	q := gate.Request{Key: c.key, N: n}
	c.meters.Estimate(&q, estimated{c.ctx, c.method, req})

	ticket, v := c.stack.Admit(c.ctx, q)
	if ticket == nil {
		c.observe(v.Result, v.Err)
		g := c.stack.Gate(v.Stage)
		if v.Stage == gate.SlotStage && v.Decided() {
			return noSlot(g, c.key, v.Result)
		}
		return c.refuse(g, v.N, v.Decision)
	}
	defer func() {
		if err := ticket.Settle(); err != nil {
			c.observe(v.Result, err)
		}
	}()
	c.observe(v.Result, v.Err)
	handle(&chargeContext{Context: ticket, refundable: c.refunds})
	return nil
}
