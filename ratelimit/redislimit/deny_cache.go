package redislimit

import (
	"slices"

	"github.com/distkit/distkit/ratelimit"
)

// denial records that a key was refused. It had these debts at some time between the start and
// the end of a trip, in microseconds of the local clock.
//
// Debts shrink only with time. Until they are small enough, the events are refused and Redis need
// not be asked. It is asked once a second nevertheless, in case somebody has reset the key.
type denial struct {
	start, end int64
	debts      []span
	rules      *rules
}

// denialSpan is the longest time for which a denial holds, in microseconds.
const denialSpan = 1_000_000

// denyCache remembers recent refusals.
type denyCache struct {
	keys twoGenCache[denial]
}

// note records that n events of the key of h were refused on a trip.
func (d *denyCache) note(h uint64, r *rules, debts []span, n, start, end int64) {
	if !r.charges(n) {
		return
	}
	g := d.keys.shard(h)
	g.Lock()
	defer g.Unlock()
	g.put(h, denial{start: start, end: end, debts: slices.Clone(debts), rules: r}, end, denialSpan)
}

// refuse refuses n events of the key of h if they certainly cannot pass.
func (d *denyCache) refuse(h uint64, r *rules, n, now int64) (ratelimit.Result, bool) {
	if !r.charges(n) {
		return ratelimit.Result{}, false
	}
	g := d.keys.shard(h)
	g.Lock()
	defer g.Unlock()
	v, ok := g.get(h)
	if !ok || v.rules != r || now-v.start >= denialSpan {
		return ratelimit.Result{}, false
	}

	// Compute the smallest possible debts. The two clocks run at the same speed, to a thousandth.
	passed := now - v.start + (now-v.start)>>10
	certain := false
	var late [maxLimits]span // the largest possible debts, for the figures
	for i := range v.debts {
		q := &r.rates[i]
		certain = certain || q.retry(q.minLater(v.debts[i], passed), n) > 0
		late[i] = q.maxLater(v.debts[i], now-v.end)
	}
	if !certain {
		return ratelimit.Result{}, false
	}
	g.hits++
	return r.decide(late[:len(v.debts)], n), true
}

// forget drops the denial of the key of h.
func (d *denyCache) forget(h uint64) {
	g := d.keys.shard(h)
	g.Lock()
	defer g.Unlock()
	g.drop(h)
}
