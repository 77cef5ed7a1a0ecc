package compat

import (
	"bytes"
	"context"
	"math"
	"slices"
	"testing"
	"time"
	_ "time/tzdata" // for systems without a time zone database

	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/require"
)

func quotaSubjects() []subject {
	berlin := must(time.LoadLocation("Europe/Berlin"))
	return slices.Concat(
		marshalSubjects("ratelimit/quota-daily", ratelimit.Daily(1000, time.UTC), queryQuota),
		marshalSubjects("ratelimit/quota-weekly", ratelimit.Weekly(20_000, time.Monday, time.UTC), queryQuota),
		marshalSubjects("ratelimit/quota-weekly-sunday", ratelimit.Weekly(500, time.Sunday, berlin), queryQuota),
		marshalSubjects("ratelimit/quota-monthly", ratelimit.Monthly(5_000_000, 31, berlin), queryQuota),
		marshalSubjects("ratelimit/quota-offset", ratelimit.Daily(9, time.FixedZone("Pacific", -8*3600)), queryQuota),
		marshalSubjects("ratelimit/quota-largest", ratelimit.Monthly(math.MaxInt64, 1, time.UTC), queryQuota),
		marshalSubjects("ratelimit/quota-zero", ratelimit.Quota{}, queryQuota),
		[]subject{
			quotaText("ratelimit/quota-unlimited-text", "unlimited"),
			quotaText("ratelimit/quota-unlimited-monthly-text", "unlimited a month from day 15 in Europe/Berlin"),
			quotasSnapshot("ratelimit/quotas-empty", 0),
			quotasSnapshot("ratelimit/quotas", quotaKeys),
		},
	)
}

// quotaText returns the subject for text that the library never writes, but that users store in their
// configuration.
func quotaText(name, text string) subject {
	return subject{
		name:  name,
		write: func(*testing.T) []byte { return []byte(text) },
		query: func(t *testing.T, encoded []byte, out *queryResults) {
			var q ratelimit.Quota
			require.NoError(t, q.UnmarshalText(encoded))
			queryQuota(out, q)
		},
	}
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

const quotaKeys = 9

// newQuotas returns a limiter whose keys cycle through a daily, a weekly and a monthly quota.
func newQuotas() *ratelimit.Quotas {
	berlin := must(time.LoadLocation("Europe/Berlin"))
	plans := []ratelimit.Quota{
		ratelimit.Daily(50, time.UTC),
		ratelimit.Weekly(50, time.Monday, berlin),
		ratelimit.Monthly(50, 15, berlin),
	}
	quotas := map[string]ratelimit.Quota{}
	for i := range quotaKeys {
		quotas[key(i)] = plans[i%len(plans)]
	}
	return must(ratelimit.NewQuotas(func(_ context.Context, key string) (ratelimit.Quota, error) { return quotas[key], nil }, ratelimit.WithSecret(secret)))
}

// quotasSnapshot returns a snapshot with usage for the first n keys. Those after the fifth have an overage.
func quotasSnapshot(name string, n int) subject {
	write := func(t *testing.T) []byte {
		q := newQuotas()
		for i := range n {
			require.NoError(t, q.Charge(t.Context(), key(i), int64(10*(i+1))))
		}
		var b bytes.Buffer
		must(q.WriteTo(&b))
		return b.Bytes()
	}
	query := func(t *testing.T, encoded []byte, out *queryResults) {
		q := newQuotas()
		must(q.ReadFrom(bytes.NewReader(encoded)))
		const day = 24 * time.Hour
		for _, wait := range []time.Duration{0, day, 2 * day, 14 * day} { // one more period ends each time
			time.Sleep(wait)
			for i := range quotaKeys {
				r := must(q.Decide(t.Context(), key(i), 1))
				out.add(time.Since(start).String()+" later, "+key(i), r.Allowed, r.Remaining, r.RetryAfter, r.ResetAfter)
			}
		}
	}
	return subject{name: name, write: write, query: query}
}
