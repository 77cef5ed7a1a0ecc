package httplimit_test

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/httplimit"
	"github.com/stretchr/testify/require"
)

// BenchmarkPerKeyLimits measures the middleware's overhead when limits vary by key, so that
// RateLimit-Policy is formatted for every request.
func BenchmarkPerKeyLimits(b *testing.B) {
	const events = 1_000_000_000 // enough to allow every request
	plan, err := ratelimit.NewPlan(ratelimit.PerMinute(events/10).WithBurst(events), ratelimit.PerDay(events))
	require.NoError(b, err)
	plans, err := ratelimit.NewPlans(func(string) *ratelimit.Plan { return plan })
	require.NoError(b, err)
	quotas, err := ratelimit.NewQuotas(func(string) ratelimit.Quota { return ratelimit.Monthly(events, 1, time.UTC) })
	require.NoError(b, err)

	for _, c := range []struct {
		name    string
		decider ratelimit.Decider
	}{{"plan", plans}, {"quota", quotas}} {
		b.Run("limits="+c.name, func(b *testing.B) {
			m, err := httplimit.New(c.decider, httplimit.WithKey(httplimit.KeyByHeader("Api-Key")))
			require.NoError(b, err)
			h := m.Handler(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
			r := httptest.NewRequest(http.MethodGet, "/", nil)
			r.Header.Set("Api-Key", "alice")
			w := httptest.NewRecorder()
			b.ReportAllocs()
			for b.Loop() {
				clear(w.Header())
				h.ServeHTTP(w, r)
			}
			require.Equal(b, http.StatusOK, w.Code)
			require.NotEmpty(b, w.Header().Get("RateLimit-Policy"))
		})
	}
}
