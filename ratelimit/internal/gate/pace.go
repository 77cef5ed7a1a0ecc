package gate

import (
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/internal/waitline"
)

// paceOf returns the pace of the limit that has refused n events of key with the result r.
func (g *Gate) paceOf(key string, n int64, r ratelimit.Result) waitline.Pace {
	p := waitline.Pace{Batch: 1}
	algorithm, _ := algorithmOf(g.decider)
	if algorithm == ratelimit.TokenBucket {
		// The figures show the pace of a Decider that names no limits, and of a fallback with a share.
		if r.Limit > n {
			p.Interval = max(0, float64(r.ResetAfter-r.RetryAfter)/float64(r.Limit-n))
		} else {
			p.Interval = max(0, float64(r.RetryAfter)/float64(n))
		}
	}

	var limits []ratelimit.Limit
	switch d := g.decider.(type) {
	case ratelimit.Policies:
		limits = d.Limits()
	case ratelimit.KeyPolicies:
		limits = d.LimitsOf(key)
	}
	if r.Index < 0 || r.Index >= len(limits) || limits[r.Index].Events < 1 {
		return p
	}
	limit := limits[r.Index]
	p.Interval = max(p.Interval, float64(limit.Period)/float64(limit.Events))
	if algorithm == ratelimit.FixedWindow {
		p.Batch = limit.Events
	}
	return p
}
