package httplimit_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/httplimit"
)

// attempt sends one attempt through a client, and gives every 429 a retry time.
type attempt struct{ client *http.Client }

func (a attempt) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := a.client.Do(r)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode == http.StatusTooManyRequests && !hasRetryTime(resp.Header) {
		resp.Header.Set("Retry-After", "1")
	}
	return resp, nil
}

func hasRetryTime(h http.Header) bool {
	resets := func(q httplimit.Quota) bool { return q.Remaining == 0 && q.Reset != ratelimit.InfDuration }
	return h.Get("Retry-After") != "" || h.Get("Retry-After-Ms") != "" ||
		slices.ContainsFunc(httplimit.Quotas(h), resets) ||
		h.Get("X-GitHub-Request-Id") != "" // the transport knows GitHub's one-minute delay
}

// A batch job that does not know the server's limit needs more retries and a longer wait than the
// defaults. The timeout is on the inner client, so that it applies to each attempt and excludes the
// waits. For other settings, see https://github.com/distkit/distkit/blob/main/docs/batch.md.
func ExampleNewTransport_batchJob() {
	tries := 0
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		tries++
		if tries == 1 {
			w.WriteHeader(http.StatusTooManyRequests)
		}
	}))
	defer server.Close()

	client := &http.Client{Transport: httplimit.NewTransport(
		attempt{&http.Client{Timeout: 30 * time.Second}},
		httplimit.WithPacing(),
		httplimit.WithRetries(20),
		httplimit.WithMaxWait(10*time.Minute),
	)}
	resp, err := client.Get(server.URL)
	if err != nil {
		panic(err)
	}
	resp.Body.Close()
	fmt.Println(resp.StatusCode, "after", tries, "tries")
	// Output:
	// 200 after 2 tries
}
