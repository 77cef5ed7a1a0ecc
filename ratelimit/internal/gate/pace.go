package gate

import (
	"math"
	"time"

	"github.com/distkit/distkit/ratelimit"
)

// pace is the speed at which a limit that is used up lets further events pass. It errs on the fast
// side, so that no request is refused or held back for a wait that it would not have.
type pace struct {
	interval float64 // nanoseconds for one event
	batch    int64   // events that become available at once: those of a fixed window, or else 1
}

// paceOf returns the pace of the limit that has refused n events of key with the result r.
func (g *Gate) paceOf(key string, n int64, r ratelimit.Result) pace {
	p := pace{batch: 1}
	algorithm, _ := algorithmOf(g.decider)
	if algorithm == ratelimit.TokenBucket {
		// The figures show the pace of a Decider that names no limits, and of a fallback with a share.
		if r.Limit > n {
			p.interval = max(0, float64(r.ResetAfter-r.RetryAfter)/float64(r.Limit-n))
		} else {
			p.interval = max(0, float64(r.RetryAfter)/float64(n))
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
	p.interval = max(p.interval, float64(limit.Period)/float64(limit.Events))
	if algorithm == ratelimit.FixedWindow {
		p.batch = limit.Events
	}
	return p
}

// longestWait is longer than anybody waits, and short enough for sums.
const longestWait = time.Duration(math.MaxInt64 / 4)

// timeFor returns the time in which that many events become available.
func (p pace) timeFor(events float64) time.Duration {
	batches := math.Ceil(max(0, events) / float64(p.batch))
	return time.Duration(min(batches*float64(p.batch)*p.interval, float64(longestWait)))
}
