package grpclimit

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/distkit/distkit/internal/options"
	"github.com/distkit/distkit/internal/sleep"
	"github.com/distkit/distkit/ratelimit"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"
)

// policy is a limiter with its options.
type policy struct {
	given    options.Given
	calls    ratelimit.Decider // decides on unary calls and new streams
	messages ratelimit.Decider // decides on the messages of streams; nil without WithMessages
	maxWait  time.Duration     // longest time for which a server delays a message
	keyOf    KeyFunc           // nil without WithKey
	keyCode  codes.Code
	cost     func(ctx context.Context, method string, message any) int64
	failOpen bool
	observer func(ctx context.Context, method string, r ratelimit.Result, err error)
	direct   *ratelimit.Keyed // the same as calls, if that is a Keyed and no option needs the figures or the key of a call that passes
}

// call is a unary call or a stream.
type call struct {
	*policy
	ctx         context.Context
	method, key string
}

// refusal is the reason why a call or a message does not pass.
type refusal struct {
	err        error         // a status
	retryAfter time.Duration // 0 if waiting is not the remedy, InfDuration if it does not help
}

func (c *call) observe(r ratelimit.Result, err error) {
	if c.observer != nil {
		c.observer(c.ctx, c.method, r, err)
	}
}

// identify sets the key of c to the result of a KeyFunc.
func (c *call) identify(key string, err error) *refusal {
	c.key = key
	if err == nil {
		return nil
	}
	c.observe(ratelimit.Result{}, err)
	if _, ok := status.FromError(err); ok {
		return &refusal{err: err}
	}
	return &refusal{err: status.Error(c.keyCode, err.Error())}
}

// admit charges message to d, and waits for up to maxWait. It returns nil if the message may pass.
func (c *call) admit(d ratelimit.Decider, message any, maxWait time.Duration) *refusal {
	n := int64(1)
	if c.cost != nil {
		n = c.cost(c.ctx, c.method, message)
		if n < 0 {
			err := fmt.Errorf("grpclimit: cost is %d, want at least 0", n)
			c.observe(ratelimit.Result{}, err)
			return &refusal{err: status.Error(codes.InvalidArgument, err.Error())}
		}
	}

	r, err := d.Decide(c.ctx, c.key, n)
	if !r.Allowed && maxWait > 0 {
		r, err = c.wait(d, n, maxWait, r, err)
	}
	c.observe(r, err)
	switch {
	case decided(err) && r.Allowed:
		return nil
	case decided(err):
		return exceeded(r)
	case errors.Is(err, ratelimit.ErrNoPlan):
		return &refusal{err: status.Error(c.keyCode, err.Error())}
	case c.ctx.Err() != nil:
		return &refusal{err: status.FromContextError(c.ctx.Err()).Err()}
	case c.failOpen:
		return nil
	}
	// The error may name internal addresses. The random time keeps clients from retrying together.
	return retryLater(codes.Unavailable, "rate limiter is unavailable", time.Second+rand.N(4*time.Second))
}

// decided reports whether a Decider that has returned err has returned a decision too.
func decided(err error) bool { return err == nil || errors.Is(err, ratelimit.ErrDegraded) }

// wait waits until n events pass, after d has first answered r and err. It returns a refusal as soon
// as the time cannot suffice.
func (c *call) wait(d ratelimit.Decider, n int64, maxWait time.Duration, r ratelimit.Result, err error) (ratelimit.Result, error) {
	ctx, cancel := context.WithTimeout(c.ctx, maxWait)
	defer cancel()
	if k, ok := d.(*ratelimit.Keyed); ok { // a Keyed reserves, so callers pass in order
		key := k.KeyString(c.key)
		if key.WaitN(ctx, n) != nil {
			return r, c.ctx.Err()
		}
		r = key.Peek()
		r.Allowed = true
		r.RetryAfter = 0
		return r, nil
	}
	for decided(err) && !r.Allowed && inTime(ctx, r.RetryAfter) {
		if !sleep.For(ctx, max(r.RetryAfter, time.Millisecond)) {
			return r, c.ctx.Err()
		}
		r, err = d.Decide(c.ctx, c.key, n)
	}
	return r, err
}

// inTime reports whether a wait ends before the deadline of ctx.
func inTime(ctx context.Context, wait time.Duration) bool {
	deadline, ok := ctx.Deadline()
	return wait != ratelimit.InfDuration && (!ok || wait < time.Until(deadline))
}

// exceeded returns the refusal for a call over the limit.
func exceeded(r ratelimit.Result) *refusal {
	return retryLater(codes.ResourceExhausted, "rate limit exceeded", max(r.RetryAfter, 1))
}

// retryLater returns a refusal whose status tells when to try again.
func retryLater(code codes.Code, text string, after time.Duration) *refusal {
	s := status.New(code, text)
	if after == ratelimit.InfDuration {
		s = status.New(code, text+", and waiting does not help")
	} else if detailed, err := s.WithDetails(&errdetails.RetryInfo{RetryDelay: durationpb.New(after)}); err == nil {
		s = detailed
	}
	return &refusal{err: s.Err(), retryAfter: after}
}
