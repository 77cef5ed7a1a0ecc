package redislimit

import (
	"errors"
	"fmt"
	"time"

	"github.com/distkit/distkit/ratelimit"

	"github.com/distkit/distkit/internal/options"
)

// Option configures a Limiter, Plans, Quotas or Slots. An option applies to all four, unless its comment
// names some of them. The constructors return an error for options that do not apply to them, or that
// contradict each other.
type Option func(*config)

// WithPrefix sets the beginning of all key names in Redis. Limiters with the same prefix share
// their keys, so give each limit its own. In a cluster, a prefix with a hash tag, such as {api}:,
// puts all keys on one node. The default is "ratelimit:".
func WithPrefix(p string) Option {
	return func(c *config) { c.prefix = p }
}

// WithAlgorithm (Limiter) counts in windows: ratelimit.FixedWindow
// or ratelimit.SlidingWindow. By the clock of Redis, windows begin at whole periods since
// the Unix epoch. Do not use the same prefix as a limiter with token buckets. The default
// is ratelimit.TokenBucket.
func WithAlgorithm(a ratelimit.Algorithm) Option {
	return func(c *config) { c.algorithm = a }
}

// WithLease (Limiter, Plans) takes up to n events of a busy key in advance, and spends them in memory
// without a trip to Redis. n must be at least 1 and at most the smallest burst. Events that are not spent
// after ttl, which is at least 1 ms, expire. A lease takes as many events as were requested
// within the last ttl, so few of them expire. By default Redis decides each request.
//
// Events that one server has leased are refused by the others until the lease expires. With s
// servers, the lower of these bounds holds in any span of time W:
//
//	rate*W + burst + s*n     because servers may hold n events each at the beginning
//	rate*(W + ttl) + burst   because leased events were charged at most ttl earlier
func WithLease(n int64, ttl time.Duration) Option {
	return func(c *config) {
		c.leaseSize = n
		c.leaseTTL = ttl
		c.given.Note(optLease)
	}
}

// WithFailOpen lets all events pass while Redis does not answer. It excludes WithFallback. By default none
// pass.
func WithFailOpen() Option {
	return func(c *config) { c.given.Note(optFailOpen) }
}

// WithFallback limits each key in memory while Redis does not answer, with a share of its limit.
// The share must be above 0 and at most 1. With N servers, a share of 1/N keeps their sum within
// the limit. Bursts are shared too, but are at least 1. A key starts with its share of what Redis
// last reported to this server, rounded up to a whole event. If its limits change meanwhile, it
// keeps what it had left. The fallback takes about 100 bytes for each active key. Refunds go back to
// it; see [Limiter.Refund]. It excludes WithFailOpen. By default no events pass.
//
// A cost above the share of the burst passes when that share is full, and overdraws it. So each server
// may exceed its share by one such cost. A window cannot be overdrawn, and refuses it until Redis is back.
func WithFallback(share float64) Option {
	return func(c *config) {
		c.share = share
		c.given.Note(optFallback)
	}
}

// WithErrorHandler passes the errors of Redis to f. Decide then returns a nil error and the
// decision of WithFailOpen or WithFallback, one of which is required. Use it for a middleware
// that refuses requests after every error. f is called for every decision
// while Redis is down, by many goroutines at once, so it must be fast. By default Decide returns
// the error together with the decision.
func WithErrorHandler(f func(error)) Option {
	return func(c *config) {
		c.handler = f
		c.given.Note(optHandler)
	}
}

// WithTimeout sets the longest time that a decision takes, at least 1 ms. It holds whatever the
// timeouts of the client are, and includes the time in which a call waits for others. The default
// is 500 ms.
func WithTimeout(d time.Duration) Option {
	return func(c *config) { c.timeout = d }
}

// WithSlotTTL (Slots) sets the time after which the slots of a killed process are free, from 100 ms to 24
// hours. It does not limit how long a slot is held. A process that is paused or
// cut off for two thirds of this time may lose its slots until it renews them. The default is 30 seconds.
func WithSlotTTL(d time.Duration) Option {
	return func(c *config) {
		c.slotTTL = d
		c.given.Note(optSlotTTL)
	}
}

// WithoutDenyCache makes Redis decide every request. By default a refusal is remembered for
// as long as the key certainly stays refused, at most for a second, and further refusals
// need no trip in that time. So a reset by another server takes effect after up to a
// second.
func WithoutDenyCache() Option {
	return func(c *config) { c.given.Note(optNoCache) }
}

// WithoutBatching makes a separate trip for every request. By default, requests that arrive while
// two trips are in progress are sent together on the next one.
func WithoutBatching() Option {
	return func(c *config) { c.given.Note(optNoBatching) }
}

const (
	optLease options.Set = 1 << iota
	optFailOpen
	optFallback
	optHandler
	optNoCache
	optNoBatching
	optSlotTTL
)

// config holds the values of all options.
type config struct {
	prefix    string
	algorithm ratelimit.Algorithm
	leaseSize int64
	leaseTTL  time.Duration
	share     float64     // the argument of WithFallback
	handler   func(error) // the argument of WithErrorHandler
	timeout   time.Duration
	slotTTL   time.Duration
	given     options.Given
}

func (c *config) has(o options.Set) bool { return c.given.Has(o) }

// newConfig applies opts for the named constructor.
func newConfig(constructor string, opts []Option) (config, error) {
	c := config{prefix: "ratelimit:", timeout: 500 * time.Millisecond, slotTTL: 30 * time.Second}
	if err := options.Each("redislimit", constructor, &c, opts); err != nil {
		return c, err
	}
	switch {
	case c.algorithm != ratelimit.TokenBucket && constructor != "New":
		return c, fmt.Errorf("redislimit: WithAlgorithm does not apply to %s", constructor)
	case c.has(optLease) && constructor != "New" && constructor != "NewPlans":
		return c, fmt.Errorf("redislimit: WithLease does not apply to %s", constructor)
	case c.has(optSlotTTL) && constructor != "NewSlots":
		return c, fmt.Errorf("redislimit: WithSlotTTL does not apply to %s", constructor)
	}
	return c, c.check()
}

// check returns an error for options that are out of range or contradict each other.
func (c *config) check() error {
	switch {
	case c.has(optFailOpen) && c.has(optFallback):
		return errors.New("redislimit: WithFailOpen and WithFallback exclude each other")
	case c.has(optFallback) && !(c.share > 0 && c.share <= 1):
		return fmt.Errorf("redislimit: share of the fallback is %g, want 0 < share <= 1", c.share)
	case c.has(optHandler) && c.handler == nil:
		return errors.New("redislimit: error handler is nil, want a function")
	case c.has(optHandler) && !c.has(optFailOpen|optFallback):
		return errors.New("redislimit: WithErrorHandler does not apply without WithFailOpen or WithFallback")
	case c.timeout < time.Millisecond:
		return fmt.Errorf("redislimit: timeout is %v, want at least 1ms", c.timeout)
	case c.slotTTL < 100*time.Millisecond || c.slotTTL > 24*time.Hour:
		return fmt.Errorf("redislimit: TTL of a slot is %v, want 100ms to 24h", c.slotTTL)
	case c.has(optLease) && c.leaseSize < 1:
		return fmt.Errorf("redislimit: size of a lease is %d, want at least 1", c.leaseSize)
	case c.has(optLease) && c.leaseTTL < time.Millisecond:
		return fmt.Errorf("redislimit: TTL of a lease is %v, want at least 1ms", c.leaseTTL)
	}
	return nil
}
