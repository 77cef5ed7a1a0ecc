package redislimit_test

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/httplimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestRoundTripsOfAMeteredRequest(t *testing.T) {
	c, prefix := connect(t)
	requests := newLimiter(t, c, ratelimit.PerHour(60), redislimit.WithPrefix(prefix+"req:"), redislimit.WithFallback(0.5))
	opts := []redislimit.Option{redislimit.WithPrefix(prefix), redislimit.WithFallback(0.5)}
	tokens := newLimiter(t, c, ratelimit.PerHour(100_000), opts...)
	month := newQuotas(t, c, longQuota(5000), opts...)
	streams := newSlots(t, c, 1, append(opts, longTTL)...)

	// trips returns the trips of requests, streams, tokens and month since its last call.
	var before [4]uint64
	trips := func() (since [4]uint64) {
		for i, s := range []redislimit.Stats{requests.Stats(), streams.Stats(), tokens.Stats(), month.Stats()} {
			since[i] = s.Trips - before[i]
			before[i] = s.Trips
		}
		return since
	}
	limit := must[*httplimit.Middleware](t)(httplimit.New(requests, httplimit.WithSlots(streams),
		httplimit.WithMeter(func(*http.Request) int64 { return 100 }, tokens, month)))
	serve := func(handler func(*http.Request)) int {
		w := httptest.NewRecorder()
		limit.Serve(w, httptest.NewRequest(http.MethodGet, "/", nil), handler)
		return w.Code
	}

	for _, c := range []struct {
		cost  int64
		atEnd [4]uint64
	}{{100, [4]uint64{0, 1, 0, 0}}, {30, [4]uint64{0, 1, 1, 1}}, {4000, [4]uint64{0, 1, 1, 1}}} {
		serve(func(r *http.Request) {
			require.NoError(t, httplimit.SetCost(r.Context(), c.cost))
			assert.Equal(t, [4]uint64{1, 1, 1, 1}, trips(), "at admission")
		})
		assert.Equal(t, c.atEnd, trips(), "after a cost of %d", c.cost)
	}

	serve(func(r *http.Request) {
		trips()
		for range 1000 {
			require.Equal(t, http.StatusTooManyRequests, serve(nil))
		}
		assert.Equal(t, [4]uint64{2, 0, 0, 0}, trips(), "a flood while this process holds all slots")
		require.NoError(t, httplimit.SetCost(r.Context(), 4000))
	})

	trips()
	start := time.Now()
	for range 1000 {
		require.Equal(t, http.StatusTooManyRequests, serve(nil))
	}
	flood := trips()
	assert.Equal(t, []uint64{2, 2, 2}, flood[:3], "a flood on a quota that is used up costs one charge and one refund")
	assert.LessOrEqual(t, flood[3], 1+uint64(time.Since(start)/time.Second))
}
