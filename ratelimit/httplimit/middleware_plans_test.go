package httplimit_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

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
	customers, err := ratelimit.NewPlans(func(_ context.Context, key string) (*ratelimit.Plan, error) { return plans[key], nil })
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
	_, err = newByIP(customers, httplimit.WithKeyStatus(200))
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

type tenantKey struct{}

// lookups has limiters whose lookup functions count their calls, and need the request's context.
type lookups struct {
	calls  [4]atomic.Int64
	before func(context.Context) error // if not nil, decides whether a lookup fails

	rate, meter *ratelimit.Plans
	month       *ratelimit.Quotas
	slots       *ratelimit.Slots
}

func newLookups(t *testing.T) *lookups {
	l := new(lookups)
	count := func(ctx context.Context, limiter int) error {
		assert.Equal(t, "acme", ctx.Value(tenantKey{}))
		l.calls[limiter].Add(1)
		if l.before != nil {
			return l.before(ctx)
		}
		return nil
	}
	perSecond, err1 := ratelimit.NewPlan(ratelimit.PerSecond(2))
	perMinute, err2 := ratelimit.NewPlan(ratelimit.PerMinute(100))
	var errs [4]error
	l.rate, errs[0] = ratelimit.NewPlans(func(ctx context.Context, _ string) (*ratelimit.Plan, error) { return perSecond, count(ctx, 0) })
	l.meter, errs[1] = ratelimit.NewPlans(func(ctx context.Context, _ string) (*ratelimit.Plan, error) { return perMinute, count(ctx, 1) })
	l.month, errs[2] = ratelimit.NewQuotas(func(ctx context.Context, _ string) (ratelimit.Quota, error) {
		return ratelimit.Monthly(1000, 1, time.UTC), count(ctx, 2)
	})
	l.slots, errs[3] = ratelimit.NewSlots(func(ctx context.Context, _ string) (int, error) { return 1, count(ctx, 3) })
	require.NoError(t, errors.Join(err1, err2, errors.Join(errs[:]...)))
	return l
}

func (l *lookups) stacked() []httplimit.Option {
	return []httplimit.Option{httplimit.WithSlots(l.slots), httplimit.WithMeter(func(*http.Request) int64 { return 10 }, l.meter, l.month)}
}

func serveTenant(ctx context.Context, h http.Handler) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequestWithContext(context.WithValue(ctx, tenantKey{}, "acme"), http.MethodGet, "/", nil))
	return w
}

// Each limiter makes at most one lookup per request, whether the request is allowed, delayed, rejected,
// refunded or charged.
func TestOneLookupPerRequest(t *testing.T) {
	type wrapper struct{ *ratelimit.Plans }
	delay := httplimit.WithDelay(time.Second)
	for name, create := range map[string]func(*lookups) *httplimit.Middleware{
		"plans":   func(l *lookups) *httplimit.Middleware { return middleware(t, l.rate) },
		"wrapper": func(l *lookups) *httplimit.Middleware { return middleware(t, wrapper{l.rate}) },
		"quotas":  func(l *lookups) *httplimit.Middleware { return middleware(t, l.month) },
		"delay":   func(l *lookups) *httplimit.Middleware { return middleware(t, l.rate, delay) },
		"shadow":  func(l *lookups) *httplimit.Middleware { return middleware(t, l.rate, httplimit.WithShadow()) },
		"meters":  func(l *lookups) *httplimit.Middleware { return middleware(t, l.rate, l.stacked()...) },
		"all":     func(l *lookups) *httplimit.Middleware { return middleware(t, l.rate, append(l.stacked(), delay)...) },
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newLookups(t)
			limit := create(l)
			for i := range int64(60) {
				w := serveTenant(t.Context(), limit.Handler(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
					assert.NoError(t, httplimit.SetCost(r.Context(), i%3*30))
					if i%4 == 0 {
						assert.NoError(t, httplimit.Refund(r.Context()))
					}
				})))
				assert.NotEmpty(t, w.Header().Get("RateLimit-Policy"), "%s, request %d", name, i)
				for limiter := range l.calls {
					require.LessOrEqual(t, l.calls[limiter].Swap(0), int64(1), "%s, request %d, limiter %d", name, i, limiter)
				}
				time.Sleep(time.Duration(i%5) * 100 * time.Millisecond)
			}
		})
	}
}

// A handler's own calls are separate requests, which must not reuse the middleware's lookup.
func TestHandlerMakesItsOwnLookups(t *testing.T) {
	l := newLookups(t)
	serveTenant(t.Context(), middleware(t, l.rate, httplimit.WithKey(func(*http.Request) (string, error) { return "ann", nil })).Handler(
		http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { assert.NoError(t, l.rate.Charge(r.Context(), "ann", 1)) })))
	assert.EqualValues(t, 2, l.calls[0].Load())
}

func TestFailedLookupNeverFailsOpen(t *testing.T) {
	for failing := range int64(4) {
		l := newLookups(t)
		var calls int64
		l.before = func(context.Context) error {
			if calls++; calls > failing {
				return errors.New("password for the database is wrong")
			}
			return nil
		}
		w := serveTenant(t.Context(), middleware(t, l.rate, append(l.stacked(), httplimit.WithFailOpen())...).Handler(&recordingHandler{}))
		assert.Equal(t, 503, w.Code, "lookup %d", failing)
		assert.NotContains(t, w.Body.String(), "database")
		assertShortRetryAfter(t, w.Header())
	}
}

func TestHungLookupEndsWithRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLookups(t)
		l.before = func(ctx context.Context) error {
			<-ctx.Done()
			return ctx.Err()
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		assert.Equal(t, 503, serveTenant(ctx, middleware(t, l.rate, httplimit.WithFailOpen()).Handler(&recordingHandler{})).Code)
	})
}

type limitsWithoutContext struct{ ratelimit.Charger }

func (limitsWithoutContext) LimitsOf(string) []ratelimit.Limit { return nil }

type quotaWithoutContext struct{ ratelimit.Charger }

func (quotaWithoutContext) QuotaOf(string) ratelimit.Quota { return ratelimit.Quota{} }

func TestLookupMethodWithoutContext(t *testing.T) {
	_, err := newByIP(limitsWithoutContext{})
	assert.ErrorContains(t, err, "method LimitsOf of httplimit_test.limitsWithoutContext must take a context")
	_, err = newByIP(keyed(t, ratelimit.PerHour(1)), httplimit.WithMeter(nil, quotaWithoutContext{}))
	assert.ErrorContains(t, err, "method QuotaOf of httplimit_test.quotaWithoutContext must take a context")
}
