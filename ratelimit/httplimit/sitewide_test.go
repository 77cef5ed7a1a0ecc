package httplimit_test

import (
	"errors"
	"net/http"
	"testing"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/httplimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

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
