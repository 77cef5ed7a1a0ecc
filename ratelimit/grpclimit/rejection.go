package grpclimit

import (
	"context"
	"math"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/internal/gate"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"
)

// rejection describes why a call or message was not allowed, and when to retry it.
type rejection struct {
	err        error         // a gRPC status error
	retryAfter time.Duration // 0 to send no pushback; InfDuration for "do not retry"

	// These fields are used to stagger retries. They are set only if the call exceeded a rate limit
	// or found no free slot.
	gate *gate.Gate
	key  string
	step time.Duration // time it takes the limit to refill the call's events
}

// exceeded returns the rejection for n events that exceed the key's limit in g.
func exceeded(ctx context.Context, g *gate.Gate, key string, n int64, result ratelimit.Result) *rejection {
	if g.UsedUp(result) {
		return quotaExhausted(result.ResetAfter)
	}
	r := retryLater(codes.ResourceExhausted, "rate limit exceeded", max(result.RetryAfter, 1))
	r.gate = g
	r.key = key
	r.step = g.Step(ctx, key, n, result)
	return r
}

// quotaExhausted returns the rejection for an exhausted calendar quota. The reset time appears only
// in the status details, because a client would sleep through a pushback of any length.
func quotaExhausted(reset time.Duration) *rejection {
	const text = "quota for this period is exhausted"
	s := status.New(codes.ResourceExhausted, text)
	failure := &errdetails.QuotaFailure{Violations: []*errdetails.QuotaFailure_Violation{{Description: text}}}
	if detailed, err := s.WithDetails(failure, &errdetails.RetryInfo{RetryDelay: durationpb.New(reset)}); err == nil {
		s = detailed
	}
	return &rejection{err: s.Err(), retryAfter: ratelimit.InfDuration}
}

// noSlot returns the rejection for a key whose slots are all in use. g staggers the retries.
func noSlot(g *gate.Gate, key string, result ratelimit.Result) *rejection {
	r := retryLater(codes.ResourceExhausted, "too many concurrent calls", max(result.RetryAfter, 1))
	r.gate = g
	r.key = key
	r.step = time.Second / time.Duration(max(1, result.Limit))
	return r
}

// unavailable returns the rejection for a store outage. It omits the store's error, which may
// contain internal addresses. The delay is random so that clients do not retry in lockstep.
func unavailable() *rejection {
	return retryLater(codes.Unavailable, "rate limiter is unavailable", time.Second+rand.N(4*time.Second))
}

// retryLater returns a rejection whose status carries the retry delay as RetryInfo. If the delay is
// InfDuration, the status message says not to retry instead.
func retryLater(code codes.Code, text string, after time.Duration) *rejection {
	s := status.New(code, text)
	if after == ratelimit.InfDuration {
		s = status.New(code, text+"; do not retry")
	} else if detailed, err := s.WithDetails(&errdetails.RetryInfo{RetryDelay: durationpb.New(after)}); err == nil {
		s = detailed
	}
	return &rejection{err: s.Err(), retryAfter: after}
}

const (
	pushbackKey = "grpc-retry-pushback-ms"
	doNotRetry  = "-1"
	// maxPushback is the largest delay that fits in the trailer, a signed 32-bit count of
	// milliseconds.
	maxPushback = math.MaxInt32 * time.Millisecond
	// maxOpenEndedWait is the longest wait that a call without a deadline is told to sleep through. It
	// matches httplimit.NewTransport's default.
	maxOpenEndedWait = time.Minute
)

// trailer returns the retry pushback trailer (gRFC A6), or nil if the client should use its own
// backoff. ctx is the call's context.
func (r *rejection) trailer(ctx context.Context) metadata.MD {
	// Keep the pushback within the deadline. Otherwise the client would sleep until the deadline
	// and report DeadlineExceeded instead of the rejection.
	timeLeft := maxPushback
	deadline, hasDeadline := ctx.Deadline()
	if hasDeadline {
		timeLeft = min(timeLeft, time.Until(deadline))
	}
	overLimit := r.gate != nil

	wait := r.retryAfter
	switch {
	case wait == 0:
		return nil
	case wait == ratelimit.InfDuration, wait >= timeLeft && overLimit, wait > maxOpenEndedWait && !hasDeadline:
		return metadata.MD{pushbackKey: {doNotRetry}}
	case wait >= timeLeft: // an outage delay is only a guess, and the store may recover sooner
		return nil
	case overLimit:
		delay, ok := r.spread(previousAttempts(ctx), timeLeft-wait)
		if !ok {
			return nil
		}
		wait += delay
	}
	ms := int64((wait-1)/time.Millisecond) + 1
	return metadata.MD{pushbackKey: {strconv.FormatInt(ms, 10)}}
}

const (
	// horizon is how far past a key's next token the server promises tokens to rejected calls; see
	// gate.Gate.Promise. It is short because calls stay open while they wait, and the clients ahead
	// of them may never retry.
	horizon = 5 * time.Second
	// competingCalls is the number of calls on other servers that are assumed to compete for the
	// same tokens. It scales the jitter for a rejected retry.
	competingCalls = 100
)

// spread returns the delay to add to an over-limit call's retryAfter in order to stagger retries.
// The delay is well below timeLeft, so that the retry has time to finish. ok is false if the client
// should use its own backoff instead. See gate/spread.go for the rules.
func (r *rejection) spread(attempts int, timeLeft time.Duration) (delay time.Duration, ok bool) {
	if r.step > horizon { // the client's backoff would run out before the next token
		return 0, true
	}
	timeLeft -= timeLeft / 10
	if r.retryAfter > r.step+time.Second {
		// The client's backoff would run out before the key's window or overdraft ends.
		delay = r.gate.Spread(r.key, r.retryAfter, r.step, min(horizon, timeLeft))
	} else {
		delay, ok = r.gate.Promise(r.key, r.retryAfter, r.step, min(horizon, timeLeft))
		if !ok { // sustained overload: a pushback would only hold the call open
			return 0, false
		}
	}
	if attempts == 0 {
		return delay, true
	}
	// This call is a retry whose token was taken, probably because other servers promised the same
	// one. Add the exponentially growing jitter that the client's own backoff would have used.
	jitter := min(competingCalls*r.step, time.Second) << attempts
	return delay + rand.N(max(1, min(jitter, (timeLeft-delay)/2))), true
}

// previousAttempts returns the number of times the client has already tried the call, capped at 3.
// gRFC A6 allows five attempts, so no retry follows a higher count.
func previousAttempts(ctx context.Context) int {
	values := metadata.ValueFromIncomingContext(ctx, "grpc-previous-rpc-attempts")
	if len(values) == 0 {
		return 0
	}
	attempts, _ := strconv.Atoi(values[0]) // 0 if it is malformed
	return max(0, min(attempts, 3))
}
