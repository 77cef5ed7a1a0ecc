package httplimit_test

import (
	"testing"
	"time"

	"github.com/distkit/distkit/internal/testkit"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/httplimit"
	"github.com/stretchr/testify/assert"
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
