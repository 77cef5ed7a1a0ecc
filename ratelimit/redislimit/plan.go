package redislimit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/distkit/distkit/ratelimit"
	"github.com/redis/go-redis/v9"
)

// Plan is the limit of a customer, or several limits that apply at once. Make each plan once, and
// not for every request.
type Plan struct {
	NoEncoding hidden // makes encoders return an error instead of {}

	rules *rules
}

// NewPlan returns a plan with 1 to 16 limits. It returns the same errors as New.
func NewPlan(limits ...ratelimit.Limit) (*Plan, error) {
	r, err := newRules(limits, ratelimit.TokenBucket)
	if err != nil {
		return nil, err
	}
	r.form = newBucketForm(r.rates, r.rates, ofPlan)
	return &Plan{rules: r}, nil
}

// Limits returns the limits with explicit bursts, in the order of [ratelimit.Result.Index].
func (p *Plan) Limits() []ratelimit.Limit {
	if p == nil || p.rules == nil {
		return nil
	}
	return slices.Clone(p.rules.limits)
}

// Plans enforces for each key the limits of its own plan, across all servers that share a
// Redis and a prefix. It is a [ratelimit.Decider] with the options and the behavior of a
// [Limiter]. It also understands the keys that a Limiter with the same prefix has written,
// and the other way round. A zero Plans returns [ratelimit.ErrNoPlan] for every key.
//
// The plan of a key may change at any time, with the same result as in [ratelimit.Plans]. So a change
// does not reset the usage, and a change to a smaller plan and back loses nothing.
type Plans struct {
	// NoEncoding has no effect.
	NoEncoding hidden `json:"-" xml:"-" yaml:"-" toml:"-" msgpack:"-" bson:"-"`

	keyspace `yaml:"-"`
	limiter  *Limiter
}

// Package httplimit uses these interfaces.
var (
	_ ratelimit.WindowRefunder = (*Limiter)(nil)
	_ ratelimit.Policies       = (*Limiter)(nil)
	_ ratelimit.Charger        = (*Limiter)(nil)
	_ ratelimit.Charger        = (*Plans)(nil)
	_ ratelimit.KeyPolicies    = (*Plans)(nil)
	_ ratelimit.Charger        = (*Quotas)(nil)
	_ ratelimit.WindowRefunder = (*Quotas)(nil)
	_ ratelimit.Acquirer       = (*Slots)(nil)
)

// NewPlans returns a limiter that gets the plan of a key from the given function at every
// decision. The function returns nil for a key without a plan. It runs on the caller's
// goroutine, many times at once and without a lock. It must be fast, so look the plan up in
// memory.
func NewPlans(c redis.Scripter, of func(key string) *Plan, opts ...Option) (*Plans, error) {
	if of == nil {
		return nil, errors.New("redislimit: function of NewPlans is nil, want one that returns the plan of a key")
	}
	l, err := connect(c, nil, of, opts)
	if err != nil {
		return nil, err
	}
	p := &Plans{limiter: l}
	p.keyspace = l.naming.keyspace(p, c)
	return p, nil
}

// errZeroPlans is returned by a zero Plans.
var errZeroPlans = fmt.Errorf("%w: a zero Plans has none; make one with NewPlans", ratelimit.ErrNoPlan)

// noPlans is the limiter of a zero Plans.
var noPlans = &Limiter{plan: func(string) *Plan { return nil }}

// get returns the limiter that does the work of p.
func (p *Plans) get() *Limiter { return cmp.Or(p.limiter, noPlans) }

// Decide reports whether n events of key may pass now, and charges them if so; see
// [Limiter.Decide]. For a key without a plan, the error is [ratelimit.ErrNoPlan].
func (p *Plans) Decide(ctx context.Context, key string, n int64) (ratelimit.Result, error) {
	return p.get().Decide(ctx, key, n)
}

// DecideBatch decides several requests in order; see [Limiter.DecideBatch].
func (p *Plans) DecideBatch(ctx context.Context, reqs []Request) ([]ratelimit.Result, error) {
	return p.get().DecideBatch(ctx, reqs)
}

// TakeUpTo charges as many of n events as may pass now and returns their number; see
// [Limiter.TakeUpTo].
func (p *Plans) TakeUpTo(ctx context.Context, key string, n int64) (granted int64, r ratelimit.Result, err error) {
	return p.get().TakeUpTo(ctx, key, n)
}

// LimitsOf returns the limits of the plan of key. A key without a plan has none.
func (p *Plans) LimitsOf(key string) []ratelimit.Limit {
	return p.get().plan(key).Limits()
}

// Refund gives back n events that Decide charged to key; see [Limiter.Refund].
func (p *Plans) Refund(ctx context.Context, key string, n int64) error {
	return p.get().Refund(ctx, key, n)
}

// Reset restores the whole limit of key; see [Limiter.Reset].
func (p *Plans) Reset(ctx context.Context, key string) error {
	return p.get().Reset(ctx, key)
}

// Stats returns what the limiter has done since NewPlans. A zero Plans has done nothing.
func (p *Plans) Stats() Stats {
	return p.get().Stats()
}

// Close waits for trips in progress and prevents new ones; see [Limiter.Close].
func (p *Plans) Close() error {
	return p.get().Close()
}
