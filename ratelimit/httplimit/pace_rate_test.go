package httplimit_test

import (
	"math/rand/v2"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/testkit"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/httplimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The headers report a reset of one second for all of these limits, but a pool must reach their rates.
func TestPacingWithFastLimit(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 0))
	for _, limit := range []ratelimit.Limit{
		ratelimit.PerSecond(2),
		ratelimit.PerSecond(3), // its interval is not a whole number of nanoseconds
		ratelimit.PerSecond(20),
		ratelimit.PerSecond(10).WithBurst(2),
		ratelimit.PerMinute(420).WithBurst(3),
	} {
		for range 3 {
			const items = 600
			api := limitedAPI{limit, ratelimit.TokenBucket, ietfHeaders, time.Duration(1+rnd.IntN(150)) * time.Millisecond}
			workers := 4 + rnd.IntN(13)
			synctest.Test(t, func(t *testing.T) {
				server, _ := api.start(t)
				failed, took := runCalls(t, items, workers, httplimit.NewTransport(server, httplimit.WithPacing()))
				assert.Zero(t, failed, "%v, %d workers", api, workers)
				assert.Less(t, took, api.idealTime(items, workers)*13/10, "%v, %d workers", api, workers)
			})
		}
	}
}

// Processes that share a limit must not all keep sending at its stated rate, which gets about 15% of
// their requests rejected.
func TestPacingWithSharedFastLimit(t *testing.T) {
	const processes, items = 4, 1000
	synctest.Test(t, func(t *testing.T) {
		api := limitedAPI{ratelimit.PerSecond(10), ratelimit.TokenBucket, ietfHeaders, 20 * time.Millisecond}
		server, rejections := api.start(t)
		_, took := testkit.RunJob(processes, processes, func(int) error {
			failed, _ := runCalls(t, items, 2, httplimit.NewTransport(server, httplimit.WithPacing()))
			assert.Less(t, failed, items/50)
			return nil
		})
		assert.Less(t, rejections.Load(), int64(processes*items/9))
		assert.Less(t, took, api.idealTime(processes*items, processes)*13/10)
	})
}

// Without a burst, two processes collide even below the stated rate. If they return to that rate soon
// after each rejection, they lose over 10% of their items.
func TestPacingWithSharedBurstOfOne(t *testing.T) {
	const processes, workers, items, jobs = 2, 2, 300, 6
	var lost atomic.Int64
	for seed := range testkit.Seeds(t, uint64(jobs)) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		latency := time.Duration(1+rnd.IntN(100)) * time.Millisecond
		api := limitedAPI{ratelimit.PerSecond(3).WithBurst(1), ratelimit.TokenBucket, ietfHeaders, latency}
		synctest.Test(t, func(t *testing.T) {
			server, _ := api.start(t)
			testkit.RunJob(processes, processes, func(int) error {
				failed, _ := runCalls(t, items, workers, httplimit.NewTransport(server, httplimit.WithPacing()))
				lost.Add(int64(failed))
				return nil
			})
		})
	}
	assert.Less(t, lost.Load(), int64(jobs*processes*items/16))
}

// A serial client keeps following the stated rate, even after one rejection. Pacing by the reset time
// would take 300 s.
func TestPacingSerialClientWithBurstOfOne(t *testing.T) {
	const items = 300
	synctest.Test(t, func(t *testing.T) {
		api := limitedAPI{ratelimit.PerSecond(10).WithBurst(1), ratelimit.TokenBucket, ietfHeaders, 10 * time.Millisecond}
		server, rejections := api.start(t)
		require.NoError(t, callAPI(t.Context(), &http.Client{Transport: server}), "a login uses up the burst")
		failed, took := runCalls(t, items, 1, httplimit.NewTransport(server, httplimit.WithPacing()))
		assert.Zero(t, failed)
		assert.EqualValues(t, 1, rejections.Load())
		assert.Less(t, took, 3*api.idealTime(items, 1))
	})
}

// An exhausted bucket gets time to refill two events, rather than the second that it reports.
func TestPacingWithExhaustedFastLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := roundTripFunc(func(*http.Request) (*http.Response, error) {
			return responseWith(http.StatusOK, "RateLimit", `"a";r=0;t=1`, "RateLimit-Policy", `"a";q=10;w=1`), nil
		})
		_, took := runCalls(t, 2, 1, httplimit.NewTransport(server, httplimit.WithPacing()))
		assert.Equal(t, 200*time.Millisecond, took)
	})
}

// runCalls runs a job that sends one request per item through transport.
func runCalls(t *testing.T, items, workers int, transport http.RoundTripper) (failed int, took time.Duration) {
	client := &http.Client{Transport: transport}
	return testkit.RunJob(items, workers, func(int) error { return callAPI(t.Context(), client) })
}
