package redislimit

import (
	"time"

	"github.com/distkit/distkit/ratelimit"
)

// lease holds the events of a key that this server has taken in advance, and counts how busy the
// key is here.
type lease struct {
	tokens int64            // leased events that are left to spend
	ends   int64            // time at which they expire, in microseconds
	asking bool             // set by ask and cleared by settle: a call is taking more events
	taken  int64            // time at which the trip for the lease began
	result ratelimit.Result // the store's answer on that trip

	since         int64 // beginning of the current counting period
	asked, before int64 // events requested in the current period and in the previous one
}

// leases holds the leases of one server. Each key has at most size leased events, for at most
// ttl. The store charges them at once, so leases add at most the events that were held at the
// beginning of any span of time.
type leases struct {
	size int64
	ttl  int64 // microseconds
	keys twoGenCache[*lease]
}

func newLeases(size int64, ttl time.Duration) *leases {
	return &leases{size: size, ttl: ttl.Microseconds(), keys: twoGenCache[*lease]{}}
}

// spend answers a request for n events of the key of h if enough of them are leased.
func (l *leases) spend(h uint64, n, now int64) (r ratelimit.Result, ok bool) {
	g := l.keys.shard(h)
	g.Lock()
	defer g.Unlock()
	v, _ := g.get(h)
	if v == nil {
		v = &lease{since: now}
	}
	g.put(h, v, now, l.ttl)
	v.count(n, now, l.ttl)
	if now >= v.ends {
		v.tokens = 0
	}
	if v.tokens < n {
		return ratelimit.Result{}, false
	}
	v.tokens -= n
	g.hits++
	return v.answer(now), true
}

// ask returns how many events of the key of h to lease in addition to n. It is the number of
// events requested in this period of ttl or in the previous one, but at most size and maxBurst. It
// is 0 if another call is taking a lease. If it is positive, settle must follow.
func (l *leases) ask(h uint64, n, maxBurst int64) int64 {
	g := l.keys.shard(h)
	g.Lock()
	defer g.Unlock()
	v, _ := g.get(h)
	if v == nil || v.asking {
		return 0
	}
	more := max(0, min(l.size, maxBurst, max(v.asked, v.before)-n))
	v.asking = more > 0
	return more
}

// count adds n to the requested events.
func (v *lease) count(n, now, span int64) {
	if age := now - v.since; age >= span {
		v.before = v.asked
		if age >= 2*span {
			v.before = 0
		}
		v.asked = 0
		v.since = now
	}
	v.asked += n
}

// answer returns the last result of the store plus the events that are leased.
func (v *lease) answer(now int64) ratelimit.Result {
	r := v.result
	r.Remaining += v.tokens
	r.ResetAfter = max(0, r.ResetAfter-time.Duration(now-v.taken)*time.Microsecond)
	return r
}

// settle stores n leased events, which the store charged at start or later. n may be 0. They
// replace older leased events, which were too few for a request.
func (l *leases) settle(h uint64, n int64, r ratelimit.Result, start int64) {
	g := l.keys.shard(h)
	g.Lock()
	defer g.Unlock()
	v, _ := g.get(h)
	if v == nil {
		return // the key was forgotten, so its lease is lost
	}
	v.asking = false
	if n > 0 {
		v.tokens = n
		v.ends = start + l.ttl
		v.taken = start
		v.result = r
	}
}

// forget drops the lease of the key of h.
func (l *leases) forget(h uint64) {
	g := l.keys.shard(h)
	g.Lock()
	defer g.Unlock()
	g.drop(h)
}
