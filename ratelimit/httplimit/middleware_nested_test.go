package httplimit_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/httplimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Behind nested middleware, FromContext returns the inner result if there is one, and otherwise the
// outer result. The exception is an OnDeny handler called for an outage or overload, which gets no
// result.
func TestNestedFromContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		down := &countedKeyed{Keyed: keyed(t, ratelimit.PerHour(9)), err: errors.New("down")}
		var seen int64 // the result's Limit, or 0 if there is no result
		inspect := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			result, decided := httplimit.FromContext(r.Context())
			assert.Equal(t, result.Limit != 0, decided)
			assert.NoError(t, httplimit.Refund(r.Context()))
			seen = result.Limit
		})
		onDeny := httplimit.WithOnDeny(inspect)
		onError := httplimit.WithErrorHandler(func(w http.ResponseWriter, r *http.Request, _ int, _ error) { inspect(w, r) })
		exhausted := keyed(t, ratelimit.PerHour(1))
		get(middleware(t, exhausted).Handler(&recordingHandler{}), "/")
		busy := middleware(t, keyed(t, ratelimit.Unlimited), onDeny, httplimit.WithConcurrency(1))

		for name, x := range map[string]struct {
			inner http.Handler
			want  int64
		}{
			"rate limiter is down": {middleware(t, down, onDeny).Handler(&recordingHandler{}), 0},
			"meter is down":        {middleware(t, keyed(t, ratelimit.Unlimited), onDeny, httplimit.WithMeter(nil, down)).Handler(&recordingHandler{}), 0},
			"busy":                 {busy.Handler(busy.Handler(&recordingHandler{})), 0},
			"over the limit":       {middleware(t, exhausted, onDeny).Handler(&recordingHandler{}), 1},
			"failed open":          {middleware(t, down, httplimit.WithFailOpen()).Handler(inspect), 5},
			"error handler":        {middleware(t, down, onError).Handler(&recordingHandler{}), 5},
		} {
			seen = -1
			outer := middleware(t, keyed(t, ratelimit.PerHour(5))).Handler(x.inner)
			get(outer, "/")
			assert.Equal(t, x.want, seen, name)
			assert.Contains(t, get(outer, "/").Header().Get("RateLimit"), ";r=4;", "%s: Refund should reach the outer limiter", name)
		}
	})
}

// The legacy headers can describe only one limit, so nested middleware must report the most
// restrictive one.
func TestNestedLegacyHeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limit := func(l ratelimit.Limit, opts ...httplimit.Option) func(http.Handler) http.Handler {
			return middleware(t, keyed(t, l), append(opts, httplimit.WithLegacyHeaders())...).Handler
		}
		meter := func(l ratelimit.Limit) httplimit.Option { return httplimit.WithMeter(nil, keyed(t, l)) }
		costs := func(n int64) httplimit.Option { return httplimit.WithCost(func(*http.Request) int64 { return n }) }
		small, large := ratelimit.PerMinute(3), ratelimit.PerMinute(60)

		for name, x := range map[string]struct {
			outer, inner func(http.Handler) http.Handler
			want         [3]string
		}{
			"the outer limit":     {limit(small), limit(large), [3]string{"3", "2", "20"}},
			"the inner limit":     {limit(large), limit(small), [3]string{"3", "2", "20"}},
			"no inner rate":       {limit(small), limit(ratelimit.Unlimited, meter(large)), [3]string{"3", "2", "20"}},
			"an outer meter":      {limit(ratelimit.Unlimited, meter(small)), limit(large), [3]string{"60", "59", "1"}},
			"an inner meter":      {limit(ratelimit.Unlimited), limit(large, meter(small)), [3]string{"60", "59", "1"}},
			"an outer shadow":     {limit(small, httplimit.WithShadow()), limit(large), [3]string{"60", "59", "1"}},
			"an inner shadow":     {limit(large), limit(small, httplimit.WithShadow(), costs(4)), [3]string{"60", "59", "1"}},
			"over a soft limit":   {limit(small, httplimit.WithSoft(large), costs(4)), limit(large), [3]string{"60", "59", "1"}},
			"an inner format":     {limit(small), limit(large, httplimit.WithUnixReset()), [3]string{"3", "2", "946684820"}},
			"a later reset":       {limit(ratelimit.PerHour(3)), limit(small), [3]string{"3", "2", "1200"}},
			"a later inner reset": {limit(small), limit(ratelimit.PerHour(3)), [3]string{"3", "2", "1200"}},
			"inner limit rejects": {limit(small), limit(large, costs(61)), [3]string{"60", "60", "0"}},
			"inner meter rejects": {limit(ratelimit.PerHour(1)), limit(large, meter(ratelimit.Paused)), [3]string{"0", "0", "0"}},
		} {
			h := get(x.outer(x.inner(&recordingHandler{})), "/").Header()
			got := [3]string{h.Get("X-RateLimit-Limit"), h.Get("X-RateLimit-Remaining"), h.Get("X-RateLimit-Reset")}
			assert.Equal(t, x.want, got, name)
			assert.GreaterOrEqual(t, len(h.Values("RateLimit")), 2, name)
		}

		down := &countedKeyed{Keyed: keyed(t, large), err: errors.New("down")}
		open := middleware(t, down, httplimit.WithLegacyHeaders(), httplimit.WithFailOpen(), meter(small))
		assert.Equal(t, "3", get(open.Handler(&recordingHandler{}), "/").Header().Get("X-RateLimit-Limit"), "want the meter's limit when the rate limiter fails open")
		assert.Equal(t, "60", get(limit(large)(open.Handler(&recordingHandler{})), "/").Header().Get("X-RateLimit-Limit"), "an outer rate limit takes precedence over the meter")

		inner := limit(large)(&recordingHandler{})
		get(limit(small)(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			own := httptest.NewRecorder()
			inner.ServeHTTP(own, r)
			assert.Equal(t, "59", own.Header().Get("X-RateLimit-Remaining"), "a subrequest should get its own headers")
		})), "/")
	})
}

// The manual's recipe nests a site-wide limit inside a per-client one. A client must not lose the
// requests that the site-wide limit rejects.
func TestSiteWideLimit(t *testing.T) {
	onDeny := httplimit.WithOnDeny(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		assert.NoError(t, httplimit.Refund(r.Context()))
		if _, decided := httplimit.FromContext(r.Context()); decided {
			w.WriteHeader(http.StatusTooManyRequests)
		} else {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	onError := httplimit.WithErrorHandler(func(w http.ResponseWriter, r *http.Request, status int, _ error) {
		assert.NoError(t, httplimit.Refund(r.Context()))
		w.WriteHeader(status)
	})
	onErrorWithoutRefund := httplimit.WithErrorHandler(func(w http.ResponseWriter, _ *http.Request, status int, _ error) {
		w.WriteHeader(status)
	})
	siteKey := httplimit.WithKey(func(*http.Request) (string, error) { return "site", nil })

	exhausted := keyed(t, ratelimit.PerDay(1))
	require.True(t, exhausted.AllowString("site"))
	down := failingDecider{err: errors.New("connection refused")}
	for name, test := range map[string]struct {
		site      ratelimit.Decider
		opts      []httplimit.Option
		status    int
		remaining int64 // of the client's five requests
	}{
		"no handler":                     {exhausted, nil, 429, 0},
		"rejected":                       {exhausted, []httplimit.Option{onDeny}, 429, 5},
		"down":                           {down, []httplimit.Option{onDeny}, 503, 5},
		"error handler":                  {down, []httplimit.Option{onDeny, onError}, 503, 5},
		"error handler without a refund": {down, []httplimit.Option{onDeny, onErrorWithoutRefund}, 503, 0},
	} {
		t.Run(name, func(t *testing.T) {
			clients := keyed(t, ratelimit.PerDay(5))
			site := middleware(t, test.site, append(test.opts, siteKey)...)
			h := middleware(t, clients).Handler(site.Handler(http.NotFoundHandler()))
			for range 5 {
				assert.Equal(t, test.status, get(h, "/").Code)
			}
			assert.Equal(t, test.remaining, clients.TakeString("192.0.2.1", 0).Remaining)
			assert.Zero(t, exhausted.TakeString("site", 0).Remaining, "a rejection should not refund the site-wide limit")
		})
	}
}

// The outer middleware limits by address and the inner one by account. RateLimit and
// RateLimit-Policy must each list both limits.
func TestNestedMiddleware(t *testing.T) {
	account := middleware(t, keyed(t, ratelimit.PerHour(2)), httplimit.WithPolicy("account"), httplimit.WithKey(httplimit.KeyByHeader("Account")))
	address := middleware(t, keyed(t, ratelimit.PerHour(10)), httplimit.WithPolicy("address"))
	s := &recordingHandler{}
	h := address.Handler(account.Handler(s))
	for i, want := range []int{200, 200, 429} {
		w := get(h, "/", "Account", "a")
		assert.Equal(t, want, w.Code)
		assert.Equal(t, []string{`"address";q=10;w=3600`, `"account";q=2;w=3600`}, w.Header().Values("RateLimit-Policy"))
		fields := w.Header().Values("RateLimit")
		require.Len(t, fields, 2)
		assert.Regexp(t, fmt.Sprintf(`^"address";r=%d;t=`, 9-i), fields[0])
		assert.Regexp(t, fmt.Sprintf(`^"account";r=%d;t=`, max(0, 1-i)), fields[1])
	}
	assert.Equal(t, 2, s.count)
	assert.Equal(t, int64(2), s.result.Limit, "FromContext should return the innermost result")
}
