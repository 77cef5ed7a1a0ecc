package httplimit_test

import (
	"errors"
	"fmt"
	"net/http"
	"testing"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/httplimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Each customer's headers show the limits of their own plan. A customer without a plan gets the
// status set by WithKeyStatus.
func TestPerCustomerPlans(t *testing.T) {
	free, err := ratelimit.NewPlan(ratelimit.PerMinute(1))
	require.NoError(t, err)
	pro, err := ratelimit.NewPlan(ratelimit.PerMinute(100), ratelimit.PerDay(1000))
	require.NoError(t, err)
	plans := map[string]*ratelimit.Plan{"alice": free, "bob": pro}
	customers, err := ratelimit.NewPlans(func(key string) *ratelimit.Plan { return plans[key] })
	require.NoError(t, err)
	h := middleware(t, customers, httplimit.WithKey(httplimit.KeyByHeader("API-Key")), httplimit.WithKeyStatus(http.StatusUnauthorized),
		httplimit.WithPolicy("plan"), httplimit.WithFailOpen()).Handler(&recordingHandler{})
	w := get(h, "/", "API-Key", "alice")
	assert.Equal(t, 200, w.Code)
	assert.Equal(t, `"plan";q=1;w=60`, w.Header().Get("RateLimit-Policy"))
	assert.Equal(t, 429, get(h, "/", "API-Key", "alice").Code)
	w = get(h, "/", "API-Key", "bob")
	assert.Equal(t, `"plan";q=100;w=60,"plan-2";q=1000;w=86400`, w.Header().Get("RateLimit-Policy"))
	assert.Equal(t, `"plan";r=99;t=1`, w.Header().Get("RateLimit"))
	w = get(h, "/", "API-Key", "carol")
	assert.Equal(t, 401, w.Code, "a customer without a plan must be rejected, even with WithFailOpen")
	assert.Contains(t, w.Body.String(), "ratelimit: key has no plan")
	assert.Equal(t, 401, get(h, "/").Code)
	_, err = httplimit.New(customers, httplimit.WithKeyStatus(200))
	assert.EqualError(t, err, "httplimit: WithKeyStatus is 200, want 400 to 499")
}

func TestErrorHandler(t *testing.T) {
	opt := httplimit.WithErrorHandler(func(w http.ResponseWriter, _ *http.Request, status int, err error) {
		w.WriteHeader(status)
		fmt.Fprint(w, "own page: ", err)
	})
	w := get(middleware(t, keyed(t, ratelimit.PerHour(1)), opt, httplimit.WithKey(httplimit.KeyByHeader("K"))).Handler(&recordingHandler{}), "/")
	assert.Equal(t, 400, w.Code)
	assert.Equal(t, "own page: httplimit: header K is missing", w.Body.String())
	w = get(middleware(t, failingDecider{err: errors.New("down")}, opt).Handler(&recordingHandler{}), "/")
	assert.Equal(t, 503, w.Code)
	assertShortRetryAfter(t, w.Header())
	assert.Equal(t, "own page: down", w.Body.String())
	w = get(middleware(t, keyed(t, ratelimit.PerHour(1)), opt, httplimit.WithCost(func(*http.Request) int64 { return -1 })).Handler(&recordingHandler{}), "/")
	assert.Equal(t, 400, w.Code)
}
