package httplimit_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/httplimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func newRules(t *testing.T, rules ...httplimit.Rule) *httplimit.Middleware {
	t.Helper()
	m, err := rulesByIP(rules...)
	require.NoError(t, err)
	return m
}

func fixedCost(n int64) func(*http.Request) int64 { return func(*http.Request) int64 { return n } }

// The last rule for each path is the one that a ServeMux matches.
func TestRulesForAmbiguousPaths(t *testing.T) {
	var rules []httplimit.Rule
	for name, pattern := range map[string]string{
		"site":    "/",
		"login":   "/api/login",
		"files":   "/files/",
		"icon":    "/files/icons/{name}",
		"project": "/projects/{id}",
		"tab":     "/projects/{id}/{tab}",
		"export":  "/projects/{id}/export",
		"queue":   "/queues/{name}",
		"jobs":    "/queues/{name}/jobs",
	} {
		rules = append(rules, httplimit.Rule{Pattern: pattern, Name: name, Limiter: keyed(t, ratelimit.PerHour(100))})
	}
	h := newRules(t, rules...).Handler(&recordingHandler{})
	for path, want := range map[string]string{
		"/api/login":                   "login",
		"/api%2Flogin":                 "login site",
		"/api%2flogin":                 "login site",
		"/%2F/api/login":               "login site",
		"/x%2F..%2Fapi/login":          "login site",
		"/api/./login":                 "site login",
		"/files/../big.iso":            "files site",
		"/files/..":                    "files site",
		"/files%2Fbig.iso":             "files site",
		"/files%2F../big.iso":          "files site",
		"/x/%2E%2E/files/big.iso":      "files site",
		"/files/icons/..%2Fbig.iso":    "files icon",
		"/projects/../export":          "export site",
		"/projects/.env":               "project",
		"/projects/group%2Fname":       "project",
		"/projects/photos%2F":          "project",
		"/files%2F":                    "files site",
		"/projects/a%2Fb%2Fc":          "project",
		"/projects/%2Fetc%2Fhosts":     "project",
		"/projects/https:%2F%2Fa.b":    "project",
		"/projects/group%2Fname/files": "tab",
		"/projects/g%2Fexport":         "export project",
		"/queues/%2F/jobs":             "jobs queue site",
		"/queues/a%2Fb|c/jobs":         "jobs site", // the unescaped | makes a ServeMux decode the slash
	} {
		var got []string
		for _, value := range get(h, path).Header().Values("RateLimit") {
			got = append(got, strings.Split(value, `"`)[1])
		}
		assert.Equal(t, want, strings.Join(got, " "), path)
	}
}

func TestRulesWithFileServer(t *testing.T) {
	files := http.FileServerFS(fstest.MapFS{"files/big.iso": {}})
	for _, path := range []string{"/files%2Fbig.iso", "/x/..%2Ffiles/big.iso", "/%2Ffiles%2F.%2Fbig.iso"} {
		h := newRules(t, httplimit.Rule{Pattern: "/files/*", Limiter: keyed(t, ratelimit.PerDay(1))}).Handler(files)
		assert.Equal(t, http.StatusOK, get(h, path).Code, path)
		assert.Equal(t, http.StatusTooManyRequests, get(h, path).Code, path)
	}
}

// A request that matches two rules pays the larger cost once, and takes one slot.
func TestOverlappingRulesShareLimiters(t *testing.T) {
	refund := func(_ http.ResponseWriter, r *http.Request) { assert.NoError(t, httplimit.Refund(r.Context())) }
	for name, c := range map[string]struct {
		handler http.HandlerFunc
		want    [4]int64
	}{
		"estimate":    {func(http.ResponseWriter, *http.Request) {}, [4]int64{5, 0, 500, 500}},
		"higher cost": {reportCost(t, 700), [4]int64{5, 0, 700, 700}},
		"lower cost":  {reportCost(t, 30), [4]int64{5, 0, 30, 30}},
		"refund":      {refund, [4]int64{}},
	} {
		for _, costs := range [][2]int64{{2, 5}, {5, 2}, {5, 5}} {
			synctest.Test(t, func(t *testing.T) {
				m := newMeteredService(t)
				m.slots.Store(1)
				rule := func(pattern string, n int64) httplimit.Rule {
					return httplimit.Rule{Pattern: pattern, Limiter: m.requests, Cost: fixedCost(n), Options: []httplimit.Option{
						httplimit.WithSlots(m.streams), httplimit.WithMeter(fixedCost(100*n), m.tokens, m.month),
					}}
				}
				h := newRules(t, rule("/api/login", costs[0]), rule("/", costs[1])).Handler(c.handler)
				assert.Equal(t, http.StatusOK, get(h, "/api%2Flogin").Code, "%s, costs %v", name, costs)
				assert.Equal(t, c.want, m.used("192.0.2.1"), "%s, costs %v", name, costs)
			})
		}
	}
}

func TestOverlappingRulesWithoutMeters(t *testing.T) {
	shared := keyed(t, ratelimit.PerDay(100))
	h := newRules(t,
		httplimit.Rule{Pattern: "/", Limiter: shared, Cost: fixedCost(5)},
		httplimit.Rule{Pattern: "/api/login", Limiter: shared, Cost: fixedCost(2)},
		httplimit.Rule{Pattern: "/api/search", Limiter: shared, Key: httplimit.KeyByHeader("Key")},
	).Handler(&recordingHandler{})
	assert.Equal(t, http.StatusOK, get(h, "/api%2Flogin").Code)
	assert.Equal(t, int64(95), shared.TakeString("192.0.2.1", 0).Remaining)

	assert.Equal(t, http.StatusBadRequest, get(h, "/api%2Fsearch").Code, "the request lacks one rule's key")
	assert.Equal(t, http.StatusOK, get(h, "/api%2Fsearch", "Key", "ann").Code)
	assert.Equal(t, int64(90), shared.TakeString("192.0.2.1", 0).Remaining)
	assert.Equal(t, int64(99), shared.TakeString("ann", 0).Remaining, "different keys are charged separately")
}

// If the second rule rejects a request, the first must not keep its part of the cost, or the request
// would be rejected again after Retry-After.
func TestOverlappingRulesRetryAfter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shared := keyed(t, ratelimit.Every(time.Minute).WithBurst(5))
		h := newRules(t,
			httplimit.Rule{Pattern: "/", Limiter: shared, Cost: fixedCost(5)},
			httplimit.Rule{Pattern: "/api/login", Limiter: shared, Cost: fixedCost(2)},
		).Handler(&recordingHandler{})
		shared.TakeString("192.0.2.1", 3)
		wait, err := time.ParseDuration(get(h, "/api%2Flogin").Header().Get("Retry-After") + "s")
		require.NoError(t, err)
		time.Sleep(wait)
		assert.Equal(t, http.StatusOK, get(h, "/api%2Flogin").Code)
	})
}

// If the last rule rejects a request, no other rule charges it, nor does an outer middleware's meter.
func TestOverlappingRuleRejects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMeteredService(t)
		limit := newRules(t,
			httplimit.Rule{Pattern: "/", Limiter: keyed(t, ratelimit.Paused)},
			httplimit.Rule{Pattern: "/api/login", Limiter: m.requests, Options: []httplimit.Option{
				httplimit.WithSlots(m.streams), httplimit.WithMeter(fixedCost(100), m.tokens),
			}},
		)
		outer := middleware(t, keyed(t, ratelimit.Unlimited), httplimit.WithMeter(fixedCost(100), m.month))
		w := get(outer.Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			assert.False(t, limit.Serve(w, r, func(*http.Request) { t.Error("the handler ran") }))
		})), "/api%2Flogin")
		assert.Equal(t, http.StatusTooManyRequests, w.Code)
		assert.Equal(t, [4]int64{}, m.used("192.0.2.1"))
	})
}

// For an ordinary path, rules allocate only what the ServeMux does.
func TestRulesAllocations(t *testing.T) {
	unlimited := keyed(t, ratelimit.Unlimited)
	mux := http.NewServeMux()
	mux.Handle("/files/", http.NotFoundHandler())
	single := middleware(t, unlimited)
	rules := newRules(t, httplimit.Rule{Pattern: "/files/", Limiter: unlimited})
	for _, path := range []string{"/files/big.iso", "/files/.env", "/files/a%20b%2Cc"} {
		r := httptest.NewRequest(http.MethodGet, path, nil)
		w := httptest.NewRecorder()
		allocs := func(m *httplimit.Middleware) float64 {
			return testing.AllocsPerRun(100, func() {
				clear(w.Header())
				m.Serve(w, r, func(*http.Request) {})
			})
		}
		assert.Equal(t, allocs(single)+testing.AllocsPerRun(100, func() { mux.Handler(r) }), allocs(rules), path)
	}
}
