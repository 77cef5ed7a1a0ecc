package httplimit

import (
	"context"
	"time"

	"github.com/distkit/distkit/ratelimit"
)

// retrySeconds returns the Retry-After value for a rejected request that costs n events. The
// limiter gives all of a key's clients the same RetryAfter, and many clients add no backoff or
// jitter to it. To keep them from retrying in lockstep, retrySeconds staggers them up to
// maxRetryAfter. See gate/spread.go for the rules.
func (p *policy) retrySeconds(ctx context.Context, key string, n int64, result ratelimit.Result) int64 {
	exact := max(1, seconds(result.RetryAfter))
	if result.RetryAfter >= maxRetryAfter || result.Limit < 1 {
		return exact
	}
	step := p.gate.Step(ctx, key, n, result)
	if step >= time.Second {
		return p.slowRetrySeconds(key, step, result.RetryAfter)
	}

	// Clients with the same Retry-After arrive together, so promise at most one burst per second.
	step = max(step, time.Duration(float64(time.Second)*float64(n)/float64(result.Limit)))
	if exact > 1 || step >= time.Second {
		return exact
	}
	return 1 + int64(p.gate.Spread(key, time.Second, step, maxRetryAfter)/time.Second)
}

// slowRetrySeconds implements retrySeconds for a slow limit, where step, the time to refill one
// request's events, is at least a second.
func (p *policy) slowRetrySeconds(key string, step, retryAfter time.Duration) int64 {
	if step < maxRetryAfter { // otherwise only the next token is within the horizon
		delay, ok := p.gate.Promise(key, retryAfter, step, maxRetryAfter-retryAfter)
		switch {
		case !ok:
			// All tokens are promised, so an earlier retry would take another client's token. Even
			// so, let every fourth client retry at the next token, whose owner may have given up.
			// If every client got maxRetryAfter and none could wait that long, the tokens would go
			// unused.
			if p.unpromised.Add(1)%4 != 0 {
				retryAfter = maxRetryAfter
			}
		case delay > step/2: // ignore small delays, which a lone client gets when store latency varies
			retryAfter += delay
		}
	}
	return max(1, seconds(retryAfter))
}

// maxRetryAfter caps the Retry-After values that the middleware chooses itself. A limiter's own
// RetryAfter can be longer.
const maxRetryAfter = 5 * time.Second
