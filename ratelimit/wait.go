package ratelimit

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"time"

	"github.com/distkit/distkit/internal/sleep"
	"github.com/distkit/distkit/ratelimit/internal/rule"
	"github.com/distkit/distkit/ratelimit/internal/waitline"
)

var (
	// ErrExceedsBurst is wrapped by the error of Wait if n events can never pass at once.
	ErrExceedsBurst = errors.New("ratelimit: exceeds burst")
	// ErrWaitTooLong is wrapped by the error of Wait if the context would end before the events
	// may pass. Wait returns it at once.
	ErrWaitTooLong = errors.New("ratelimit: would wait beyond the deadline")
)

// Wait waits until d lets n events of key pass, which charges them. Use it for workers that share a
// limit in Redis, or with any other Decider. The errors are those of [Limiter.WaitN] and those of d. A
// decision of a failure policy counts like any other, so [ErrDegraded] is not returned. While the limit
// is [Paused], Wait waits for another one.
//
// In one process, the callers for a key are served in the order in which they came, and those behind a
// caller that gives up move up. Only the first one asks d: when RetryAfter has passed, and at least once a
// second until then. So a store gets about two calls for each success, however many callers wait, and a new
// limit applies to all of them.
//
// If the callers ahead would use up its time, or leave less than two round trips to a store, a caller gets
// [ErrWaitTooLong] at once. A middleware or interceptor with a delay shares the line if it has the same limiter
// and key, so its requests can be ahead too.
//
// That forecast expects no refunds. At 100,000 events a minute, only 24 waiting callers with n = 4,096 fit into a
// deadline of a minute. Further callers fail at once, even if refunds would let them pass in time. That protects a
// server from overload. But a fixed number of workers should wait without a deadline, as the example with a refund does.
// For estimates, also use [Plans] or a limiter in Redis: while somebody waits, [Keyed.Refund] gives back less.
//
// Only a [Keyed] with a single token bucket can hold events for the first in line. With any other Decider,
// calls that do not wait can take them first, and a large n can wait for as long as they take smaller ones.
//
// Between processes there is no order. Each one asks a store up to a tenth of the wait later, at random,
// so they do not poll in step. A process gains nothing by having more callers, but it gains by being nearer
// to the store: at 10 events a second, a lead of 3 ms gets three quarters of them. If the events are a whole
// number of seconds apart, as at 60 a minute, the random delay is cut short, and the nearest process can get all
// of them. With a burst of 1, the random delay and the round trip are lost for each event. [Keyed] and [Plans]
// lose nothing.
func Wait(ctx context.Context, d Decider, key string, n int64) error {
	if d == nil {
		return errors.New("ratelimit: limiter of Wait is nil, want a Decider")
	}
	if err := checkWait(ctx, n, math.MaxInt64); err != nil {
		return err
	}

	err := waitInLine(ctx, d, key, n)
	countWait(d, key, err)
	return err
}

// waitInLine is Wait for valid arguments. It counts nothing in the Stats of a Keyed or Plans.
func waitInLine(ctx context.Context, d Decider, key string, n int64) error {
	if k, ok := d.(*Keyed); ok && passesAtOnce(k, key, n) {
		return nil
	}
	lines := linesOf(d)
	for {
		last := lines.Wait(ctx, key, n, InfDuration)
		switch r := Result(last.Result); {
		case last.Decided && r.Allowed:
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case !last.Decided:
			return last.Err
		case r.paused():
			if err := awaitChange(ctx); err != nil {
				return err
			}
		case r.RetryAfter == InfDuration:
			return exceeds(n, r.Limit)
		default:
			return tooLong(ctx)
		}
	}
}

// passesAtOnce is the first step of a line, without its allocations.
func passesAtOnce(k *Keyed, key string, n int64) bool {
	if waitline.Exists(k, key) {
		return false
	}
	if k.decisions == nil { // AllowN is faster than attempt, but would count in Stats
		return k.KeyString(key).AllowN(n)
	}
	return k.KeyString(key).attempt(present, n).Allowed
}

// countWait counts a call of Wait that has ended with err as one decision. Its attempts are not counted,
// or a client that only paces itself would show more refusals than successes.
func countWait(d Decider, key string, err error) {
	switch d := d.(type) {
	case *Keyed:
		if d.decisions != nil {
			d.decisions.count(d.hash.string(key), err == nil)
		}
	case *Plans:
		if d.decisions != nil && !errors.Is(err, ErrNoPlan) {
			d.decisions.count(d.hash.string(key), err == nil)
		}
	}
}

// linesOf returns the lines in which callers wait for d.
func linesOf(d Decider) *waitline.Limiter {
	lines := &waitline.Limiter{Source: waitSource{d}, Bucket: bucketOf(d, false)}
	lines.Owner = waitline.OwnerOf(d, lines)
	switch d := d.(type) {
	case *Keyed:
		if d.Algorithm() == TokenBucket { // an earlier time would charge an earlier window
			lines.Late = func(key string, n int64, ago time.Duration) waitline.Decision {
				k := d.KeyString(key)
				return decideLate(&d.clock, ago, func(at time.Time) (Result, error) { return k.attempt(k.at(at), n), nil })
			}
		}
	case *Plans:
		lines.Late = func(key string, n int64, ago time.Duration) waitline.Decision {
			return decideLate(&d.clock, ago, func(at time.Time) (Result, error) {
				return d.attempt(key, rule.Request{Now: d.watermark.pass(instant(at)), N: n})
			})
		}
	default: // other processes may share its store
		lines.Jitter = true
	}
	return lines
}

// decideLate lets events pass at the earliest time from ago until now. Timers fire late, and a small
// burst cannot hold the tokens of that delay.
func decideLate(c *clock, ago time.Duration, decideAt func(time.Time) (Result, error)) waitline.Decision {
	at := timeOf(c.now()).Add(-ago)
	r, err := decideAt(at)
	if err == nil && !r.Allowed && r.RetryAfter <= ago {
		ago -= r.RetryAfter
		r, err = decideAt(at.Add(r.RetryAfter))
	}
	if !r.Allowed && r.RetryAfter != InfDuration {
		r.RetryAfter = max(1, r.RetryAfter-ago)
		r.ResetAfter = max(r.RetryAfter, r.ResetAfter-ago)
	}
	return waitline.Decision{Result: rule.Result(r), Err: err, Decided: err == nil}
}

// waitSource is a Decider as a waitline.Source.
type waitSource struct{ decider Decider }

func (s waitSource) Decide(ctx context.Context, key string, n int64) waitline.Decision {
	var r Result
	var err error
	switch d := s.decider.(type) {
	case *Keyed:
		r = d.KeyString(key).attempt(present, n)
	case *Plans:
		r, err = d.attempt(key, rule.Request{Now: present, N: n})
	default:
		r, err = d.Decide(ctx, key, n)
	}
	return waitline.Decision{Result: rule.Result(r), Err: err, Decided: err == nil || errors.Is(err, ErrDegraded)}
}

func (s waitSource) Pace(key string, n int64, r rule.Result) waitline.Pace {
	return waitline.PaceOf[Limit, Algorithm](s.decider, key, n, r)
}

// awaitChange sleeps before a caller looks at a paused limit again. The time is random, so that the
// callers do not all look at once.
func awaitChange(ctx context.Context) error {
	const pause = 100 * time.Millisecond
	sleep.For(ctx, pause+rand.N(pause))
	return ctx.Err()
}

// checkWait returns the errors that do not depend on the time.
func checkWait(ctx context.Context, n, maxBurst int64) error {
	switch {
	case n < 0:
		return checkCharge(n)
	case n > maxBurst:
		return exceeds(n, maxBurst)
	}
	return ctx.Err()
}

func exceeds(n, maxBurst int64) error {
	return fmt.Errorf("%w: %d events, want at most %d", ErrExceedsBurst, n, maxBurst)
}

// deadline returns the instant at which ctx ends, or rule.Never. The call happens at the instant at.
func (c *clock) deadline(ctx context.Context, at int64) int64 {
	t, ok := ctx.Deadline()
	if !ok {
		return rule.Never
	}
	now := c.resolve(at)
	return now + min(int64(time.Until(t)), rule.Never-now)
}

// tooLong returns the error for events that are due after the deadline of ctx.
func tooLong(ctx context.Context) error {
	if t, ok := ctx.Deadline(); ok {
		return fmt.Errorf("%w, which is in %v", ErrWaitTooLong, time.Until(t))
	}
	return fmt.Errorf("%w: the events are due only in decades", ErrWaitTooLong)
}

// waitFor waits for a reservation that was made at the instant now. If ctx ends first, it cancels the
// reservation.
func waitFor(ctx context.Context, r Reservation, now int64) error {
	if !r.OK() {
		return tooLong(ctx)
	}
	d := r.delay(now)
	if d > 0 && !sleep.For(ctx, d) {
		r.Cancel()
		return ctx.Err()
	}
	return nil
}

// waitRetrying calls take until n events pass, and sleeps for RetryAfter in between.
func waitRetrying(ctx context.Context, n int64, take func(int64) Result) error {
	for {
		r := take(n)
		switch {
		case r.Allowed:
			return nil
		case r.paused():
			if err := awaitChange(ctx); err != nil {
				return err
			}
			continue
		case r.RetryAfter == InfDuration: // SetLimit has made the limit less than n
			return exceeds(n, r.Limit)
		}
		if t, ok := ctx.Deadline(); ok && time.Until(t) < r.RetryAfter {
			return tooLong(ctx)
		}
		if !sleep.For(ctx, r.RetryAfter) {
			return ctx.Err()
		}
	}
}
