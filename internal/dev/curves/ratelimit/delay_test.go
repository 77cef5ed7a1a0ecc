package ratelimit

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/curves"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/httplimit"
)

// maxDelay returns ten event intervals or one second, whichever is longer.
func maxDelay(limit ratelimit.Limit) time.Duration {
	return max(time.Second, 10*limit.Period/time.Duration(limit.Events))
}

// The server delays requests that exceed the limit. The baseline makes a reservation and sleeps
// until it is due.
func TestWithDelay(t *testing.T) {
	distkit := func(t *testing.T, w *curves.World, limit ratelimit.Limit) curves.Program {
		return callHTTP(t, w, limitedHandler(t, limit, httplimit.WithDelay(maxDelay(limit))), w.Transport(t))
	}
	plain := func(t *testing.T, w *curves.World, limit ratelimit.Limit) curves.Program {
		keyed := newKeyed(t, limit)
		return callHTTP(t, w, http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
			ctx, cancel := context.WithTimeout(r.Context(), maxDelay(limit))
			defer cancel()
			if keyed.WaitString(ctx, r.Header.Get("API-Key"), 1) != nil {
				rw.WriteHeader(http.StatusTooManyRequests)
			}
		}), w.Transport(t))
	}
	check(t, distkit, plain, map[string]curves.Curve{
		"1 a minute":  {Limited: true, Deadline: 20 * time.Minute, Recovery: 20 * time.Minute},
		"60 a minute": {Limited: true, Deadline: 20 * time.Second, Recovery: 20 * time.Second, Gate: []float64{4}},
		"10 a second": {
			Limited: true, Deadline: 2 * time.Second, Recovery: 2 * time.Second,
		},
		"2000 a second": {Limited: true, Deadline: 2 * time.Second, Recovery: 2 * time.Second, Except: curves.Exception{Reason: stillFilling, Until: 1.1, Wait: 300 * ms, Work: 600}},
	})
}
