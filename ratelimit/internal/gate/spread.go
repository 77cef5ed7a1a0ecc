package gate

import (
	"context"
	"hash/maphash"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/internal/rule"
	"github.com/distkit/distkit/ratelimit/internal/waitline"
)

// This file staggers the retries of rejected requests.
//
// A limiter gives all of a key's rejected requests the same RetryAfter: the time until the next
// token. Suppose that 300 clients are rejected by a limit of 10 events per second. If all of them
// retried after 100 ms, only one would be allowed, and after five retries 295 would have given up.
//
// Omitting the retry time and relying on client backoff also works poorly. At 100 events per
// second, only about 410 of 1,000 calls through httplimit's transport succeed that way, and about
// 120 of 300 grpc-go calls with an initial backoff of 10 ms. With the rules below, all of them
// succeed.
//
// Each rule fixes a problem that the previous ones leave or create. The tests cited fail if their
// rule is removed. The first two rules are implemented here:
//
//  1. Promise each rejected request a different upcoming token: in the example, the first client
//     retries after 100 ms, the second after 200 ms, and so on. A Gate tracks how far ahead each
//     key's tokens are promised (httplimit: TestRetryAfterStaggering).
//  2. Promise tokens only up to a horizon of 5 s. A promise is just a retry time and reserves
//     nothing. Many clients never retry, so under sustained overload the promises would otherwise
//     run further and further ahead (grpclimit: TestPushbackAfterFlood).
//
// HTTP's Retry-After has one-second resolution. Once all tokens within the horizon are promised,
// retrySeconds in httplimit/stagger.go returns a random time from 1 to 5 s, or 5 s for a slow limit
// (60 per minute or less). It skips staggering and returns the time until the next token if:
//
//   - the next token is at least 5 s away, or tokens are at least 5 s apart
//   - the limit is not slow, and either the next token is more than 1 s away or one request
//     consumes the whole burst
//
// HTTP adds these rules:
//
//  3. Promise each second to at most one burst of clients, because they will arrive together. At
//     100 events per second with a burst of 30, each second is promised to 30 clients
//     (TestRetryAfterSuccessRate).
//  4. For a slow limit, let every fourth client without a promise retry at the next token. If all
//     of them got 5 s and none could wait that long, the tokens would go unused
//     (TestRetryAfterWithSlowLimits).
//  5. For a slow limit, treat a promise within half a token interval of the next token as the next
//     token. When store latency varies, a lone client can appear to be queued behind its own
//     previous promise, and would wait an extra second (TestRetryAfterForSingleClient).
//
// For gRPC, the retry time is sent as pushback, and rejection.spread in grpclimit/rejection.go adds
// these rules:
//
//  6. Omit the pushback once all tokens within the horizon are promised, because it would only hold
//     the call open. The client's own backoff applies instead (TestPushbackAfterFlood).
//  7. Keep the pushback if the client's backoff could use up its attempts long before the key's
//     next token. Below 12 events per minute, every call retries at the next token
//     (TestPushbackWithSlowLimit). If a window or an overdraft must end first, a call without a
//     promise retries at a random time within 5 s after that end (TestPushbackUntilNextWindow).
//  8. Add jitter of up to 2, 4 and then 8 s when a retry is rejected again, because other servers
//     promise the same tokens (TestPushbackSuccessRate).

// schedule tracks how far ahead tokens are promised for recently rejected keys. It is a fixed-size
// hash table, so a flood of distinct keys uses no extra memory. A key whose entry is overwritten by
// another key starts again from its next token.
type schedule struct {
	start   time.Time
	entries [1024]struct {
		mu   sync.Mutex
		hash uint64
		end  time.Duration // end of the last promise, relative to start
	}
}

// seed is random so that clients cannot choose colliding keys.
var seed = maphash.MakeSeed()

// Spread is like Promise, but returns a random delay below horizon if all tokens are already
// promised.
func (g *Gate) Spread(key string, retryAfter, step, horizon time.Duration) time.Duration {
	delay, ok := g.Promise(key, retryAfter, step, horizon)
	if !ok && horizon > 0 {
		return rand.N(horizon)
	}
	return delay
}

// Promise assigns a rejected request the key's first unpromised tokens, and returns the delay to
// add to retryAfter. The delay is less than horizon. step is the time it takes to refill the
// request's tokens; see Step. ok is false if all tokens within the horizon are already promised.
func (g *Gate) Promise(key string, retryAfter, step, horizon time.Duration) (delay time.Duration, ok bool) {
	if g.retries.Load() == nil {
		g.retries.CompareAndSwap(nil, &schedule{start: time.Now()})
	}
	s := g.retries.Load()
	hash := maphash.String(seed, key)
	nextToken := time.Since(s.start) + min(retryAfter, waitline.LongestWait)

	e := &s.entries[hash%uint64(len(s.entries))]
	e.mu.Lock()
	defer e.mu.Unlock()
	delay = e.end - nextToken
	if e.hash != hash || delay < 0 || delay > staleAfter {
		e.hash = hash
		delay = 0
	}
	if delay >= horizon {
		return 0, false
	}
	e.end = nextToken + delay + step
	return delay, true
}

// staleAfter is the threshold for discarding a key's promises, measured from its next token.
// Promises extend that far only if they were made when the key had a slower limit, or was rejected
// by another of its limits.
const staleAfter = 2 * time.Minute

// Step returns the time it takes the key's limit to refill n events. r is the result that rejected
// them.
func (g *Gate) Step(ctx context.Context, key string, n int64, r ratelimit.Result) time.Duration {
	p := source{g}.Pace(ctx, key, n, rule.Result(r))
	p.Batch = 1
	return p.TimeFor(float64(n))
}
