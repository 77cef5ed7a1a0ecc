package redislimit_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/httplimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// limiterTypes returns a limiter of each type, all of which allow n events during a test.
func limiterTypes(t *testing.T, c redis.Scripter, prefix string, n int64, opts ...redislimit.Option) map[string]ratelimit.Charger {
	with := func(name string) []redislimit.Option {
		return append([]redislimit.Option{longTimeout, redislimit.WithPrefix(prefix + name)}, opts...)
	}
	plan := must[*redislimit.Plan](t)(redislimit.NewPlan(ratelimit.Unlimited, ratelimit.PerDay(n)))
	plans := must[*redislimit.Plans](t)(redislimit.NewPlans(c, func(string) *redislimit.Plan { return plan }, with("plans:")...))
	t.Cleanup(func() { assert.NoError(t, plans.Close()) })
	return map[string]ratelimit.Charger{
		"Limiter": newLimiter(t, c, ratelimit.PerDay(n), with("limiter:")...),
		"Plans":   plans,
		"Quotas":  newQuotas(t, c, longQuota(n), with("quotas:")...),
		"Rolling": newRolling(t, c, []ratelimit.Limit{ratelimit.PerDay(n)}, with("rolling:")...),
	}
}

// A Redis that is out of memory still answers the calls that write nothing. They must not restore the
// share that the fallback has spent.
func TestFallbackWhileWritesFail(t *testing.T) {
	s := startServer(t)
	decide := func(n int64) func(ratelimit.Charger) {
		return func(d ratelimit.Charger) { d.Decide(ctx, "alice", n) }
	}
	for name, test := range map[string]struct {
		used int64 // of 20, before writes begin to fail
		read func(ratelimit.Charger)
		want int
	}{
		"zero cost":      {0, decide(0), 10},
		"negative cost":  {0, decide(-1), 10},
		"excessive cost": {0, decide(21), 10},
		"rejection":      {8, decide(13), 6},
	} {
		s.do(t, "CONFIG SET maxmemory 0")
		limiters := limiterTypes(t, s.client, name, 20, redislimit.WithFallback(0.5), redislimit.WithoutDenyCache())
		for _, d := range limiters {
			require.NoError(t, d.Charge(ctx, "alice", test.used))
		}
		s.do(t, "CONFIG SET maxmemory 1")
		for kind, d := range limiters {
			allowed := 0
			for range 200 {
				test.read(d)
				r, err := d.Decide(ctx, "alice", 1)
				require.ErrorIs(t, err, ratelimit.ErrDegraded)
				if r.Allowed {
					allowed++
				}
			}
			assert.Equal(t, test.want, allowed, "%s, %s", kind, name)
		}
	}
}

// Redis can delete a key while it is out of memory, so it accepts the refund of a quota's only charge.
// The fallback must regain only that event.
func TestQuotaRefundWhileWritesFail(t *testing.T) {
	s := startServer(t)
	q := newQuotas(t, s.client, longQuota(20), redislimit.WithFallback(0.5))
	limit := must[*httplimit.Middleware](t)(httplimit.New(q, httplimit.WithKey(httplimit.KeyByHeader("Account"))))
	handler := limit.Handler(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		s.do(t, "CONFIG SET maxmemory 1")
		spent, _ := q.Decide(ctx, "alice", 10)
		require.True(t, spent.Allowed)
		require.NoError(t, httplimit.Refund(r.Context()))
	}))
	request := httptest.NewRequest(http.MethodGet, "/", nil)
	request.Header.Set("Account", "alice")
	handler.ServeHTTP(httptest.NewRecorder(), request)
	require.EqualValues(t, 0, s.do(t, "DBSIZE"))

	r, err := q.Decide(ctx, "alice", 1)
	assert.ErrorIs(t, err, ratelimit.ErrDegraded)
	assert.True(t, r.Allowed)
	assert.Zero(t, r.Remaining)
}
