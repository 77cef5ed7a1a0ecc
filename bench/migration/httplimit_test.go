package migration

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"
	"time"

	"github.com/didip/tollbooth/v7"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/httplimit"
	"github.com/go-chi/httprate"
	"github.com/stretchr/testify/assert"
	"github.com/ulule/limiter/v3"
	"github.com/ulule/limiter/v3/drivers/middleware/stdlib"
	"github.com/ulule/limiter/v3/drivers/store/memory"
)

var (
	emptyHandler = http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	// behindBalancer trusts the address that httptest requests come from as a proxy.
	behindBalancer = httplimit.WithKey(httplimit.KeyByIP(netip.MustParsePrefix("192.0.2.1/32")))
)

func limitedHandler(limit ratelimit.Limit, a ratelimit.Algorithm, opts ...httplimit.Option) http.Handler {
	keyed := must(ratelimit.NewKeyed(limit, ratelimit.WithAlgorithm(a)))
	opts = append([]httplimit.Option{httplimit.WithKey(httplimit.KeyByIP())}, opts...)
	return must(httplimit.New(keyed, opts...)).Handler(emptyHandler)
}

func request(h http.Handler, path, forwardedFor string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(http.MethodGet, path, nil)
	if forwardedFor != "" {
		r.Header.Set("X-Forwarded-For", forwardedFor)
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

// countServed sends 100 requests from one client and returns how many succeed.
func countServed(h http.Handler, path string) int {
	return countAllowed(func() bool { return request(h, path, "").Code == http.StatusOK })
}

// countServedClients sends 100 requests, each with a different X-Forwarded-For address, and returns
// how many succeed.
func countServedClients(h http.Handler) int {
	i := 0
	return countAllowed(func() bool {
		i++
		return request(h, "/", fmt.Sprint("198.51.100.", i)).Code == http.StatusOK
	})
}

// trustsAnyProxy returns a test that the other library trusts X-Forwarded-For from any sender,
// while httplimit trusts only configured proxies. The handler must have a limit of 10 requests.
func trustsAnyProxy(theirs func() http.Handler) func(*testing.T) {
	return inVirtualTime(func(t *testing.T) {
		ten := ratelimit.PerMinute(10)
		otherProxy := httplimit.WithKey(httplimit.KeyByIP(netip.MustParsePrefix("10.0.0.0/8")))
		assert.Equal(t, 100, countServedClients(theirs()))
		assert.Equal(t, 100, countServedClients(limitedHandler(ten, ratelimit.TokenBucket, behindBalancer)))
		assert.Equal(t, 10, countServedClients(limitedHandler(ten, ratelimit.TokenBucket)))
		assert.Equal(t, 10, countServedClients(limitedHandler(ten, ratelimit.TokenBucket, otherProxy)))
	})
}

// hasLegacyHeaders returns a test that WithUnixReset reproduces the other library's X-RateLimit
// headers at the start of a minute. The handler must allow 10 requests per minute.
func hasLegacyHeaders(theirs func() http.Handler) func(*testing.T) {
	return inVirtualTime(func(t *testing.T) {
		want := request(theirs(), "/", "").Header()
		with := request(limitedHandler(ratelimit.PerMinute(10), ratelimit.FixedWindow, httplimit.WithUnixReset()), "/", "").Header()
		without := request(limitedHandler(ratelimit.PerMinute(10), ratelimit.FixedWindow), "/", "").Header()
		for _, name := range []string{"X-RateLimit-Limit", "X-RateLimit-Remaining", "X-RateLimit-Reset"} {
			assert.NotEmpty(t, want.Get(name), name)
			assert.Equal(t, want.Get(name), with.Get(name), name)
			assert.Empty(t, without.Get(name), name)
		}
	})
}

func TestTollbooth(t *testing.T) {
	theirs := func() http.Handler { return tollbooth.LimitHandler(tollbooth.NewLimiter(10, nil), emptyHandler) }
	ours := func(opts ...httplimit.Option) http.Handler {
		return limitedHandler(ratelimit.PerSecond(10), ratelimit.TokenBucket, opts...)
	}
	rows{
		"LimitHandler(NewLimiter(10, nil), mux)": inVirtualTime(func(t *testing.T) {
			path := func(r *http.Request) (string, error) { return r.URL.Path, nil }
			twoPaths := func(h http.Handler) [2]int { return [2]int{countServed(h, "/a"), countServed(h, "/b")} }
			assert.Equal(t, [2]int{10, 10}, twoPaths(theirs()))
			assert.Equal(t, [2]int{10, 0}, twoPaths(ours()))
			assert.Equal(t, [2]int{10, 10}, twoPaths(ours(httplimit.WithKey(httplimit.Join(httplimit.KeyByIP(), path)))))
		}),
		"X-Forwarded-For is trusted by default": trustsAnyProxy(theirs),
		"RateLimit-Remaining, X-Rate-Limit-Limit": inVirtualTime(func(t *testing.T) {
			old := request(theirs(), "/", "").Header()
			legacy := request(ours(httplimit.WithLegacyHeaders()), "/", "").Header()
			assert.Equal(t, "9", old.Get("RateLimit-Remaining"))
			assert.Equal(t, "9", legacy.Get("X-RateLimit-Remaining"))
			for _, name := range []string{"RateLimit-Remaining", "X-Rate-Limit-Limit"} {
				assert.NotEmpty(t, old.Get(name), name)
				assert.Empty(t, legacy.Get(name), name)
			}
		}),
	}.run(t, "ratelimit/migration.md", "didip/tollbooth")
}

//lint:file-ignore SA1019 Applications still call the deprecated functions of httprate.

func TestHTTPRate(t *testing.T) {
	rows{
		"LimitByIP(100, time.Minute)": inVirtualTime(func(t *testing.T) {
			theirs := httprate.LimitByIP(100, time.Minute)(emptyHandler)
			ours := limitedHandler(ratelimit.PerMinute(100), ratelimit.SlidingWindow)
			for _, pause := range []time.Duration{0, 90 * time.Second, 15 * time.Second} {
				time.Sleep(pause)
				assert.Equal(t, countServed(theirs, "/"), countServed(ours, "/"), "after %v", pause)
			}
			assert.Equal(t, "60", request(theirs, "/", "").Header().Get("Retry-After"))
			assert.Contains(t, []string{"1", "2", "3", "4", "5"}, request(ours, "/", "").Header().Get("Retry-After"))
		}),
		"LimitByRealIP": trustsAnyProxy(func() http.Handler { return httprate.LimitByRealIP(10, time.Minute)(emptyHandler) }),
		"X-RateLimit-*": hasLegacyHeaders(func() http.Handler { return httprate.LimitByIP(10, time.Minute)(emptyHandler) }),
	}.run(t, "ratelimit/migration.md", "go-chi/httprate")
}

func TestUlule(t *testing.T) {
	theirs := func(rate string, opts ...limiter.Option) http.Handler {
		store := memory.NewStoreWithOptions(limiter.StoreOptions{}) // no cleanup goroutine
		return stdlib.NewMiddleware(limiter.New(store, must(limiter.NewRateFromFormatted(rate)), opts...)).Handler(emptyHandler)
	}
	rows{
		`NewRateFromFormatted("100-M")`: inVirtualTime(func(t *testing.T) {
			old, ours := theirs("100-M"), limitedHandler(must(ratelimit.ParseLimit("100/min")), ratelimit.FixedWindow)
			for _, want := range [][2]int{{100, 100}, {0, 100}, {100, 0}} { // at 0:31, 1:02 and 1:33
				time.Sleep(31 * time.Second)
				assert.Equal(t, want, [2]int{countServed(old, "/"), countServed(ours, "/")})
			}
		}),
		"WithTrustForwardHeader(true)": trustsAnyProxy(func() http.Handler { return theirs("10-M", limiter.WithTrustForwardHeader(true)) }),
		"X-RateLimit-*":                hasLegacyHeaders(func() http.Handler { return theirs("10-M") }),
	}.run(t, "ratelimit/migration.md", "ulule/limiter")
}
