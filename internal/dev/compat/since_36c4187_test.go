package compat

import (
	"math"
	"slices"
	"time"
	_ "time/tzdata" // for systems without a time zone database

	"github.com/distkit/distkit/ratelimit"
)

// Release 36c4187 added the Quota text format. Package upgrade tests that release's handling of
// plan switches in Redis.
func init() {
	laterSubjects = append(laterSubjects, func() []subject {
		berlin := must(time.LoadLocation("Europe/Berlin"))
		return slices.Concat(
			marshalSubjects("ratelimit/quota-daily", ratelimit.Daily(1000, time.UTC), queryQuota),
			marshalSubjects("ratelimit/quota-monthly", ratelimit.Monthly(5_000_000, 31, berlin), queryQuota),
			marshalSubjects("ratelimit/quota-offset", ratelimit.Daily(9, time.FixedZone("Pacific", -8*3600)), queryQuota),
			marshalSubjects("ratelimit/quota-largest", ratelimit.Monthly(math.MaxInt64, 1, time.UTC), queryQuota),
			marshalSubjects("ratelimit/quota-zero", ratelimit.Quota{}, queryQuota),
		)
	})
}

// queryQuota records the quota periods that contain two edge cases: the last day of February, and
// the day daylight saving time starts.
func queryQuota(out *queryResults, q ratelimit.Quota) {
	out.add("quota", q)
	for _, now := range []time.Time{time.Date(2026, 2, 28, 5, 0, 0, 0, time.UTC), time.Date(2026, 3, 29, 12, 0, 0, 0, time.UTC)} {
		from, until := q.Period(now)
		out.add("period", from.UTC().Format(time.RFC3339), until.UTC().Format(time.RFC3339))
	}
}
