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

// All refused requests of a key have the same RetryAfter, which is the time of the next token. If they
// all came back then, one would pass. So a Gate remembers up to when it has promised the tokens of a
// key, and gives each refused request the next ones. That is only advice: nothing is reserved, and
// many clients never come back. Therefore the promises reach only a few seconds ahead.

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
