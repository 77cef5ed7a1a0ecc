package httplimit_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/httplimit"
)

type throttled struct {
	limiter *ratelimit.Limiter
	maxWait time.Duration
	next    http.RoundTripper
}

func (t throttled) RoundTrip(r *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithTimeout(r.Context(), t.maxWait)
	defer cancel()
	if err := t.limiter.Wait(ctx); err != nil {
		if r.Body != nil {
			r.Body.Close()
		}
		return nil, err
	}
	return t.next.RoundTrip(r)
}

// Limit a client to a known rate. The limiter is inside the retrying transport, so retries count too.
// Keep maxWait well below the callers' timeout, so that an overloaded client still completes calls.
// In a batch job, call Wait without a deadline instead.
func ExampleNewTransport_knownRate() {
	tries := 0
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		tries++
		if tries == 1 {
			w.WriteHeader(http.StatusTooManyRequests)
		}
	}))
	defer server.Close()

	limiter, err := ratelimit.New(ratelimit.PerHour(10))
	if err != nil {
		panic(err)
	}
	client := &http.Client{Transport: httplimit.NewTransport(throttled{limiter, 2 * time.Second, http.DefaultTransport})}
	resp, err := client.Get(server.URL)
	if err != nil {
		panic(err)
	}
	resp.Body.Close()
	fmt.Println(resp.StatusCode, "after", tries, "tries,", limiter.Peek().Remaining, "of 10 left")
	// Output:
	// 200 after 2 tries, 8 of 10 left
}
