package httplimit_test

import (
	"context"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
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

// With enough retries, NewTransport also finishes a job if the server sends retry times.

func TestTransportJobWithPacing(t *testing.T) {
	for _, perMinute := range testkit.Size(t, []int64{60}, []int64{60, 150}) {
		forEachAPI(t, ratelimit.PerMinute(perMinute), []headerStyle{ietfHeaders, legacyHeaders, onlyRetryAfter}, 16, func(t *testing.T, api limitedAPI, workers int) {
			server, _ := api.start(t)
			transport := httplimit.NewTransport(server, httplimit.WithPacing(), httplimit.WithRetries(20), httplimit.WithMaxWait(10*time.Minute))
			failed, took := runCalls(t, batchItems, workers, transport)
			assert.LessOrEqual(t, failed, batchItems/100)
			assert.Less(t, took, 2*api.idealTime(batchItems, workers))
		})
	}
}

func TestTransportJobWithLongWindowOrLargePool(t *testing.T) {
	for maxWorkers, limit := range map[int]ratelimit.Limit{
		16:  {Events: 150, Period: 15 * time.Minute},
		128: ratelimit.PerMinute(60),
	} {
		forEachAPI(t, limit, []headerStyle{ietfHeaders, onlyRetryAfter}, maxWorkers, func(t *testing.T, api limitedAPI, workers int) {
			server, _ := api.start(t)
			transport := httplimit.NewTransport(server, httplimit.WithPacing(), httplimit.WithRetries(100), httplimit.WithMaxWait(2*time.Hour))
			failed, took := runCalls(t, batchItems, workers, transport)
			assert.Zero(t, failed)
			assert.Less(t, took, 2*api.idealTime(batchItems, workers))
		})
	}
}

func TestTransportJobWithUnpacedPerSecondLimit(t *testing.T) {
	for _, perSecond := range testkit.Size(t, []int64{5}, []int64{5, 10}) {
		forEachAPI(t, ratelimit.PerSecond(perSecond), []headerStyle{onlyRetryAfter}, 32, func(t *testing.T, api limitedAPI, workers int) {
			const lastBackoff = 35 * time.Second
			server, _ := api.start(t)
			transport := httplimit.NewTransport(server, httplimit.WithRetries(20), httplimit.WithMaxWait(10*time.Minute))
			failed, took := runCalls(t, batchItems, workers, transport)
			assert.Zero(t, failed)
			assert.Less(t, took, api.idealTime(batchItems, workers)*3/2+lastBackoff)
		})
	}
}

// The tests below verify the pacing settings recommended in the comment on WithPacing.

func TestPacingWithWorkerPool(t *testing.T) {
	for _, perMinute := range []int64{12, 60, 600} {
		lost := func(opts ...httplimit.TransportOption) int64 {
			var lost atomic.Int64
			synctest.Test(t, func(t *testing.T) {
				h := middleware(t, keyed(t, ratelimit.PerMinute(perMinute).WithBurst(12))).Handler(&recordingHandler{})
				transport := httplimit.NewTransport(handlerTransport{h}, append(opts, httplimit.WithMaxWait(time.Minute))...)
				var workers sync.WaitGroup
				for range 8 {
					workers.Go(func() {
						for range 50 {
							resp, err := transport.RoundTrip(httptest.NewRequest(http.MethodGet, "/", nil))
							if err != nil || resp.StatusCode != http.StatusOK {
								lost.Add(1)
							}
						}
					})
				}
				workers.Wait()
			})
			return lost.Load()
		}
		t.Logf("%d per minute: %d of 400 requests failed without pacing", perMinute, lost())
		assert.Zero(t, lost(httplimit.WithPacing()), "%d per minute", perMinute)
	}
}

// Eight goroutines share 12 requests per minute. The wait that gives each of them a turn depends on the
// server's algorithm and headers.
func TestPacingMaxWaitWithEachAlgorithm(t *testing.T) {
	items, workers := testkit.Size(t, 120, 400), 8
	for _, c := range []struct {
		algorithm        ratelimit.Algorithm
		headers          headerStyle
		enough, tooShort time.Duration
	}{
		{ratelimit.TokenBucket, ietfHeaders, time.Minute, 20 * time.Second},
		{ratelimit.FixedWindow, ietfHeaders, 2 * time.Minute, 40 * time.Second},
		{ratelimit.SlidingWindow, ietfHeaders, 2 * time.Minute, 40 * time.Second},
		{ratelimit.TokenBucket, legacyHeaders, 5 * time.Minute, 40 * time.Second},
		{ratelimit.FixedWindow, legacyHeaders, 5 * time.Minute, 40 * time.Second},
		{ratelimit.SlidingWindow, legacyHeaders, 5 * time.Minute, 40 * time.Second},
	} {
		for _, latency := range []time.Duration{10 * time.Millisecond, time.Second} {
			api := limitedAPI{ratelimit.PerMinute(12), c.algorithm, c.headers, latency}
			lost := func(maxWait time.Duration) (failed int) {
				synctest.Test(t, func(t *testing.T) {
					server, _ := api.start(t)
					client := &http.Client{Transport: httplimit.NewTransport(server, httplimit.WithPacing(), httplimit.WithMaxWait(maxWait))}
					failed, _ = testkit.RunJob(items, workers, func(int) error { return callAPI(t.Context(), client) })
				})
				return failed
			}
			assert.Zero(t, lost(c.enough), "%v, maximum wait %v", api, c.enough)
			assert.Positive(t, lost(c.tooShort), "%v, maximum wait %v", api, c.tooShort)
		}
	}
}

// docs/overload.md gives this WithMaxWait for calls that arrive in clumps.
func TestMaxWaitWithClumpedCalls(t *testing.T) {
	const callers = 12
	for _, limit := range []ratelimit.Limit{
		ratelimit.PerMinute(12).WithBurst(1),
		ratelimit.PerMinute(60).WithBurst(1),
		ratelimit.PerMinute(120).WithBurst(2), // the smallest burst that the advice covers
	} {
		interval := limit.Period / time.Duration(limit.Events)
		for wantUsage, headers := range map[float64]headerStyle{0.85: ietfHeaders, 0.6: legacyHeaders} {
			api := limitedAPI{limit, ratelimit.TokenBucket, headers, 20 * time.Millisecond}
			advised := usageWithClumps(t, api, callers, httplimit.WithMaxWait(5*time.Second+callers*interval), httplimit.WithPacing())
			assert.Greater(t, advised, wantUsage, "%v", api)
			assert.Less(t, usageWithClumps(t, api, callers, httplimit.WithMaxWait(interval)), 0.5, "%v, waiting one interval", api)
		}
	}
}

// usageWithClumps returns the fraction of api's limit that is used if calls arrive faster than it allows,
// in clumps of varying size and spacing. A call is dropped if all the callers are busy.
func usageWithClumps(t *testing.T, api limitedAPI, callers int, opts ...httplimit.TransportOption) (usage float64) {
	synctest.Test(t, func(t *testing.T) {
		const events = 200
		interval := api.limit.Period / time.Duration(api.limit.Events)
		ctx, cancel := context.WithTimeout(t.Context(), events*interval)
		defer cancel()
		server, _ := api.start(t)
		client := &http.Client{Transport: httplimit.NewTransport(server, opts...)}
		rng := rand.New(rand.NewPCG(1, 2))

		var busy, succeeded atomic.Int64
		var calls sync.WaitGroup
		for ctx.Err() == nil {
			clump := callers/2 + rng.IntN(callers/2+1)
			for range min(clump, callers-int(busy.Load())) {
				busy.Add(1)
				calls.Go(func() {
					defer busy.Add(-1)
					if callAPI(ctx, client) == nil {
						succeeded.Add(1)
					}
				})
			}
			time.Sleep(time.Duration((0.2 + 0.8*rng.Float64()) * float64(clump) * float64(interval)))
		}
		calls.Wait()
		usage = float64(succeeded.Load()) / events
	})
	return usage
}

func TestPacingWithMonthlyQuota(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // fake time starts on January 1
		month, err := ratelimit.NewQuotas(func(context.Context, string) (ratelimit.Quota, error) {
			return ratelimit.Monthly(100_000, 1, time.UTC), nil
		})
		require.NoError(t, err)
		h := middleware(t, month, httplimit.WithKey(func(*http.Request) (string, error) { return "key", nil })).Handler(&recordingHandler{})
		time.Sleep(13 * 24 * time.Hour)
		require.NoError(t, month.Charge(t.Context(), "key", 50_000))

		start := time.Now()
		assert.Equal(t, 102, sendSequentially(t, h, 102, httplimit.WithPacing()))
		assert.InDelta(t, 31, time.Since(start).Seconds()/100, 0.5)
	})
}
