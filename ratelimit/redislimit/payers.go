package redislimit

import (
	"math"
	"time"
)

// payer tells who has charged the events of a refund.
type payer uint8

const (
	unknownPayer payer = iota
	storePaid
	policyPaid // WithFallback or WithFailOpen
)

// payers remembers which events the failure policy has let pass, so that their refunds do not go to the
// store. The store never charged them, and would give back events of other requests. A nil *payers is
// for a limiter that fails closed, whose events the store has always charged.
type payers struct {
	keys twoGenCache[*payments]
}

// payments are the events of a key that are not refunded.
type payments struct {
	policy int64 // events that the failure policy has let pass
	store  int64 // events that the store has charged since the last of those
}

// paymentSpan is how long payments are remembered at least, in microseconds, unless there is a flood of
// keys.
const paymentSpan = int64(10 * time.Minute / time.Microsecond)

// notePolicy records that the failure policy has let n events of the key of h pass.
func (p *payers) notePolicy(h uint64, n, now int64) {
	if p == nil || n == 0 {
		return
	}
	g := p.keys.shard(h)
	g.Lock()
	defer g.Unlock()
	v, _ := g.get(h)
	if v == nil {
		v = new(payments)
	}
	v.policy += min(n, math.MaxInt64-v.policy)
	v.store = 0
	g.put(h, v, now, paymentSpan)
}

// noteStore records that the store has charged n events of the key of h.
func (p *payers) noteStore(h uint64, n int64) {
	if p == nil {
		return
	}
	g := p.keys.shard(h)
	g.Lock()
	defer g.Unlock()
	if v, _ := g.get(h); v != nil {
		v.store += min(n, math.MaxInt64-v.store)
	}
}

// refund records a refund of n events of the key of h, and returns how many of them go back to the
// failure policy. If the payer is unknown, the latest events go back first.
func (p *payers) refund(h uint64, n int64, by payer) (toPolicy int64) {
	if p == nil {
		return 0
	}
	g := p.keys.shard(h)
	g.Lock()
	defer g.Unlock()
	v, _ := g.get(h)
	if v == nil {
		v = new(payments)
	}
	switch by {
	case policyPaid:
		toPolicy = n
	case unknownPayer:
		toPolicy = min(v.policy, max(0, n-v.store))
	}
	v.policy = max(0, v.policy-toPolicy)
	v.store = max(0, v.store-(n-toPolicy))
	return toPolicy
}

// forget drops the payments of the key of h.
func (p *payers) forget(h uint64) {
	if p == nil {
		return
	}
	g := p.keys.shard(h)
	g.Lock()
	defer g.Unlock()
	g.drop(h)
}
