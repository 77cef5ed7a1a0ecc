package gate

import (
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/internal/calendar"
)

// quotas is the optional method of a Decider that counts by the calendar.
type quotas interface {
	QuotaOf(key string) ratelimit.Quota
}

// IsQuota reports whether the Decider counts by the calendar.
func (g *Gate) IsQuota() bool { return g.quotas != nil }

// QuotaLimits returns the quota of key in its present period as a limit, or nothing if it has none.
// IsQuota must be true.
func (g *Gate) QuotaLimits(key string) []ratelimit.Limit {
	q := calendar.Quota(g.quotas.QuotaOf(key))
	if q.Check() != nil {
		return nil
	}
	start, end := q.Period(time.Now())
	return []ratelimit.Limit{{Events: q.Amount(), Period: end.Sub(start)}}
}

// UsedUp reports whether the refusal r is that of a calendar quota, and lasts until its period ends. The
// refusal of a fallback is shorter.
func (g *Gate) UsedUp(r ratelimit.Result) bool {
	return g.quotas != nil && r.RetryAfter == r.ResetAfter
}
