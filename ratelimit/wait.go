package ratelimit

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/distkit/distkit/internal/sleep"
	"github.com/distkit/distkit/ratelimit/internal/rule"
)

var (
	// ErrExceedsBurst is wrapped by the error of Wait if n events can never pass at once.
	ErrExceedsBurst = errors.New("ratelimit: exceeds burst")
	// ErrWaitTooLong is wrapped by the error of Wait if the context would end before the events
	// may pass. Wait returns it at once.
	ErrWaitTooLong = errors.New("ratelimit: would wait beyond the deadline")
)

// checkWait returns the errors that do not depend on the time.
func checkWait(ctx context.Context, n, maxBurst int64) error {
	switch {
	case n < 0:
		return fmt.Errorf("ratelimit: number of events is %d, want at least 0", n)
	case n > maxBurst:
		return exceeds(n, maxBurst)
	}
	return ctx.Err()
}

func exceeds(n, maxBurst int64) error {
	return fmt.Errorf("%w: %d events, want at most %d", ErrExceedsBurst, n, maxBurst)
}

// deadline returns the instant at which ctx ends, or rule.Never.
func deadline(ctx context.Context, now int64) int64 {
	if t, ok := ctx.Deadline(); ok {
		return now + min(int64(time.Until(t)), rule.Never-now)
	}
	return rule.Never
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
