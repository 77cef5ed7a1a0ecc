package httplimit_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/httplimit"
	"github.com/stretchr/testify/assert"
)

func TestHardLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &recordingHandler{}
		h := middleware(t, keyed(t, ratelimit.PerMinute(6).WithBurst(2))).Handler(s)
		w := get(h, "/")
		assert.Equal(t, http.StatusOK, w.Code)
		assert.Equal(t, `"default";q=6;w=60;distkit-burst=2`, w.Header().Get("RateLimit-Policy"))
		assert.Equal(t, `"default";r=1;t=10`, w.Header().Get("RateLimit"))
		assert.Empty(t, w.Header().Get("Retry-After"))
		assert.True(t, s.hasResult, "FromContext should return a result")
		assert.True(t, s.result.Allowed, "result: %+v", s.result)
		time.Sleep(3500 * time.Millisecond)
		w = get(h, "/")
		assert.Equal(t, `"default";r=0;t=7`, w.Header().Get("RateLimit"), "6.5 s until the next token, rounded up")
		w = get(h, "/")
		assert.Equal(t, http.StatusTooManyRequests, w.Code)
		assert.Equal(t, "7", w.Header().Get("Retry-After"))
		assert.Equal(t, `"default";r=0;t=7`, w.Header().Get("RateLimit"))
		assert.Equal(t, "application/problem+json", w.Header().Get("Content-Type"))
		assert.JSONEq(t, `{"type":"https://iana.org/assignments/http-problem-types#quota-exceeded",
			"title":"Request cannot be satisfied as assigned quota has been exceeded","status":429,"violated-policies":["default"]}`, w.Body.String())
		assert.Equal(t, 2, s.count)
		time.Sleep(7 * time.Second)
		assert.Equal(t, http.StatusOK, get(h, "/").Code, "a retry after Retry-After should succeed")
	})
}

// Clients that the concurrency limit rejects at the same time must not all retry at the same time.
func TestBusyRetriesAreStaggered(t *testing.T) {
	in := make(chan bool)
	finish := make(chan bool)
	h := middleware(t, keyed(t, ratelimit.PerHour(1000)), httplimit.WithConcurrency(1)).Handler(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		in <- true
		<-finish
	}))
	go get(h, "/")
	<-in
	after := map[string]int{}
	for range 100 {
		w := get(h, "/")
		assertShortRetryAfter(t, w.Header())
		after[w.Header().Get("Retry-After")]++
	}
	close(finish)
	assert.Greater(t, len(after), 2, "%v", after)
}

func TestStoreDown(t *testing.T) {
	down := failingDecider{err: errors.New("dial tcp: connection refused")}
	full := failingDecider{err: fmt.Errorf("redis queue: %w", ratelimit.ErrQueueFull)}
	s := &recordingHandler{}
	w := get(middleware(t, down).Handler(s), "/")
	assert.Equal(t, http.StatusServiceUnavailable, w.Code)
	assertShortRetryAfter(t, w.Header())
	assert.Equal(t, "4", get(middleware(t, failingDecider{down.err, 3500 * time.Millisecond}).Handler(s), "/").Header().Get("Retry-After"), "Retry-After should use the limiter's delay")
	assert.Contains(t, w.Body.String(), "temporary-reduced-capacity")
	assert.NotContains(t, w.Body.String(), "connection refused", "internal errors must not reach the client")
	assert.Empty(t, w.Header().Get("RateLimit"))
	assert.Equal(t, http.StatusOK, get(middleware(t, down, httplimit.WithFailOpen()).Handler(s), "/").Code)
	assert.False(t, s.hasResult)
	assert.Equal(t, http.StatusServiceUnavailable, get(middleware(t, full, httplimit.WithFailOpen()).Handler(s), "/").Code, "a full queue must not fail open")
	assert.Equal(t, 1, s.count)
}

func TestInvalidKeyResponse(t *testing.T) {
	for source, key := range map[string]httplimit.KeyFunc{"header X-Key": httplimit.KeyByHeader("x-key"), "cookie id": httplimit.KeyByCookie("id")} {
		h := middleware(t, keyed(t, ratelimit.PerHour(1)), httplimit.WithKey(key)).Handler(&recordingHandler{})
		for want, values := range map[string][]string{"missing": nil, "empty": {""}, "repeated": {"", "secret"}} {
			r := httptest.NewRequest(http.MethodGet, "/", nil)
			for _, value := range values {
				r.Header.Add("X-Key", value)
				r.AddCookie(&http.Cookie{Name: "id", Value: value})
			}
			w := httptest.NewRecorder()
			h.ServeHTTP(w, r)
			assert.Equal(t, http.StatusBadRequest, w.Code)
			assert.Contains(t, w.Body.String(), `"detail":"httplimit: `+source+" is "+want+`"`)
		}
	}
}
