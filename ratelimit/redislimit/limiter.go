package redislimit

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/internal/fallback"
	"github.com/distkit/distkit/ratelimit/redislimit/internal/pipeline"
	"github.com/redis/go-redis/v9"
)

// ErrClosed is returned by a Limiter after Close.
var ErrClosed = pipeline.ErrClosed

// ErrUnavailable is wrapped by all errors about a store that did not answer, or answered
// with an error. The result that is returned with it is the decision of the failure policy.
var ErrUnavailable = pipeline.ErrUnavailable

// Limiter enforces one limit, or several, for every key, across all servers that share a
// Redis and a prefix. It is a [ratelimit.Decider] with [ratelimit.Policies], so package
// httplimit can put it in front of an HTTP handler.
//
// By default it uses token buckets, as [ratelimit.Keyed] does, with the clock of the Redis server.
// They are exact for any rate: in any span of time W at most rate*W + burst events pass on all
// servers together, if there are no leases.
//
// A decision takes one round trip to Redis, or shares one with other decisions. No trip is needed
// for a key that was refused a moment ago, for leased events, and for [ratelimit.Unlimited] and
// [ratelimit.Paused]. To wait for the limit, use [ratelimit.Wait].
//
// A Limiter is safe for concurrent use and must not be copied. When a call returns, its events are
// charged in the store. Make it with New or NewMulti. A zero Limiter has no limit and panics when it
// has to decide.
//
// # Round trips
//
// A call is sent at once unless two batches are in flight to its node. Calls that arrive meanwhile
// form the next batch, and those for the same key share one script call. A refusal is remembered
// while it certainly holds, at most for a second, so a flood on one key costs one trip a second.
// Refusals and leases are kept for at most 65,536 keys each, under hashes that nobody can predict.
//
// After three failed trips in a row, a circuit breaker stops all calls to that node. It lets one
// trip probe the node after a tenth of a second, and waits up to two seconds between later probes.
// Calls are not queued meanwhile. A store that was only paused still charges the few calls that it
// had received. While a node of a cluster fails, the map of slots is reloaded twice a second.
//
// A new connection needs up to three round trips. If they time out, that decision fails, but the
// connection is completed for the next. So if Redis suddenly takes 300 ms, about a second of
// decisions fails while the pool grows.
//
// # Cluster and Ring
//
// Give a [redis.ClusterClient] several addresses, so that it can start while one node hangs.
// ReadOnly, RouteByLatency and RouteRandomly delay such a start by up to five seconds, and gain
// nothing, because every decision writes.
//
// A [redis.Ring] would move the keys of a dead shard, and so reset their limits. The limiter
// applies its failure policy to them instead, until the shard is back or SetAddrs removes it. That
// works for the shards in RingOptions.Addrs that it has seen up. If you add shards with SetAddrs,
// set a HeartbeatFn that always returns true.
//
// # Accuracy
//
// The store's clock decides, in microseconds and exact fractions, so no rate drifts. RetryAfter and
// ResetAfter are rounded up. If that clock goes back, a key is locked for at most the time of one
// event, or of its overdraft. If it goes forward, a key may pass one burst too much. If the store loses keys, by
// FLUSHALL, failover or eviction, they have their whole limit again. Stored usage above the limit
// is reduced to the largest that the limit allows, unless it is an overdraft of [Limiter.Charge].
// A negative cost or one above the burst is refused and charges nothing.
//
// A decision is charged at most once, whatever the MaxRetries of go-redis is. After an error, it
// may or may not have been charged. Turn off the retries of any other [redis.Scripter], because a
// repeated script charges again.
type Limiter struct {
	// NoEncoding has no effect.
	NoEncoding hidden `json:"-" xml:"-" yaml:"-" toml:"-" msgpack:"-" bson:"-"`

	link[request] `yaml:"-"` // its store is nil in a zero Limiter
	keyspace      `yaml:"-"`

	rules    atomic.Pointer[rules]  // the rules of all keys, which SetLimit replaces; nil with plans
	first    *rules                 // the rules that New made, for stored keys that do not name their limits
	plan     func(key string) *Plan // nil without plans
	engine   engine
	denials  *denyCache      // nil without the cache
	leases   *leases         // nil without leases
	fallback *fallback.Store // nil without WithFallback
	payers   *payers         // nil if the limiter fails closed
	calls    sync.Pool       // calls that have been answered, for reuse

	failedCharges atomic.Uint64
}

// New returns a limiter that enforces limit for every key and keeps its state in the Redis of c. c
// may be a [redis.Client], a [redis.ClusterClient] or a [redis.Ring]. New does not connect to
// Redis, and Close does not close c.
//
// New returns the same errors as [ratelimit.New]. It also returns an error that wraps
// [ratelimit.ErrInvalidLimit] if the burst takes more than 71 years to fill, or if the time for
// one event, as a reduced fraction of microseconds, has a denominator above 2^51.
func New(c redis.Scripter, limit ratelimit.Limit, opts ...Option) (*Limiter, error) {
	return NewMulti(c, []ratelimit.Limit{limit}, opts...)
}

// NewMulti returns a limiter that enforces all limits, 1 to 16, for every key. Events pass only if
// they pass all limits; otherwise none of them is charged. One trip decides on all limits. Apart
// from that, NewMulti is like New.
func NewMulti(c redis.Scripter, limits []ratelimit.Limit, opts ...Option) (*Limiter, error) {
	return connect(c, limits, nil, opts)
}

// connect returns a limiter for the store of c, with limits or with plans.
func connect(c redis.Scripter, limits []ratelimit.Limit, plan func(string) *Plan, opts []Option) (*Limiter, error) {
	if err := checkClient(c); err != nil {
		return nil, err
	}
	e := newScripted(c)
	l, err := newLimiter(e, describeClient(c, e.shards), limits, plan, opts)
	if err == nil {
		l.keyspace = l.naming.keyspace(l, c)
	}
	return l, err
}

// newLimiter returns a limiter that sends its commands to e. If plan is nil, all keys have the limits.
func newLimiter(e engine, client pipeline.Client, limits []ratelimit.Limit, plan func(string) *Plan, opts []Option) (*Limiter, error) {
	constructor := "New"
	if plan != nil {
		constructor = "NewPlans"
	}
	l := &Limiter{plan: plan, engine: e}
	err := l.configure(constructor, opts)
	if err != nil {
		return nil, err
	}
	config := &l.config
	if config.has(optLease) {
		l.leases = newLeases(config.leaseSize, config.leaseTTL)
	}
	if config.has(optFallback) {
		l.fallback = fallback.New()
	}
	if config.has(optFallback | optFailOpen) {
		l.payers = new(payers)
	}
	if !config.has(optNoCache) {
		l.denials = new(denyCache)
	}
	if plan == nil {
		l.first, err = l.newRules(limits)
		if err != nil {
			return nil, err
		}
		l.rules.Store(l.first)
	}

	l.calls.New = func() any { return new(call) }
	newTrip := func() pipeline.Trip[request] { return &trip{Limiter: l, byKey: map[string]int{}} }
	l.start(client, newTrip, func(c *call, start time.Duration) {
		if q := &c.Request; q.lease > 0 {
			l.leases.settle(q.hash, q.leased, q.result, start.Microseconds())
		}
	})
	return l, nil
}

// check is link.check for a Limiter that may be zero.
func (l *Limiter) check(ctx context.Context) error {
	switch {
	case l == noPlans:
		return errZeroPlans
	case l.store == nil:
		panic("redislimit: a zero Limiter has no limit; make one with New")
	}
	return l.link.check(ctx)
}

// Decide reports whether n events of key may pass now, and charges them if so. Either all of them
// pass or none. n may be 0, which always passes and charges nothing. A negative n and an n above
// the burst are always refused, with a RetryAfter of [ratelimit.InfDuration].
//
// The error wraps [ErrUnavailable] if Redis did not answer within WithTimeout, if it answered
// with an error, or if the circuit breaker is open. The result is then the decision of the
// failure policy, which refuses by default. With WithFailOpen or WithFallback, and if n is 0, the
// error also wraps [ratelimit.ErrDegraded]. If ctx ends first, the error is its cause, and the events
// may have been charged or not. After Close the error is [ErrClosed].
func (l *Limiter) Decide(ctx context.Context, key string, n int64) (ratelimit.Result, error) {
	c, r, err := l.decideLocally(ctx, key, n)
	if c == nil {
		return r, err
	}
	// After an error the dispatcher may still use c, so these are read before.
	rules := c.Request.rules
	h := c.Request.hash
	if l.leases != nil && rules.charges(n) {
		c.Request.lease = l.leases.ask(h, n, rules.maxBurst)
	}
	if err := l.store.Do(ctx, c); err != nil {
		return l.policy(rules, h, n, err)
	}
	r = c.Request.result
	c.Reset()
	l.calls.Put(c)
	return r, nil
}

// send makes a trip of its own for q, and returns q with its answer.
func (l *Limiter) send(ctx context.Context, key string, q request) (request, error) {
	c := &call{Key: l.naming.name(key), Request: q}
	if err := l.store.DoBatch(ctx, []*call{c}, nil); err != nil {
		return q, err
	}
	return c.Request, c.Err
}

// decideLocally decides without a trip if it can. Otherwise it returns the call to make.
func (l *Limiter) decideLocally(ctx context.Context, key string, n int64) (*call, ratelimit.Result, error) {
	rules, err := l.rulesOf(ctx, key)
	if err != nil {
		return nil, ratelimit.Result{}, err
	}
	if len(rules.rates) == 0 {
		return nil, rules.uncounted(n), nil
	}

	h := hashOf(key)
	now := l.clock.micros()
	if l.leases != nil && rules.charges(n) {
		if r, ok := l.leases.spend(h, n, now); ok {
			l.payers.noteStore(h, n)
			return nil, r, nil
		}
	}
	if l.denials != nil {
		if r, ok := l.denials.refuse(h, rules, n, now); ok {
			return nil, r, nil
		}
	}

	c := l.calls.Get().(*call)
	c.Key = l.naming.name(key)
	c.Request = request{hash: h, rules: rules, n: n}
	return c, ratelimit.Result{}, nil
}

// policy returns the decision for n events of the key of h while the store is down. err is the
// reason. Other errors, such as ErrClosed and the error of a context, get no decision.
func (l *Limiter) policy(rules *rules, h uint64, n int64, err error) (ratelimit.Result, error) {
	if !errors.Is(err, ErrUnavailable) {
		return ratelimit.Result{}, err
	}
	r := l.config.withoutStore(n, rules.maxBurst)
	if limits := l.fallbackOf(rules); limits != nil {
		r = l.takeShare(rules, h, limits, n)
		r.Index = rules.index[r.Index]
	}
	if r.Allowed {
		l.payers.notePolicy(h, n, l.clock.micros())
	}
	return r, l.config.report(err, r.Allowed)
}

// Limits returns the limits with explicit bursts, in the order of [ratelimit.Result.Index]. A
// zero Limiter has none.
func (l *Limiter) Limits() []ratelimit.Limit {
	r := l.rules.Load()
	if r == nil {
		return nil
	}
	return slices.Clone(r.limits)
}

// SetLimit changes the limits of all keys, 1 to 16, while the limiter is in use. It does not reset
// their usage. If a limit becomes larger, a key has the whole new limit left, minus the events that
// it has used. If it becomes smaller, the key keeps what it had left, up to the new burst. A limit
// with a new period begins with as many used events as the old limit that has the most. Unlike
// [Plans], a Limiter goes by what was used, because servers with the old and the new limits decide
// on the same key in turns.
//
// Call SetLimit on every server that shares the keys, or restart the servers with the new limits one
// after another. Until all have them, each server applies its own limits to the events of all
// servers. If the limits are invalid, SetLimit changes nothing and returns the same error as
// NewMulti.
func (l *Limiter) SetLimit(limits ...ratelimit.Limit) error {
	_ = l.check(context.Background()) // panics for a zero Limiter
	r, err := l.newRules(limits)
	if err != nil {
		return err
	}
	if l.config.algorithm == ratelimit.TokenBucket {
		r.form = newBucketForm(r.rates, l.first.rates, ofLimiter)
	}
	l.rules.Store(r)
	return nil
}

// newRules returns the rules for limits, if they fit the options.
func (l *Limiter) newRules(limits []ratelimit.Limit) (*rules, error) {
	r, err := newRules(limits, l.config.algorithm)
	switch {
	case err != nil:
		return nil, err
	case l.leases != nil && l.config.leaseSize > r.maxBurst:
		return nil, fmt.Errorf("redislimit: size of a lease is %d, want at most the burst, %d", l.config.leaseSize, r.maxBurst)
	case l.fallback != nil:
		_, err = l.shares(r)
	}
	return r, err
}

// rulesOf returns the rules for a call, or the error with which it ends.
func (l *Limiter) rulesOf(ctx context.Context, key string) (*rules, error) {
	if err := l.check(ctx); err != nil || l.plan == nil {
		return l.rules.Load(), err
	}
	if p := l.plan(key); p != nil && p.rules != nil {
		return p.rules, nil
	}
	return nil, ratelimit.ErrNoPlan
}

// Algorithm returns the algorithm of WithAlgorithm, which is ratelimit.TokenBucket for a zero Limiter.
func (l *Limiter) Algorithm() ratelimit.Algorithm { return l.config.algorithm }

// Reset restores the whole limit of key and drops its lease on this server. Other servers still
// spend what they have leased, and notice the reset within a second. Reset returns the same
// errors as Decide, whatever the failure policy is.
func (l *Limiter) Reset(ctx context.Context, key string) error {
	if err := l.check(ctx); err != nil {
		return err
	}
	h := hashOf(key)
	_, err := l.send(ctx, key, request{kind: forget, hash: h})
	if err == nil && l.fallback != nil {
		l.fallback.Reset(h)
	}
	if err == nil {
		l.payers.forget(h)
	}
	if l.leases != nil {
		l.leases.forget(h)
	}
	if l.denials != nil {
		l.denials.forget(h)
	}
	return err
}

// Stats counts what a Limiter, Plans, Quotas or Slots has done.
type Stats struct {
	Trips       uint64 // trips to Redis
	Commands    uint64 // commands sent, usually one for each key of a trip
	Leased      uint64 // decisions that used leased events
	DenialsHere uint64 // refusals that needed no trip
	Failures    uint64 // trips without an answer
	Down        bool   // whether the circuit breaker of any node is open

	FailedCharges uint64 // calls of Charge that Redis has not confirmed
}

// Stats returns what the limiter has done since New. It is safe for concurrent use and takes a
// few locks for a moment. A zero Limiter has done nothing.
func (l *Limiter) Stats() Stats {
	if l.store == nil {
		return Stats{}
	}
	s := l.stats()
	s.FailedCharges = l.failedCharges.Load()
	if l.leases != nil {
		s.Leased = l.leases.keys.hits()
	}
	if l.denials != nil {
		s.DenialsHere = l.denials.keys.hits()
	}
	return s
}

// Close waits for trips in progress, at most for the time of WithTimeout, and prevents new ones.
// Decide then returns [ErrClosed], and leases are lost. Close does not close the client and
// always returns nil. You may call it again, and also for a zero Limiter.
func (l *Limiter) Close() error {
	if l.store != nil {
		l.close()
	}
	return nil
}
