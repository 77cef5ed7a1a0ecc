package httplimit_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/httplimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// scriptedLimiter allows, rejects or fails a request according to its key.
type scriptedLimiter struct{}

func (scriptedLimiter) Decide(_ context.Context, key string, _ int64) (ratelimit.Result, error) {
	switch key {
	case "/outage":
		return ratelimit.Result{}, errors.New("store is down")
	case "/no-plan":
		return ratelimit.Result{}, ratelimit.ErrNoPlan
	}
	return ratelimit.Result{Allowed: key != "/over-limit", Limit: 1}, nil
}

func (scriptedLimiter) Refund(context.Context, string, int64) error { return nil }

// hookedWriter calls a function before it writes the status.
type hookedWriter struct {
	http.ResponseWriter
	before func()
}

func (w hookedWriter) WriteHeader(status int) {
	w.before()
	w.ResponseWriter.WriteHeader(status)
}

func withOneSlot(t *testing.T) httplimit.Option {
	slots, err := ratelimit.NewSlots(func(context.Context, string) (int, error) { return 1, nil })
	require.NoError(t, err)
	return httplimit.WithSlots(slots)
}

// With a concurrency limit of 1, another request must be served while a rejection is being observed
// or written.
func TestRejectionHoldsNoSlot(t *testing.T) {
	keyByPath := httplimit.WithKey(func(r *http.Request) (string, error) {
		if r.URL.Path == "/no-key" {
			return "", errors.New("no key")
		}
		return r.URL.Path, nil
	})
	for name, opts := range map[string][]httplimit.Option{"plain": nil, "with slots": {withOneSlot(t)}} {
		for path, status := range map[string]int{"/over-limit": 429, "/outage": 503, "/no-plan": 400, "/no-key": 400} {
			t.Run(name+path, func(t *testing.T) {
				var h http.Handler
				var others []int
				sendOther := func() { others = append(others, get(h, "/").Code) }
				observer := httplimit.WithObserver(func(r *http.Request, _ ratelimit.Result, _ error) {
					if r.URL.Path == path {
						sendOther()
					}
				})
				h = middleware(t, scriptedLimiter{}, append(opts, keyByPath, observer, httplimit.WithConcurrency(1))...).Handler(new(recordingHandler))

				w := httptest.NewRecorder()
				h.ServeHTTP(hookedWriter{w, sendOther}, httptest.NewRequest(http.MethodGet, path, nil))
				assert.Equal(t, status, w.Code)
				assert.Equal(t, []int{200, 200}, others)
			})
		}
	}
}

func TestBusyRejectionHoldsNoSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		finish := make(chan struct{})
		observer := httplimit.WithObserver(func(r *http.Request, _ ratelimit.Result, err error) {
			if r.URL.Path == "/rejected" {
				assert.ErrorIs(t, err, httplimit.ErrBusy)
				<-t.Context().Done()
			}
		})
		h := middleware(t, scriptedLimiter{}, observer, httplimit.WithConcurrency(1)).
			Handler(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-finish }))
		for _, path := range []string{"/", "/rejected"} {
			go get(h, path)
			synctest.Wait()
		}
		close(finish)
		synctest.Wait()
		assert.Equal(t, http.StatusOK, get(h, "/").Code)
	})
}

// An ambiguous path passes one rule before another rejects it.
func TestRejectionHoldsNoSlotOfEarlierRule(t *testing.T) {
	m, err := rulesByIP(
		httplimit.Rule{Pattern: "/open/", Limiter: scriptedLimiter{}, Options: []httplimit.Option{httplimit.WithConcurrency(1), withOneSlot(t)}},
		httplimit.Rule{Pattern: "/closed", Limiter: keyed(t, ratelimit.Paused)},
	)
	require.NoError(t, err)
	h := m.Handler(new(recordingHandler))

	w := httptest.NewRecorder()
	sendOther := func() { assert.Equal(t, http.StatusOK, get(h, "/open/").Code) }
	h.ServeHTTP(hookedWriter{w, sendOther}, httptest.NewRequest(http.MethodGet, "/open/../closed", nil))
	assert.Equal(t, http.StatusTooManyRequests, w.Code)
}

// A request that is served despite its limiter still counts toward the concurrency limit.
func TestUnenforcedRejectionKeepsSlot(t *testing.T) {
	for path, opt := range map[string]httplimit.Option{"/over-limit": httplimit.WithShadow(), "/outage": httplimit.WithFailOpen()} {
		key := httplimit.WithKey(func(*http.Request) (string, error) { return path, nil })
		m := middleware(t, scriptedLimiter{}, opt, key, httplimit.WithConcurrency(1))
		w := get(m.Handler(m.Handler(new(recordingHandler))), path)
		assert.Equal(t, http.StatusServiceUnavailable, w.Code, path)
	}
}

func TestSoftRequestKeepsSlot(t *testing.T) {
	m := middleware(t, keyed(t, ratelimit.PerHour(1)), httplimit.WithSoft(ratelimit.PerHour(10)), httplimit.WithConcurrency(1))
	served := new(recordingHandler)
	h := m.Handler(served)
	require.Equal(t, http.StatusOK, get(h, "/").Code)

	assert.Equal(t, http.StatusServiceUnavailable, get(m.Handler(h), "/").Code, "the outer request should hold the only slot")
	assert.Equal(t, http.StatusOK, get(h, "/").Code, "the slot should be free again")
	assert.Equal(t, 1, served.overLimit)
}
