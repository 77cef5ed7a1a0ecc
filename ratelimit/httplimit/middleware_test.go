package httplimit_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/httplimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func keyed(t testing.TB, limits ...ratelimit.Limit) *ratelimit.Keyed {
	t.Helper()
	k, err := ratelimit.NewKeyedMulti(limits)
	require.NoError(t, err)
	return k
}

// newByIP is like httplimit.New, but keys requests by IP address unless opts has another key.
func newByIP(d ratelimit.Decider, opts ...httplimit.Option) (*httplimit.Middleware, error) {
	return httplimit.New(d, append([]httplimit.Option{httplimit.WithKey(httplimit.KeyByIP())}, opts...)...)
}

// rulesByIP does the same for httplimit.NewRules.
func rulesByIP(rules ...httplimit.Rule) (*httplimit.Middleware, error) {
	var withKeys []httplimit.Rule
	for _, rule := range rules {
		rule.Options = append([]httplimit.Option{httplimit.WithKey(httplimit.KeyByIP())}, rule.Options...)
		withKeys = append(withKeys, rule)
	}
	return httplimit.NewRules(withKeys...)
}

func middleware(t testing.TB, d ratelimit.Decider, opts ...httplimit.Option) *httplimit.Middleware {
	t.Helper()
	m, err := newByIP(d, opts...)
	require.NoError(t, err)
	return m
}

// recordingHandler counts the requests that it serves, and records the result of FromContext for
// the last one.
type recordingHandler struct {
	mu        sync.Mutex
	count     int
	overLimit int
	result    ratelimit.Result
	hasResult bool
}

func (s *recordingHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.count++
	s.result, s.hasResult = httplimit.FromContext(r.Context())
	if s.hasResult && !s.result.Allowed {
		s.overLimit++
	}
	io.WriteString(w, "served")
}

func get(h http.Handler, path string, header ...string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(http.MethodGet, path, nil)
	for i := 0; i+1 < len(header); i += 2 {
		r.Header.Add(header[i], header[i+1])
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

func TestDegradedDecisionsAreEnforced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		local := keyed(t, ratelimit.PerMinute(1))
		degraded := deciderFunc(func(_ context.Context, key string, n int64) (ratelimit.Result, error) {
			return local.TakeString(key, n), fmt.Errorf("connection refused: %w", ratelimit.ErrDegraded)
		})
		var observed error
		h := middleware(t, degraded, httplimit.WithObserver(func(_ *http.Request, _ ratelimit.Result, err error) { observed = err })).Handler(&recordingHandler{})
		assert.Equal(t, http.StatusOK, get(h, "/").Code)
		assert.ErrorIs(t, observed, ratelimit.ErrDegraded)
		assert.Equal(t, http.StatusTooManyRequests, get(h, "/").Code)
		assert.Equal(t, http.StatusOK, get(middleware(t, degraded, httplimit.WithDelay(time.Hour)).Handler(&recordingHandler{}), "/").Code)
	})
}

func TestModes(t *testing.T) {
	limit := ratelimit.PerHour(3)
	t.Run("soft", func(t *testing.T) {
		s := &recordingHandler{}
		h := middleware(t, keyed(t, limit), httplimit.WithSoft(ratelimit.PerHour(2))).Handler(s)
		for range 5 {
			w := get(h, "/")
			assert.Equal(t, http.StatusOK, w.Code)
			assert.Empty(t, w.Header().Get("Retry-After"))
		}
		assert.Equal(t, 2, s.overLimit)
		assert.Contains(t, get(h, "/").Header().Get("RateLimit"), "r=0")
		assert.Equal(t, http.StatusTooManyRequests, get(h, "/").Code)
		assert.Equal(t, 5, s.count)
	})
	t.Run("shadow", func(t *testing.T) {
		s := &recordingHandler{}
		h := middleware(t, keyed(t, limit), httplimit.WithShadow()).Handler(s)
		for range 10 {
			assert.Equal(t, http.StatusOK, get(h, "/").Code)
		}
		assert.Equal(t, 7, s.overLimit)
	})
	t.Run("delay", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			for name, d := range map[string]ratelimit.Decider{
				"keyed": keyed(t, ratelimit.PerSecond(1)), "another": onlyDecider{keyed(t, ratelimit.PerSecond(1))},
			} {
				h := middleware(t, d, httplimit.WithDelay(2500*time.Millisecond)).Handler(&recordingHandler{})
				start := time.Now()
				assert.Equal(t, http.StatusOK, get(h, "/").Code)
				for i := range 3 {
					assert.Equal(t, http.StatusOK, get(h, "/").Code, name)
					assert.InDelta(t, time.Duration(i+1)*time.Second, time.Since(start), 2, "the delay should be accurate to 2 ns")
				}
				var wg sync.WaitGroup
				codes := make([]int, 5)
				for i := range codes {
					wg.Go(func() { codes[i] = get(h, "/").Code })
				}
				wg.Wait()
				counts := map[int]int{}
				for _, c := range codes {
					counts[c]++
				}
				assert.Equal(t, map[int]int{200: 2, 429: 3}, counts, "%s: two requests wait 1 s and 2 s, and the rest would exceed the maximum delay", name)
			}
		})
	})
	t.Run("delay without reservations", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { // fake time starts at midnight
			several, err := ratelimit.NewKeyedMulti([]ratelimit.Limit{ratelimit.PerSecond(1), ratelimit.PerDay(9)})
			require.NoError(t, err)
			window, err := ratelimit.NewKeyed(ratelimit.PerSecond(1), ratelimit.WithAlgorithm(ratelimit.FixedWindow))
			require.NoError(t, err)
			for _, d := range []ratelimit.Decider{several, window} {
				h := middleware(t, d, httplimit.WithDelay(time.Second)).Handler(&recordingHandler{})
				assert.Equal(t, http.StatusOK, get(h, "/").Code)
				start := time.Now()
				assert.Equal(t, http.StatusOK, get(h, "/").Code)
				assert.InDelta(t, time.Second, time.Since(start), 2)
			}
		})
	})
	t.Run("delay with deadline or cancellation", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			d := keyed(t, ratelimit.PerSecond(1))
			h := middleware(t, d, httplimit.WithDelay(time.Minute)).Handler(&recordingHandler{})
			get(h, "/")
			ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
			defer cancel()
			start := time.Now()
			w := httptest.NewRecorder()
			h.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil))
			assert.Equal(t, http.StatusTooManyRequests, w.Code, "the next token is due after the request's deadline")
			assert.Zero(t, time.Since(start))

			ctx, cancel = context.WithCancel(t.Context())
			time.AfterFunc(500*time.Millisecond, cancel)
			w = httptest.NewRecorder()
			h.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil))
			assert.Equal(t, http.StatusServiceUnavailable, w.Code)
			start = time.Now()
			assert.Equal(t, http.StatusOK, get(h, "/").Code)
			assert.InDelta(t, 500*time.Millisecond, time.Since(start), 2, "a canceled request must release its reservation")
		})
	})
	t.Run("too many waiters", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h := middleware(t, keyed(t, ratelimit.PerSecond(100)), httplimit.WithDelay(time.Hour)).Handler(&recordingHandler{})
			var wg sync.WaitGroup
			var mu sync.Mutex
			counts := map[int]int{}
			after := map[string]bool{}
			for range 1200 {
				wg.Go(func() {
					w := get(h, "/")
					mu.Lock()
					defer mu.Unlock()
					counts[w.Code]++
					if w.Code == http.StatusServiceUnavailable {
						assertShortRetryAfter(t, w.Header())
						after[w.Header().Get("Retry-After")] = true
					}
				})
			}
			wg.Wait()
			assert.Equal(t, map[int]int{200: 1100, 503: 100}, counts)
			assert.Greater(t, len(after), 2, "retries should be staggered")
		})
	})
}

// assertShortRetryAfter checks that Retry-After is between 1 and 5 seconds, the range used for
// staggered retries.
func assertShortRetryAfter(t *testing.T, h http.Header) {
	t.Helper()
	assert.Contains(t, []string{"1", "2", "3", "4", "5"}, h.Get("Retry-After"))
}

// onlyDecider hides every method of a limiter except Decide.
type onlyDecider struct{ ratelimit.Decider }

// failingDecider is a Decider that always returns the given error and retry delay.
type failingDecider struct {
	err   error
	retry time.Duration
}

func (b failingDecider) Decide(context.Context, string, int64) (ratelimit.Result, error) {
	return ratelimit.Result{RetryAfter: b.retry}, b.err
}

func TestCostObserverAndOnDeny(t *testing.T) {
	var seen []string
	m := middleware(t, keyed(t, ratelimit.PerHour(100)),
		httplimit.WithCost(func(r *http.Request) int64 { return r.ContentLength }),
		httplimit.WithKey(httplimit.KeyByHeader("API-Key")),
		httplimit.WithObserver(func(_ *http.Request, r ratelimit.Result, err error) {
			seen = append(seen, fmt.Sprintf("%t %d %v", r.Allowed, r.Remaining, err))
		}),
		httplimit.WithOnDeny(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, ok := httplimit.FromContext(r.Context())
			http.Error(w, fmt.Sprint("denied ", ok), http.StatusTeapot)
		})))
	h := m.Handler(&recordingHandler{})
	post := func(body io.Reader, key string) *httptest.ResponseRecorder {
		r := httptest.NewRequest(http.MethodPost, "/", body)
		if key != "" {
			r.Header.Set("api-key", key)
		}
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		return w
	}
	assert.Equal(t, 200, post(strings.NewReader(strings.Repeat("x", 90)), "k").Code)
	w := post(strings.NewReader(strings.Repeat("x", 11)), "k")
	assert.Equal(t, "denied true\n", w.Body.String())
	assert.NotEmpty(t, w.Header().Get("Retry-After"))
	w = post(strings.NewReader(strings.Repeat("x", 101)), "k")
	assert.Equal(t, http.StatusTeapot, w.Code)
	assert.Empty(t, w.Header().Get("Retry-After"), "a cost above the burst is not retryable")
	w = post(struct{ io.Reader }{strings.NewReader("unknown length")}, "k")
	assert.Equal(t, http.StatusBadRequest, w.Code)
	assert.Contains(t, w.Body.String(), "is negative (-1)")
	w = post(nil, "")
	assert.Equal(t, http.StatusBadRequest, w.Code)
	assert.Contains(t, w.Body.String(), "header Api-Key is missing")
	assert.Equal(t, []string{
		"true 10 <nil>", "false 10 <nil>", "false 10 <nil>", "false 0 httplimit: request cost is negative (-1)",
		"false 0 httplimit: header Api-Key is missing",
	}, seen)
}

func TestAllocations(t *testing.T) {
	h := middleware(t, keyed(t, ratelimit.PerSecond(1e6))).Handler(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	r := httptest.NewRequest(http.MethodGet, "/", nil)
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	if testkit.Slow() {
		t.Skip("invariant checks and the race detector cause extra allocations")
	}
	// The three allocations are the request, its context and one header value.
	assert.LessOrEqual(t, testing.AllocsPerRun(1000, func() {
		clear(w.Header())
		h.ServeHTTP(w, r)
	}), 3.0)
}

// WithConcurrency bounds the number of in-flight requests regardless of the rate. Requests that it
// rejects are not charged, and a handler that panics still releases its slot.
func TestConcurrency(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := keyed(t, ratelimit.PerHour(10))
		finish := make(chan struct{})
		busy := 0
		h := middleware(t, d, httplimit.WithConcurrency(2), httplimit.WithObserver(func(_ *http.Request, r ratelimit.Result, err error) {
			if errors.Is(err, httplimit.ErrBusy) {
				busy++
				assert.Zero(t, r)
			}
		})).Handler(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			<-finish
			if r.URL.Path == "/panic" {
				panic(http.ErrAbortHandler)
			}
		}))
		for _, path := range []string{"/", "/panic"} {
			go func() {
				defer func() { _ = recover() }()
				get(h, path)
			}()
		}
		synctest.Wait()
		for range 3 {
			w := get(h, "/")
			assert.Equal(t, 503, w.Code)
			assertShortRetryAfter(t, w.Header())
			assert.Contains(t, w.Body.String(), "temporary-reduced-capacity")
		}
		assert.Equal(t, 3, busy)
		assert.EqualValues(t, 8, d.KeyString("192.0.2.1").Peek().Remaining)
		close(finish)
		synctest.Wait()
		assert.Equal(t, 200, get(h, "/").Code)
	})
}

func TestServe(t *testing.T) {
	m := middleware(t, keyed(t, ratelimit.PerHour(1)), httplimit.WithConcurrency(1))
	serve := func(next func(*http.Request)) (allowed bool, status int) {
		w := httptest.NewRecorder()
		return m.Serve(w, httptest.NewRequest(http.MethodGet, "/", nil), next), w.Code
	}
	never := func(*http.Request) { t.Error("the handler was called for a rejected request") }
	ran := false
	allowed, _ := serve(func(r *http.Request) {
		_, ran = httplimit.FromContext(r.Context())
		allowed, status := serve(never)
		assert.False(t, allowed)
		assert.Equal(t, http.StatusServiceUnavailable, status, "the first request is still in flight")
	})
	assert.True(t, allowed, "Serve should allow the first request")
	assert.True(t, ran, "the handler should run with a result in its context")
	allowed, status := serve(never)
	assert.False(t, allowed)
	assert.Equal(t, http.StatusTooManyRequests, status)
}

// Shadow mode serves the request on any error, so that a dry run cannot cause an outage. The
// observer still receives the error.
func TestShadowNeverRejects(t *testing.T) {
	noPlans, err := ratelimit.NewPlans(func(context.Context, string) (*ratelimit.Plan, error) { return nil, nil })
	require.NoError(t, err)
	one := keyed(t, ratelimit.PerHour(1))
	for want, c := range map[string]struct {
		decider ratelimit.Decider
		option  httplimit.Option
	}{
		"connection refused": {failingDecider{err: errors.New("connection refused")}, httplimit.WithLegacyHeaders()},
		"queue is full":      {failingDecider{err: ratelimit.ErrQueueFull}, httplimit.WithFailOpen()},
		"has no plan":        {noPlans, httplimit.WithKeyStatus(http.StatusUnauthorized)},
		"is missing":         {one, httplimit.WithKey(httplimit.KeyByHeader("API-Key"))},
		"is negative (-1)":   {one, httplimit.WithCost(func(*http.Request) int64 { return -1 })},
	} {
		var observed error
		observer := httplimit.WithObserver(func(_ *http.Request, _ ratelimit.Result, err error) { observed = err })
		w := get(middleware(t, c.decider, httplimit.WithShadow(), c.option, observer).Handler(&recordingHandler{}), "/")
		assert.Equal(t, "served", w.Body.String(), want)
		assert.Empty(t, w.Header().Get("Retry-After"), want)
		assert.ErrorContains(t, observed, want)
	}
}

func TestZeroCostRequestDuringOutage(t *testing.T) {
	free := httplimit.WithCost(func(*http.Request) int64 { return 0 })
	assert.Equal(t, http.StatusOK, get(middleware(t, failingDecider{err: errors.New("down")}, free).Handler(&recordingHandler{}), "/").Code)
	assert.Equal(t, http.StatusBadRequest, get(middleware(t, failingDecider{err: ratelimit.ErrNoPlan}, free).Handler(&recordingHandler{}), "/").Code)
}

func TestSoftLimitWithSuspendedKey(t *testing.T) {
	noQuota, err := ratelimit.NewQuotas(func(context.Context, string) (ratelimit.Quota, error) { return ratelimit.Monthly(0, 1, time.UTC), nil })
	require.NoError(t, err)
	soft := httplimit.WithSoft(ratelimit.PerHour(10))
	cost := httplimit.WithCost(func(*http.Request) int64 { return 2 })
	meter := httplimit.WithMeter(nil, keyed(t, ratelimit.Unlimited))
	for name, test := range map[string]struct {
		limiter ratelimit.Decider
		want    int
	}{
		"paused":                     {keyed(t, ratelimit.Paused), http.StatusTooManyRequests},
		"zero quota":                 {noQuota, http.StatusTooManyRequests},
		"above the burst":            {keyed(t, ratelimit.PerHour(1)), http.StatusOK},
		"above the burst and paused": {keyed(t, ratelimit.PerHour(1), ratelimit.Paused), http.StatusTooManyRequests},
	} {
		plain := middleware(t, test.limiter, soft, cost).Handler(&recordingHandler{})
		assert.Equal(t, test.want, get(plain, "/").Code, name)
		metered := middleware(t, test.limiter, soft, cost, meter).Handler(&recordingHandler{})
		assert.Equal(t, test.want, get(metered, "/").Code, "%s, with a meter", name)
	}
}
