package reconfigure

import (
	"math"
	"slices"
	"time"

	"github.com/distkit/distkit/ratelimit"
)

type algorithm int

const (
	tokenBucket   algorithm = iota
	alignedWindow           // a fixed or sliding window, or a calendar quota
	rollingWindow
)

// A policy is what one deploy's limiter must enforce.
type policy struct {
	limits    []ratelimit.Limit
	algorithm algorithm
	lease     int64  // the most events that the process can hold in advance; see redislimit.WithLease
	counter   string // policies share a key's usage only if they have the same counter
}

// A ledger records the events that one key gets, and asserts that the deploys never allow too many.
type ledger struct {
	rollout  *rollout
	unit     string    // what the events are, for failure messages
	policies []*policy // one per deploy
	grants   []grant
}

type grant struct {
	at     time.Time
	n      int64
	oldest int // the oldest deploy that was running
}

// record adds a grant of n events, and checks each interval from an earlier grant until now.
func (l *ledger) record(n int64) {
	l.grants = append(l.grants, grant{time.Now(), n, l.rollout.oldest})
	var total int64
	for _, g := range slices.Backward(l.grants) {
		total += g.n
		interval := time.Since(g.at)
		if most := allowance(l.policies[g.oldest:], interval); float64(total) > most {
			l.rollout.failf("a key got %d %s in %v, want at most %v", total, l.unit, interval, most)
		}
	}
}

// allowance returns the most events that the policies may allow together within d.
func allowance(policies []*policy, d time.Duration) (total float64) {
	byCounter := map[string][]*policy{}
	for _, p := range policies {
		byCounter[p.counter] = append(byCounter[p.counter], p)
		total += float64(p.lease)
	}
	for _, group := range byCounter {
		total += sharedAllowance(group, d)
	}
	return total
}

// sharedAllowance is like allowance, for policies with the same counter. Each process must obey its own
// limits. In addition, if they all have a limit with some period, the most generous of those bounds their total.
func sharedAllowance(group []*policy, d time.Duration) float64 {
	sum := 0.0
	shared := math.Inf(1)
	for _, p := range group {
		own := math.Inf(1)
		for _, limit := range p.limits {
			own = min(own, p.algorithm.maxEvents(limit, d))
			shared = min(shared, p.algorithm.maxEvents(mostGenerous(group, limit), d))
		}
		sum += own
	}
	return min(sum, shared)
}

// mostGenerous raises limit to match each policy's limit with the same period. It returns Unlimited if
// a policy has no such limit, or several.
func mostGenerous(group []*policy, limit ratelimit.Limit) ratelimit.Limit {
	for _, p := range group {
		same := p.withPeriod(limit.Period)
		if len(same) != 1 {
			return ratelimit.Unlimited
		}
		limit.Events = max(limit.Events, same[0].Events)
		limit.Burst = max(limit.Burst, same[0].Burst)
	}
	return limit
}

func (p *policy) withPeriod(period time.Duration) []ratelimit.Limit {
	return slices.DeleteFunc(slices.Clone(p.limits), func(l ratelimit.Limit) bool { return l.Period != period })
}

// maxEvents returns the most events that a single limit allows within d.
func (a algorithm) maxEvents(limit ratelimit.Limit, d time.Duration) float64 {
	periods := float64(d) / float64(limit.Period)
	events := float64(limit.Events)
	switch a {
	case tokenBucket:
		return float64(limit.Burst) + math.Ceil(periods*events)
	case alignedWindow: // even a short interval can span two windows
		return events * (math.Ceil(periods) + 1)
	default:
		return events * (math.Floor(periods) + 1)
	}
}
