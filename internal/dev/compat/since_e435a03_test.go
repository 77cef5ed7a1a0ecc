package compat

import (
	"bytes"
	"context"
	"testing"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/require"
)

// Release e435a03 added Quotas snapshots.
func init() {
	laterSubjects = append(laterSubjects, func() []subject {
		return []subject{quotasSnapshot("ratelimit/quotas-empty", 0), quotasSnapshot("ratelimit/quotas", quotaKeys)}
	})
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
