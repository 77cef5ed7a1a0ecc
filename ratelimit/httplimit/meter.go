package httplimit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/internal/gate"
)

// WithSlots limits the requests that each key has in progress. A request holds its slot until the handler
// returns or panics and its costs are settled, so a stream holds it until it ends. A handler that may hang
// needs a deadline.
//
// A request that finds no slot waits up to 50 ms for one, because its client may have read the last answer
// before that slot was freed. It does not wait if the last request of the key was refused for the same
// reason, or if as many wait as the key has slots. Without a slot it gets 429, with the policy name
// "concurrency", and is charged nothing.
//
// The Decider must be a [ratelimit.Refunder]. WithShadow and WithFailOpen apply to the slots too, and
// WithSoft and WithDelay do not.
func WithSlots(slots ratelimit.Acquirer) Option {
	return func(c *config) {
		c.slots = slots
		c.numSlots++
	}
}

// WithMeter limits a cost that is known only afterwards, such as tokens or bytes. Each meter is charged the
// estimate when a request is admitted. The handler reports the real cost by [SetCost], and the difference is
// charged or refunded when it returns or panics, also if the client has hung up. Without a report the
// estimate stands. A refund does not credit a later window or period.
//
// Repeat the option for meters with another estimate, and report their costs by [SetMeterCost]. A middleware
// has at most 16 meters. The headers name them "cost", "cost2" and so on, and calendar quotas "quota",
// "quota2" and so on. New returns an error if two of its limiters would share their keys in Redis.
//
// An estimate below 1 counts as 1, and so does a nil function. One above the burst of a meter never
// passes. If any limiter refuses a request, the others get back what it took. The next request of that key
// asks that limiter first, so a flood costs no refunds. A request that a middleware further in refuses costs
// the meters nothing either. So a handler that passes requests of its own to a middleware reports its cost.
// A meter gets one more second to decide if the request ends meanwhile.
//
// Requests in progress can overdraw a meter by their costs, so bound their number with WithSlots. The leases
// of redislimit.WithLease add to that excess. The Decider must be a [ratelimit.Refunder]. WithShadow and
// WithFailOpen apply to the meters too, and WithSoft and WithDelay do not.
func WithMeter(estimate func(*http.Request) int64, meters ...ratelimit.Charger) Option {
	meters = slices.Clone(meters)
	return func(c *config) { c.metersErr = cmp.Or(c.metersErr, c.meters.Add(estimate, meters)) }
}

// SetCost reports the cost of a request to the meters of all middlewares that it passed; see [WithMeter].
// ctx is the context of the request. n is the whole cost so far, and the last call counts. The call is
// local and safe for concurrent use, so a stream can make it for every chunk.
//
// SetCost returns an error if n is negative, or if the handler has returned. A request without a meter is
// no error, but a context that has passed no Middleware gets [ErrNoMiddleware], as with [Refund].
func SetCost(ctx context.Context, n int64) error {
	found, err := gate.SetCost(ctx, n)
	return costError(ctx, found, err)
}

// SetMeterCost is [SetCost] for one meter, which SetCost leaves alone from then on. Use it for meters that
// count different things, such as input tokens, output tokens and money. It also returns an error if the
// request has passed meters, but not this one.
func SetMeterCost(ctx context.Context, meter ratelimit.Charger, n int64) error {
	found, err := gate.SetMeterCost(ctx, meter, n)
	return costError(ctx, found, err)
}

// costError returns the error for the results of gate.SetCost.
func costError(ctx context.Context, found bool, err error) error {
	switch {
	case err != nil:
		return fmt.Errorf("httplimit: %w", err)
	case !found && ctx.Value(chargeKey{}) == nil && ctx != context.Background():
		return ErrNoMiddleware
	}
	return nil
}

// stackLimiters checks WithSlots and WithMeter, and makes the stack if either was given.
func (p *policy) stackLimiters() (err error) {
	switch {
	case p.metersErr != nil:
		return p.metersErr
	case p.numSlots == 0 && len(p.meters.List) == 0:
		return nil
	case p.numSlots > 1:
		return errors.New("WithSlots is repeated, want it at most once")
	case p.numSlots == 1 && gate.IsNil(p.slots):
		return errors.New("argument of WithSlots is nil, want an Acquirer")
	}
	p.stack, err = gate.NewStack(gate.StackConfig{
		Rate: p.gate, Soft: p.soft, Slots: p.slots, Meters: p.meters.List, FailOpen: p.failOpen, Shadow: p.shadow,
	})
	if err != nil {
		return err
	}

	p.stages = []*policy{p, p.stagePolicy(gate.SlotStage, nil, "concurrency")}
	uses := map[string]int{}
	for i, meter := range p.meters.List {
		stage := gate.FirstMeter + gate.Stage(i)
		name := "cost"
		if p.stack.Gate(stage).IsQuota() {
			name = "quota"
		}
		uses[name]++
		if uses[name] > 1 {
			name = fmt.Sprint(name, uses[name])
		}
		p.stages = append(p.stages, p.stagePolicy(stage, meter, name))
	}
	return nil
}

// stagePolicy returns the policy that writes the headers and refusals of a stage, under the given name. d
// is nil for the slots.
func (p *policy) stagePolicy(stage gate.Stage, d ratelimit.Decider, name string) *policy {
	s := &policy{config: p.config, decider: d, gate: p.stack.Gate(stage)}
	s.names = Rule{Name: name, Limiter: d}.names()
	_ = s.nameLimits() // there is a valid name for each limit
	return s
}

// serveStacked is Serve for a policy with WithSlots or WithMeter.
func (p *policy) serveStacked(w http.ResponseWriter, r *http.Request, next func(*http.Request)) (passed bool) {
	serve := func(ctx *resultContext) bool {
		if ctx != nil {
			serveWith(ctx, r, next)
		}
		return ctx != nil
	}

	key, n, status, err := p.keyAndCost(r)
	if err != nil {
		p.observe(r, ratelimit.Result{}, err)
		return serve(p.uncounted(w, r, status, err))
	}
	q := gate.Request{Key: key, N: n, MaxWait: p.delay}
	p.meters.Estimate(&q, r)

	ticket, v := p.stack.Admit(r.Context(), q)
	if ticket == nil {
		p.observe(r, v.Result, v.Err)
		return serve(p.stopped(w, r, key, v))
	}
	defer func() {
		if err := ticket.Settle(); err != nil {
			p.observe(r, v.Result, err)
		}
	}()
	p.observe(r, v.Result, v.Err)
	return serve(p.passStacked(w, key, ticket))
}

// stopped answers a request that a stage has stopped and returns nil. With WithShadow it returns the
// context for the handler instead.
func (p *policy) stopped(w http.ResponseWriter, r *http.Request, key string, v gate.Verdict) *resultContext {
	stage := p.stages[v.Stage]
	switch {
	case !v.Decided():
		return p.withoutDecision(w, r, v.N, v.Decision)
	case p.shadow:
		v.Result.Remaining = 0
		return stage.pass(w, r, key, v.Result)
	}
	stage.refuse(w, r, key, v.N, v.Result)
	return nil
}

// passStacked returns the context of a request with a ticket, and writes the results of the rate and the
// meters into the headers. The slots are left out, because a client that paces itself would read r=0 as
// an order to wait.
func (p *policy) passStacked(w http.ResponseWriter, key string, ticket *gate.Ticket) *resultContext {
	result, decided := ticket.Result(gate.RateStage)
	if !result.Allowed { // WithSoft has let it pass
		result.Remaining = 0
	}
	c := &resultContext{Context: ticket, result: result, empty: !decided}
	if decided {
		p.headers(w.Header(), key, result, &c.headers)
		p.passLegacy(w.Header(), c)
	}
	// If the rate has failed open and no outer rate is shown, only a meter has figures for the legacy headers.
	showMeter := p.legacy && !decided && outerShown(ticket, w.Header()) == nil
	for stage := gate.FirstMeter; int(stage) < len(p.stages); stage++ {
		if result, ok := ticket.Result(stage); ok {
			p.stages[stage].headers(w.Header(), key, result, new([2]string))
			if showMeter {
				p.legacyHeaders(w.Header(), result)
			}
		}
	}
	return c
}
