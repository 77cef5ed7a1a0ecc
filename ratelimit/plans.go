package ratelimit

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/distkit/distkit/internal/nocopy"
	"github.com/distkit/distkit/ratelimit/internal/keytable"
	"github.com/distkit/distkit/ratelimit/internal/rule"
)

// ErrNoPlan is returned for a key that has no plan, or no quota.
var ErrNoPlan = errors.New("ratelimit: key has no plan")

// Plans enforces the limits of a plan for each key, and keys may have different plans. The
// plan of a key may change at any time, for example when a customer pays for more.
//
//	customers, err := ratelimit.NewPlans(func(key string) *ratelimit.Plan { return accounts.Plan(key) })
//	...
//	r, err := customers.Decide(ctx, account, 1)
//
// For each key, a Plans decides as a [Limiter] or a [Multi] of that key's own would, with the same
// exceptions as a [Keyed].
//
// # A change of plan
//
// The first call that finds another plan changes the limit as [Limiter.SetLimit] does: the key keeps
// the events that it has left, up to the new burst. So call Reset for a customer who has just paid for a
// larger plan. If either plan has several limits, a new limit continues the old one with the same period.
// If there is none, it begins with as many used events as the old limit that has the most.
//
// Unlike SetLimit, a change to a smaller plan and back neither gains nor loses. An old limit keeps
// counting unless its successor is at least as large and as fast, and it returns with what it has left
// then. That lasts for as long as the key is active. An inactive key has no plan to return to, so a
// larger plan then begins with what the smaller one has left.
//
// # Memory and concurrency
//
// A key takes about 100 bytes while it is active, and decisions free that memory as in a Keyed. If
// all keys have the same limit, a Keyed is faster and smaller.
//
// A Plans is safe for concurrent use and must not be copied. Make it with NewPlans. A zero Plans
// has no plans, so it returns ErrNoPlan for every key.
type Plans struct {
	// NoEncoding has no effect.
	NoEncoding nocopy.Hidden `json:"-" xml:"-" yaml:"-" toml:"-" msgpack:"-" bson:"-"`

	of        func(key string) *Plan // the function of NewPlans; nil in a zero Plans
	clock     clock
	hash      hasher
	accounts  *keytable.Map[keytable.Expiry, rule.Account]
	watermark watermark
	decisions *decisions // nil without WithStats
	stats     counters
}

// NewPlans returns a limiter that gets the plan of a key from the given function at every
// decision. The function returns nil for a key without a plan. It runs on the caller's
// goroutine, many times at once and without a lock. It must be fast, so look the plan up in
// memory. Options: WithClock, WithStats.
func NewPlans(of func(key string) *Plan, opts ...Option) (*Plans, error) {
	c, err := newConfig("NewPlans", optClock|optStats, opts)
	if err != nil {
		return nil, err
	}
	if of == nil {
		return nil, errors.New("ratelimit: function of NewPlans is nil, want one that returns the plan of a key")
	}
	p := &Plans{of: of, clock: newClock(c.clock), hash: newHasher(nil), decisions: c.decisions()}
	p.accounts = keytable.New[keytable.Expiry, rule.Account](keytable.Expiry{}, 1, keytable.Config{Counters: &p.stats.Counters})
	return p, nil
}

// planOf returns the plan of key, or an error that wraps ErrNoPlan.
func (p *Plans) planOf(key string) (*Plan, error) {
	if p.of == nil {
		return nil, fmt.Errorf("%w: a zero Plans has none; make one with NewPlans", ErrNoPlan)
	}
	if plan := p.of(key); plan != nil && len(plan.rules) > 0 {
		return plan, nil
	}
	return nil, ErrNoPlan
}

// Decide reports whether n events of key may pass now, and charges them if so. Either all of them
// pass or none. The error is [ErrNoPlan] or nil. ctx is ignored.
func (p *Plans) Decide(ctx context.Context, key string, n int64) (Result, error) {
	return p.serve(key, rule.Request{Now: present, N: n})
}

// DecideAt is Decide at the given time.
func (p *Plans) DecideAt(now time.Time, key string, n int64) (Result, error) {
	return p.serve(key, rule.Request{Now: p.watermark.pass(instant(now)), N: n})
}

// Peek returns the current state of key and charges nothing; see [Limiter.Peek].
func (p *Plans) Peek(key string) (Result, error) {
	return p.serve(key, rule.Request{Want: rule.WantNothing, Now: present})
}

// serve answers q and counts the decision.
func (p *Plans) serve(key string, q rule.Request) (Result, error) {
	r, err := p.attempt(key, q)
	if p.decisions != nil && err == nil && q.Want != rule.WantNothing {
		p.decisions.count(p.hash.string(key), r.Allowed)
	}
	return r, err
}

// attempt is serve without counting a decision.
func (p *Plans) attempt(key string, q rule.Request) (Result, error) {
	var answer rule.Answer
	at := q.Now
	decide := func(a rule.Account, rules rule.Set, now int64) rule.Account {
		q.Now = now
		return a.Serve(rules, q, &answer)
	}
	err := p.update(key, at, decide)
	// The clock is read before the account is locked, because it may be the user's. If the refusal has
	// ended since, a later call may have overtaken this one.
	if at == present && err == nil && !answer.Allowed && int64(answer.RetryAfter) <= p.clock.now()-q.Now {
		err = p.update(key, at, decide)
	}
	return Result(answer.Result), err
}

// Refund gives back n events that Decide charged to key; see [Refunder]. Unlike a Keyed, it gives back
// all of them also while callers are in [Wait].
func (p *Plans) Refund(ctx context.Context, key string, n int64) error {
	return p.update(key, present, func(a rule.Account, _ rule.Set, now int64) rule.Account {
		return a.Refund(now, n)
	})
}

// update replaces the account of key, under the rules of its present plan, by the result of f. Other
// calls for that key wait meanwhile.
func (p *Plans) update(key string, at int64, f func(a rule.Account, rules rule.Set, now int64) rule.Account) error {
	plan, err := p.planOf(key)
	if err != nil {
		return err
	}
	h := p.hash.string(key)
	now := p.clock.resolve(at)
	if p.watermark.due(now) && p.watermark.observe(h, now, &p.clock) {
		p.accounts.CompactStep(p.watermark.horizon(now))
	}
	if plan.rules.Limiting() == 0 { // the debts stay with the last plan that limited anything
		f(nil, plan.rules, now)
		return nil
	}
	keytable.Update(p.accounts, h, p.watermark.horizon(now), func(a rule.Account) (rule.Account, int64) {
		if a == nil && at == present && now < p.accounts.Forgotten() {
			now = p.clock.now() // since the last reading, the debt of this key may have been dropped
		}
		a = f(a.Under(plan.rules, now), plan.rules, now)
		return a, a.End()
	})
	return nil
}

// Reset restores the whole limit of key.
func (p *Plans) Reset(key string) {
	if p.accounts != nil {
		keytable.Update(p.accounts, p.hash.string(key), 0, func(rule.Account) (rule.Account, int64) { return nil, 0 })
	}
}

// LimitsOf returns the limits of the plan of key; see [KeyPolicies]. A key without a plan has
// none.
func (p *Plans) LimitsOf(key string) []Limit {
	if p.of == nil {
		return nil
	}
	return p.of(key).Limits()
}
