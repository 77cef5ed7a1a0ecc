package gate

import (
	"hash/maphash"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/internal/rule"
	"github.com/distkit/distkit/ratelimit/internal/waitline"
)

// The times of retries.
//
// All refused requests of a key have the same RetryAfter, which is the time of the next token. Example: 300
// clients are refused at 10 events a second. If all came back after 100 ms, one would pass, and after five
// attempts 295 would have given up. With the rules below, a crowd of 1,000 calls of httplimit's transport
// at 100 a second all pass, instead of about 410. Of 300 calls of grpc-go, all pass instead of 120.
//
// Each remedy below mends what the earlier ones leave. In parentheses is the test that fails without it.
// These two are in this file:
//
//  1. A Gate remembers up to when it has promised the tokens of a key, and gives each refused request the
//     next token: after 100 ms, 200 ms and so on (httplimit: TestRetryAfterOfACrowd).
//  2. A promise reserves nothing, and many clients never come back. In a lasting overload the promises
//     would run ever further ahead, so they end at a horizon of 5 s (grpclimit: TestPushbackAfterAFlood).
//
// retrySeconds of httplimit has only whole seconds. Beyond the horizon it names a random second, or 5 s if
// the limit is 60 a minute or less. It adds:
//
//  3. Clients that are told the same second come back together. So a second is promised to at most one
//     burst of them (TestCrowdDoesAsWellAsWithoutRetryAfter).
//  4. If all further clients of a slow limit were told 5 s, those that cannot wait so long would leave every
//     token unused. So every fourth is told the next token (TestRetryAfterOfACrowdAtSlowLimits).
//  5. When the answers of a store vary in speed, a lone client seems to stand behind its own last promise.
//     So a delay below half the time of a token is dropped (TestLoneClientIsToldTheExactTime).
//
// refusal.spread of grpclimit adds:
//
//  6. Beyond the horizon it names no time, because any time would only keep the call open. The client's own
//     backoff applies (TestPushbackAfterAFlood).
//  7. That backoff ends long before a slow limit has its next token. So below 12 a minute, every call is
//     told the next token (TestCrowdWaitsForTheTokenOfASlowLimit). If a window or an overdraft has to end
//     first, calls beyond the horizon get a random time within it (TestCrowdWaitsForTheNextWindow).
//  8. Other servers promise the same tokens. So a call that is refused again gets a random delay, of up to 2,
//     4 and then 8 s (TestCrowdDoesAsWellAsWithoutPushback).

// schedule holds the end of the promises for recently refused keys. Its size is fixed, so that a flood
// of keys takes no memory. A key that has lost its entry to another one gets the next token, as if it
// had no other refused requests.
type schedule struct {
	start   time.Time
	entries [1024]struct {
		mu   sync.Mutex
		hash uint64
		end  time.Duration // since start
	}
}

// seed is random, so that nobody can choose keys that share an entry.
var seed = maphash.MakeSeed()

// Spread is Promise with a random delay below horizon if all tokens are promised.
func (g *Gate) Spread(key string, retryAfter, step, horizon time.Duration) time.Duration {
	delay, ok := g.Promise(key, retryAfter, step, horizon)
	if !ok && horizon > 0 {
		return rand.N(horizon)
	}
	return delay
}

// Promise returns how long after its RetryAfter a refused request should come back, which is less than
// horizon. The request needs the tokens of a time as long as step; see Step. ok is false if all tokens
// within the horizon are promised.
func (g *Gate) Promise(key string, retryAfter, step, horizon time.Duration) (delay time.Duration, ok bool) {
	if g.retries.Load() == nil {
		g.retries.CompareAndSwap(nil, &schedule{start: time.Now()})
	}
	s := g.retries.Load()
	hash := maphash.String(seed, key)
	token := time.Since(s.start) + min(retryAfter, waitline.LongestWait)

	e := &s.entries[hash%uint64(len(s.entries))]
	e.mu.Lock()
	defer e.mu.Unlock()
	delay = e.end - token
	if e.hash != hash || delay < 0 || delay > staleAfter {
		e.hash = hash
		delay = 0
	}
	if delay >= horizon {
		return 0, false
	}
	e.end = token + delay + step
	return delay, true
}

// staleAfter is more than the promises of a key reach beyond its next token, unless they are from a
// time when it had a slower limit, or another of its limits refused it.
const staleAfter = 2 * time.Minute

// Step returns the time in which the limit of key provides n events, after it has refused them with
// the result r.
func (g *Gate) Step(key string, n int64, r ratelimit.Result) time.Duration {
	p := source{g}.Pace(key, n, rule.Result(r))
	p.Batch = 1
	return p.TimeFor(float64(n))
}
