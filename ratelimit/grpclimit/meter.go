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
// until the handler returns or panics, so a handler that may hang needs a deadline. A call that finds no
// slot ends with ResourceExhausted and is charged nothing.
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

// WithMeter limits a cost that is known only afterwards, such as tokens or bytes, by 1 to 16 meters. Each
// meter is charged the estimate when a server admits a call. message is the request of a unary call, and
// nil for a stream. The handler reports the real cost by [SetCost], and the difference is charged or
// refunded when it returns or panics, also if the client has hung up. Without a report the estimate
// stands. A refund does not credit a later window or period.
//
// An estimate below 1 counts as 1, and so does a nil function. One above the burst of a meter never
// passes. If any limiter refuses a call, the others get back what it took. The next call of that key asks
// that limiter first, so a flood costs no refunds.
//
// Calls in progress can overdraw a meter by their costs, so bound their number with WithSlots. The last
// paragraph of WithSlots holds for meters too.
func WithMeter(estimate func(ctx context.Context, method string, message any) int64, meters ...ratelimit.Charger) Option {
	meters = slices.Clone(meters)
	return func(p *policy) {
		switch {
		case p.meters != nil:
			p.given.Fail("WithMeter is repeated, want it at most once")
		case len(meters) == 0:
			p.given.Fail("WithMeter has no meters, want at least one")
		}
		p.estimate = estimate
		p.meters = meters
	}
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
	switch {
	case err != nil:
		return fmt.Errorf("grpclimit: %w", err)
	case !found && ctx != context.Background():
		return errNoMeter
	}
	return nil
}

// serveUnary is UnaryServer for a policy with WithSlots or WithMeter.
func (c *call) serveUnary(req any, handler grpc.UnaryHandler) (reply any, err error) {
	r := c.serveStacked(req, func(ctx context.Context) { reply, err = handler(ctx, req) })
	if r != nil {
		grpc.SetTrailer(c.ctx, r.trailer(c.ctx)) // fails only if the call is over
		return nil, r.err
	}
	return reply, err
}

// serveStream is StreamServer for a policy with WithSlots or WithMeter.
func (c *call) serveStream(srv any, stream grpc.ServerStream, handler grpc.StreamHandler) (err error) {
	r := c.serveStacked(nil, func(ctx context.Context) {
		err = c.handleStream(srv, &streamWithContext{ServerStream: stream, ctx: ctx}, handler)
	})
	if r != nil {
		stream.SetTrailer(r.trailer(c.ctx))
		return r.err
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
	if c.estimate != nil {
		q.Estimate = c.estimate(c.ctx, c.method, req)
	}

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
