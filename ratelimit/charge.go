package ratelimit

import (
	"context"
	"errors"
	"fmt"

	"github.com/distkit/distkit/ratelimit/internal/rule"
)

// A Charger is a [Decider] for work whose cost is known only afterwards, such as the tokens of a
// language model. Call Decide with an estimate before the work. Afterwards Charge what the work cost
// more, or Refund what it cost less. WithMeter of httplimit and grpclimit does that for requests.
//
// [Keyed], [Plans] and [Quotas] are Chargers, and so are their counterparts in package redislimit.
type Charger interface {
	Decider
	Refunder
	// Charge charges n events that have already happened, even if fewer are left or n is above the
	// burst. n must not be negative. Charge does its work also if ctx is done.
	//
	// A token bucket is then overdrawn. It refuses until it has repaid the overdraft, and RetryAfter
	// includes that time. The overdraft is at most what the bucket refills in 24 hours, or one burst if
	// that is more. A window or a quota has nothing left until it ends, and carries nothing over.
	Charge(ctx context.Context, key string, n int64) error
}

// ErrUnsettled is wrapped by the error that the observer of a middleware gets after the handler has
// returned, if a [Charger] failed to charge or refund the difference between estimate and cost.
var ErrUnsettled = errors.New("ratelimit: cost was not settled")

// checkCharge returns an error if n is no number of events.
func checkCharge(n int64) error {
	if n < 0 {
		return fmt.Errorf("ratelimit: number of events is %d, want at least 0", n)
	}
	return nil
}

// Charge charges n events of key that have already happened; see [Charger]. It returns an error if n
// is negative, or if the key is new and WithMaxKeys leaves no room for it. ctx is ignored.
//
// A refund reduces the overdraft, and SetLimit keeps its events. A snapshot holds an overdrawn bucket
// as an empty one.
func (k *Keyed) Charge(ctx context.Context, key string, n int64) error {
	k.load()
	if err := checkCharge(n); err != nil {
		return err
	}
	q := rule.Request{Want: rule.WantCharge, Now: present, N: n}
	if _, full := k.serveAny(k.hash.string(key), q, new(rule.Answer)); full {
		return fmt.Errorf("ratelimit: %d events were not charged, because all %d keys of WithMaxKeys are active", n, k.load().MaxKeys)
	}
	return nil
}

// noteOverdraft records that the key of h is overdrawn, and in debt until the instant end. Its state
// alone does not show that, because reservations take a bucket below zero too.
func (k *Keyed) noteOverdraft(h uint64, now, end int64) {
	for last := k.overdrawn.Load(); last < end && !k.overdrawn.CompareAndSwap(last, end); {
		last = k.overdrawn.Load()
	}
	k.updatePending(h, now, func(p pending) pending {
		p.overdrawn = max(p.overdrawn, end)
		return p
	})
}

// refund gives back n events that the key of h was charged at the instant act.
func (k *Keyed) refund(h uint64, act, n int64) {
	overdrafts := false // some key is overdrawn
	k.load().Lower(h, func(rules *rule.Set, i int, state int64) int64 {
		if i == 0 { // the slot is claimed, so no overdraft can arrive after this look
			overdrafts = k.overdrawn.Load() > act
		}
		if overdrafts {
			return state
		}
		return (*rules)[i].Refund(state, act, n)
	})
	if !overdrafts {
		return
	}

	k.updatePending(h, k.clock.now(), func(p pending) pending {
		k.load().Lower(h, func(rules *rule.Set, i int, state int64) int64 {
			if p.overdrawn > act {
				return (*rules)[i].Repay(state, act, n)
			}
			return (*rules)[i].Refund(state, act, n)
		})
		return p
	})
}

// Charge charges n events of key that have already happened; see [Charger]. It returns an error if n
// is negative, or [ErrNoPlan]. ctx is ignored.
//
// After a change of plan, a limit that continues an overdrawn one keeps the events of the overdraft.
func (p *Plans) Charge(ctx context.Context, key string, n int64) error {
	if err := checkCharge(n); err != nil {
		return err
	}
	return p.update(key, present, func(a rule.Account, rules rule.Set, now int64) rule.Account {
		return a.Charge(rules, now, n)
	})
}
