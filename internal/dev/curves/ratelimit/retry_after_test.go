package ratelimit

import (
	"net/http"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/curves"
	"github.com/distkit/distkit/ratelimit"
)

// Clients retry rejected requests. httplimit sets Retry-After on each rejection, and the baseline
// does not.
func TestRetryAfter(t *testing.T) {
	distkit := func(t *testing.T, w *curves.World, limit ratelimit.Limit) curves.Program {
		return callHTTP(t, w, limitedHandler(t, limit), retryTransport{w.Transport(t)})
	}
	plain := func(t *testing.T, w *curves.World, limit ratelimit.Limit) curves.Program {
		keyed := newKeyed(t, limit)
		return callHTTP(t, w, http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
			if !keyed.AllowString(r.Header.Get("API-Key")) {
				rw.WriteHeader(http.StatusTooManyRequests)
			}
		}), retryTransport{w.Transport(t)})
	}
	check(t, distkit, plain, map[string]curves.Curve{
		"1 a minute":  {Limited: true, Recovery: 5 * time.Minute, Except: curves.Exception{Reason: nextToken, Wait: 4 * time.Minute, Work: 15}},
		"20 a minute": {Limited: true, Recovery: 30 * time.Second, Except: curves.Exception{Reason: reservedTokens, Until: 1.1, Wait: 5500 * ms}},
		"60 a minute": {
			Limited: true, Recovery: 30 * time.Second, Gate: []float64{2},
		},
		"10 a second":   {Limited: true, Recovery: 30 * time.Second},
		"2000 a second": {Limited: true, Recovery: 3 * time.Second, Deadline: 1500 * ms, Except: curves.Exception{Reason: stillFilling, Until: 1.1, Work: 360}},
	})
}
