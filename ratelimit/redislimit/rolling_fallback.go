package redislimit

import (
	"errors"
	"slices"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/internal/rolling"
)

// applyPolicy returns the failure policy's decision for n events, after Redis failed with err.
func (r *Rolling) applyPolicy(h uint64, n int64, peek bool, err error) (ratelimit.Result, error) {
	if !errors.Is(err, ErrUnavailable) {
		return ratelimit.Result{}, err
	}
	config := &r.store.config
	smallest := rolling.Decide(r.limits, make([]rolling.Usage, len(r.limits)), 0, true)
	result := config.outageResult(n, smallest.Limit)
	result.Index = smallest.Index
	if r.fallback != nil {
		// A cost above the share keeps outageResult's rejection, because Redis may allow it later.
		if local := r.fallback.Decide(h, r.shares(h), r.fallbackTime(), n, peek); local.RetryAfter != ratelimit.InfDuration {
			local.RetryAfter = min(local.RetryAfter, result.RetryAfter) // Redis may recover first
			result = ratelimit.Result(local)
		}
	}
	if peek {
		return result, config.markDegraded(err, false)
	}
	if result.Allowed {
		r.ledger.recordPolicy(h, n, r.store.clock.micros())
	}
	return result, config.report(err, result.Allowed)
}

// shares returns the fallback's limits for the key with hash h. Each is a share of what Redis last
// reported as remaining, until all the reported events have expired, and then of the whole limit.
func (r *Rolling) shares(h uint64) []rolling.Limit {
	config := &r.store.config
	shares := slices.Clone(r.limits)
	last, ok := r.reported.get(h)
	for i, l := range r.limits {
		shares[i].Events = config.shareOf(l.Events)
		if ok && r.store.clock.now()-last.receivedAt < last.usage[i].ResetAfter {
			remaining := config.shareRoundedUp(l.Events - last.usage[i].Events)
			shares[i].Events = max(0, min(shares[i].Events, remaining))
		}
	}
	return shares
}

// syncFallback remembers a key's usage in Redis, for shares, and drops the idle keys of past outages.
func (r *Rolling) syncFallback(h uint64, reply *rollingReply) {
	if r.fallback != nil {
		r.reported.put(h, reply, reply.receivedAt.Microseconds(), rolling.Longest(r.limits).Microseconds())
		r.fallback.Compact(r.fallbackTime())
	}
}

// refundInFallback is like refundInRedis for events that the fallback allowed.
func (r *Rolling) refundInFallback(h uint64, n int64, charged time.Time) {
	now := r.fallbackTime()
	since := int64(rolling.Newest)
	if !charged.IsZero() {
		since = now - int64(time.Since(charged))
	}
	r.fallback.Refund(h, r.limits, now, n, since)
}

// fallbackTime returns the local time, which a rolling.Store requires to be positive.
func (r *Rolling) fallbackTime() int64 { return int64(r.store.clock.now()) + 1 }
