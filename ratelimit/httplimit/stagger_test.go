package httplimit_test

import (
	"context"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/httplimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A client sends one request with retries, and reports whether it succeeded.
type client func(h http.Handler) bool

// retryAfterClient waits for exactly the Retry-After delay between attempts. If the header is
// missing, it uses exponential backoff like gRPC's.
func retryAfterClient(h http.Handler) bool {
	for try := range 5 {
		w := get(h, "/")
		if w.Code == http.StatusOK {
			return true
		}
		if seconds, err := strconv.Atoi(w.Header().Get("Retry-After")); err == nil {
			time.Sleep(time.Duration(seconds) * time.Second)
		} else {
			time.Sleep((400*time.Millisecond + rand.N(200*time.Millisecond)) << try)
		}
	}
	return false
}

// transportClient uses a new Transport for each request, to simulate clients in separate processes.
func transportClient(h http.Handler) bool {
	resp, err := httplimit.NewTransport(handlerTransport{h}).RoundTrip(httptest.NewRequest(http.MethodGet, "/", nil))
	return err == nil && resp.StatusCode == http.StatusOK
}

type handlerTransport struct{ http.Handler }

func (h handlerTransport) RoundTrip(*http.Request) (*http.Response, error) {
	return get(h, "/").Result(), nil
}

// In a burst, about as many requests must succeed with Retry-After as with the clients' own backoff
// alone.
func TestRetryAfterSuccessRate(t *testing.T) {
	bare := []httplimit.Option{httplimit.WithoutHeaders(), httplimit.WithOnDeny(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Del("Retry-After")
		w.WriteHeader(http.StatusTooManyRequests)
	}))}
	for name, c := range map[string]struct {
		client   client
		requests int
		burst    int64
	}{
		"Retry-After client":                {retryAfterClient, 300, 100},
		"Retry-After client, many requests": {retryAfterClient, 1000, 100},
		"Retry-After client, small burst":   {retryAfterClient, 300, 30},
		"transport":                         {transportClient, 300, 100},
		"transport, many requests":          {transportClient, 1000, 100},
		"transport, small burst":            {transportClient, 300, 10},
		"transport, burst of 1":             {transportClient, 300, 1},
	} {
		if c.requests > testkit.Size(t, 300, 1000) {
			continue
		}
		succeeded := func(opts ...httplimit.Option) int64 {
			var allowed atomic.Int64
			synctest.Test(t, func(t *testing.T) {
				h := middleware(t, keyed(t, ratelimit.PerSecond(100).WithBurst(c.burst)), opts...).Handler(&recordingHandler{})
				var clients sync.WaitGroup
				for range c.requests {
					clients.Go(func() {
						if c.client(h) {
							allowed.Add(1)
						}
					})
				}
				clients.Wait()
			})
			return allowed.Load()
		}
		with, without := succeeded(), succeeded(bare...)
		t.Logf("%s: %d of %d requests succeeded with Retry-After, %d without", name, with, c.requests, without)
		assert.GreaterOrEqual(t, with, without*9/10, name)
	}
}

// With a slow limit, each rejected client is promised a different token, up to five seconds ahead.
// Most later clients get a Retry-After of five seconds, but 25% get the time of the next token, in
// case the others cannot wait that long.
func TestRetryAfterWithSlowLimits(t *testing.T) {
	for perMinute, tokens := range map[int64][]string{
		60: {"1", "2", "3", "4", "5"},
		40: {"2", "3", "5"},
		30: {"2", "4"},
		20: {"3"},
		12: {"5"},
		1:  {"60"},
	} {
		synctest.Test(t, func(t *testing.T) {
			k := keyed(t, ratelimit.PerMinute(perMinute))
			h := middleware(t, k).Handler(&recordingHandler{})
			for range perMinute {
				require.Equal(t, http.StatusOK, get(h, "/").Code)
			}
			time.Sleep(time.Millisecond)
			for _, want := range tokens {
				assert.Equal(t, want, get(h, "/").Header().Get("Retry-After"), "%d per minute", perMinute)
			}

			counts := map[string]int{}
			for range 1000 {
				counts[get(h, "/").Header().Get("Retry-After")]++
			}
			next := counts[tokens[0]]
			if perMinute <= 12 { // the next token is at least five seconds away
				assert.Equal(t, 1000, next, "%d per minute: %v", perMinute, counts)
				return
			}
			assert.InDelta(t, 250, next, 100, "%d per minute: %v", perMinute, counts)
			assert.Equal(t, 1000-next, counts["5"], "%d per minute: %v", perMinute, counts)
		})
	}
}

// slowStore simulates a store that takes up to 50 ms to respond.
type slowStore struct{ *ratelimit.Keyed }

func (l slowStore) Decide(ctx context.Context, key string, n int64) (ratelimit.Result, error) {
	defer time.Sleep(rand.N(50 * time.Millisecond))
	return l.Keyed.Decide(ctx, key, n)
}

// A single client gets the exact retry time, rounded up to a second, even if the store's latency
// varies.
func TestRetryAfterForSingleClient(t *testing.T) {
	for _, perMinute := range []int64{1, 12, 13, 17, 30, 45, 59, 60, 61, 120} {
		for _, burst := range []int64{1, perMinute} {
			synctest.Test(t, func(t *testing.T) {
				var exact time.Duration
				observer := httplimit.WithObserver(func(_ *http.Request, r ratelimit.Result, _ error) { exact = r.RetryAfter })
				h := middleware(t, slowStore{keyed(t, ratelimit.PerMinute(perMinute).WithBurst(burst))}, observer).Handler(&recordingHandler{})
				for range 300 {
					if w := get(h, "/"); w.Code != http.StatusOK {
						want := (exact + time.Second - 1) / time.Second
						require.Equal(t, strconv.Itoa(int(want)), w.Header().Get("Retry-After"), "%d per minute, burst %d", perMinute, burst)
						time.Sleep(want * time.Second)
					}
				}
			})
		}
	}
}

// Retry-After is staggered only for clients that cannot be served after one second, and by at most
// four seconds.
func TestRetryAfterStaggering(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := middleware(t, keyed(t, ratelimit.PerSecond(10))).Handler(&recordingHandler{})
		for range 10 {
			require.Equal(t, http.StatusOK, get(h, "/").Code)
		}
		for i := range 500 {
			w := get(h, "/")
			assertShortRetryAfter(t, w.Header())
			assert.Equal(t, `"default";r=0;t=1`, w.Header().Get("RateLimit"))
			if i < 50 {
				assert.Equal(t, strconv.Itoa(1+i/10), w.Header().Get("Retry-After"), "rejection %d", i)
			}
		}
	})
}
