package ratelimit

import (
	"net/http"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/curves"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/httplimit"
)

func recommendedTransport(t *testing.T, w *curves.World) http.RoundTripper {
	return httplimit.NewTransport(w.Transport(t), httplimit.WithMaxWait(5*time.Second))
}

// TestTransport compares httplimit's transport with a typical retrying client, against the same
// rate-limited server.
func TestTransport(t *testing.T) {
	distkit := func(t *testing.T, w *curves.World, limit ratelimit.Limit) curves.Program {
		return callHTTP(t, w, limitedHandler(t, limit), recommendedTransport(t, w))
	}
	plain := func(t *testing.T, w *curves.World, limit ratelimit.Limit) curves.Program {
		return callHTTP(t, w, limitedHandler(t, limit), retryTransport{w.Transport(t)})
	}
	const tooSlow = "the next token is beyond WithMaxWait"
	check(t, distkit, plain, map[string]curves.Curve{
		"1 a minute":  {Limited: true, Recovery: 5 * time.Minute, Except: curves.Exception{Reason: tooSlow, Until: 1.1, Goodput: 0.5}},
		"20 a minute": {Limited: true, Recovery: 30 * time.Second},
		"60 a minute": {
			Limited: true, Recovery: 30 * time.Second, Gate: []float64{2},
		},
		"10 a second":   {Limited: true, Recovery: 30 * time.Second},
		"2000 a second": {Limited: true, Recovery: 3 * time.Second, Deadline: 1500 * ms, Except: curves.Exception{Reason: stillFilling, Until: 1.1, Work: 250}},
	})
}

// The server has no rate limit, but responds with 503 when its queue is full. The baseline does not
// retry.
func TestTransportWithOverloadedServer(t *testing.T) {
	start := func(t *testing.T, w *curves.World, transport http.RoundTripper) curves.Program {
		pool := new(curves.World).NewPool(2, 2) // separate World, because callHTTP already counts the calls
		p := callHTTP(t, w, http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
			if pool.Do(r.Context(), 100*ms) != nil {
				rw.WriteHeader(http.StatusServiceUnavailable)
			}
		}), transport)
		return curves.Program{Request: p.Request}
	}
	curves.Check(t, curves.Curve{
		Distkit:  func(t *testing.T, w *curves.World) curves.Program { return start(t, w, recommendedTransport(t, w)) },
		Plain:    func(t *testing.T, w *curves.World) curves.Program { return start(t, w, w.Transport(t)) },
		Capacity: 20,
		Distance: ms,
		Deadline: 5 * time.Second,
		Duration: 20 * time.Second,
		Recovery: 5 * time.Second,
		Gate:     []float64{4},
	})
}
