package httplimit_test

import (
	"context"
	"io"
	"math/rand/v2"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/testkit"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/httplimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// These tests run the recipes in docs/batch.md as finite jobs.

const batchItems = 400

var allHeaderStyles = []headerStyle{ietfHeaders, legacyHeaders, onlyRetryAfter, noHeaders}

// forEachAPI runs f in virtual time against a bucket and a window, with each of the header styles, a
// seeded latency and a seeded number of workers.
func forEachAPI(t *testing.T, limit ratelimit.Limit, styles []headerStyle, maxWorkers int, f func(t *testing.T, api limitedAPI, workers int)) {
	rnd := rand.New(rand.NewPCG(uint64(limit.Events), 0))
	for _, algorithm := range []ratelimit.Algorithm{ratelimit.TokenBucket, ratelimit.FixedWindow} {
		for _, headers := range styles {
			api := limitedAPI{limit, algorithm, headers, time.Duration(1+rnd.IntN(300)) * time.Millisecond}
			workers := maxWorkers - rnd.IntN(maxWorkers/4) // large pools are the hard case
			synctest.Test(t, func(t *testing.T) {
				t.Logf("%v, %d workers", api, workers)
				f(t, api, workers)
			})
		}
	}
}

// batchTransport returns the transport from ExampleNewTransport_batchJob, with opts in place of
// WithPacing.
func batchTransport(server http.RoundTripper, opts ...httplimit.TransportOption) http.RoundTripper {
	recipe := []httplimit.TransportOption{httplimit.WithRetries(20), httplimit.WithMaxWait(10 * time.Minute)}
	return httplimit.NewTransport(attempt{&http.Client{Transport: server, Timeout: 30 * time.Second}}, append(recipe, opts...)...)
}

func TestBatchWithKnownLimit(t *testing.T) {
	for _, perMinute := range []int64{20, 60, 300} {
		forEachAPI(t, ratelimit.PerMinute(perMinute), allHeaderStyles, 128, func(t *testing.T, api limitedAPI, workers int) {
			server, _ := api.start(t)
			client := &http.Client{Transport: server}

			limiter, err := ratelimit.New(ratelimit.PerMinute(perMinute * 9 / 10).WithBurst(1))
			if err != nil {
				panic(err)
			}
			process := func(ctx context.Context) error { // ctx has no deadline
				if err := limiter.Wait(ctx); err != nil {
					return err
				}
				ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
				defer cancel()
				return callAPI(ctx, client)
			}

			failed, took := testkit.RunJob(batchItems, workers, func(int) error { return process(t.Context()) })
			assert.Zero(t, failed)
			assert.Less(t, took, api.idealTime(batchItems, workers)*115/100)
		})
	}
}

func TestBatchWithUnknownLimit(t *testing.T) {
	for _, perMinute := range []int64{60, 150} {
		forEachAPI(t, ratelimit.PerMinute(perMinute), allHeaderStyles, 16, func(t *testing.T, api limitedAPI, workers int) {
			server, _ := api.start(t)
			failed, took := runCalls(t, batchItems, workers, batchTransport(server, httplimit.WithPacing()))
			maxFailed := batchItems / 100
			if len(api.headers) == 0 { // retries cannot aim for the start of a window
				maxFailed = batchItems / 20
			}
			assert.LessOrEqual(t, failed, maxFailed)
			assert.Less(t, took, 2*api.idealTime(batchItems, workers))
		})
	}
}

func TestBatchWithLongWindowOrLargePool(t *testing.T) {
	for maxWorkers, limit := range map[int]ratelimit.Limit{
		16:  {Events: 150, Period: 15 * time.Minute},
		128: ratelimit.PerMinute(60),
	} {
		forEachAPI(t, limit, []headerStyle{ietfHeaders, onlyRetryAfter}, maxWorkers, func(t *testing.T, api limitedAPI, workers int) {
			server, _ := api.start(t)
			transport := batchTransport(server, httplimit.WithPacing(), httplimit.WithRetries(100), httplimit.WithMaxWait(2*time.Hour))
			failed, took := runCalls(t, batchItems, workers, transport)
			assert.Zero(t, failed)
			assert.Less(t, took, 2*api.idealTime(batchItems, workers))
		})
	}
}

func TestBatchWithUnpacedPerSecondLimit(t *testing.T) {
	for _, perSecond := range []int64{5, 10} {
		forEachAPI(t, ratelimit.PerSecond(perSecond), []headerStyle{onlyRetryAfter, noHeaders}, 32, func(t *testing.T, api limitedAPI, workers int) {
			const lastBackoff = 35 * time.Second
			server, _ := api.start(t)
			failed, took := runCalls(t, batchItems, workers, batchTransport(server))
			assert.Zero(t, failed)
			assert.Less(t, took, api.idealTime(batchItems, workers)*3/2+lastBackoff)
		})
	}
}

func TestBatchCallThatIsAlwaysRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := roundTripFunc(func(*http.Request) (*http.Response, error) { return responseWith(http.StatusTooManyRequests), nil })
		failed, took := runCalls(t, 1, 1, batchTransport(server, httplimit.WithPacing()))
		assert.Equal(t, 1, failed)
		assert.InDelta(t, 6, took.Minutes(), 1.5)
	})
}

// The timeout excludes the wait before an attempt, and covers the response body.
func TestBatchAttemptTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reset := time.Now().Add(2 * time.Minute)
		var sent time.Time
		server := roundTripFunc(func(r *http.Request) (*http.Response, error) {
			sent = time.Now()
			if sent.Before(reset) {
				return responseWith(http.StatusTooManyRequests, "Retry-After", "120"), nil
			}
			body, stalled := io.Pipe()
			context.AfterFunc(r.Context(), func() { stalled.CloseWithError(context.DeadlineExceeded) })
			return &http.Response{StatusCode: http.StatusOK, Body: body}, nil
		})
		err := callAPI(t.Context(), &http.Client{Transport: batchTransport(server)})
		assert.ErrorIs(t, err, context.DeadlineExceeded)
		assert.Equal(t, 30*time.Second, time.Since(sent))
	})
}

// An added Retry-After would take precedence over the server's own retry time.
func TestBatchAttemptRetryAfter(t *testing.T) {
	for _, c := range []struct {
		header []string
		want   string
	}{
		{nil, "1"},
		{[]string{"X-RateLimit-Remaining", "0"}, "1"},
		{[]string{"RateLimit", `"day";r=5;t=600`}, "1"},
		{[]string{"Retry-After", "60"}, "60"},
		{[]string{"Retry-After-Ms", "60000"}, ""},
		{[]string{"RateLimit", `"minute";r=0;t=60`}, ""},
		{[]string{"X-RateLimit-Remaining", "0", "X-RateLimit-Reset", "60"}, ""},
		{[]string{"X-GitHub-Request-Id", "1"}, ""},
	} {
		server := roundTripFunc(func(*http.Request) (*http.Response, error) {
			return responseWith(http.StatusTooManyRequests, c.header...), nil
		})
		client := &http.Client{Transport: attempt{&http.Client{Transport: server}}}
		resp, err := client.Get("http://api/")
		require.NoError(t, err)
		assert.Equal(t, c.want, resp.Header.Get("Retry-After"), c.header)
	}
}
