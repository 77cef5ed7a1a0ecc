package httplimit_test

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/httplimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Three keys with 8 slots each flood the server, while a fourth sends one request at a time. To
// never reject the fourth key, the concurrency limit must exceed twice the slots of the flooding
// keys.
func TestConcurrencyHeadroomForSlots(t *testing.T) {
	rejected := func(concurrency int) (n int) {
		synctest.Test(t, func(t *testing.T) {
			slots, err := ratelimit.NewSlots(func(context.Context, string) (int, error) { return 8, nil })
			require.NoError(t, err)
			h := middleware(t, keyed(t, ratelimit.Unlimited), httplimit.WithSlots(slots), httplimit.WithConcurrency(concurrency),
				httplimit.WithKey(func(r *http.Request) (string, error) { return r.URL.Path, nil }),
			).Handler(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { time.Sleep(100 * time.Millisecond) }))

			ctx, stop := context.WithCancel(t.Context())
			var flood sync.WaitGroup
			flood.Go(func() {
				for i := 0; ctx.Err() == nil; i++ {
					flood.Go(func() { get(h, fmt.Sprint("/", i%3)) })
					synctest.Wait()
					time.Sleep(time.Millisecond)
				}
			})
			time.Sleep(time.Millisecond / 2)
			for range 40 {
				if get(h, "/quiet").Code != http.StatusOK {
					n++
				}
				time.Sleep(13 * time.Millisecond)
			}
			stop()
			flood.Wait()
		})
		return n
	}
	assert.Positive(t, rejected(32))
	assert.Zero(t, rejected(3*2*8+1))
}

// A background job gets the slot as soon as the first request releases it, ahead of a second
// request that is retrying at that time.
func TestSlotsSharedWithWaiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const requestTime = 20 * time.Millisecond
		slots, err := ratelimit.NewSlots(func(context.Context, string) (int, error) { return 1, nil })
		require.NoError(t, err)
		h := middleware(t, keyed(t, ratelimit.Unlimited), httplimit.WithSlots(slots),
			httplimit.WithKey(func(*http.Request) (string, error) { return "alice", nil }),
		).Handler(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { time.Sleep(requestTime) }))

		statuses := make(chan int, 2)
		for range 2 {
			go func() { statuses <- get(h, "/").Code }()
			synctest.Wait()
		}
		start := time.Now()
		release, err := slots.Wait(t.Context(), "alice")
		require.NoError(t, err)
		defer release()
		assert.Equal(t, requestTime, time.Since(start))
		assert.Equal(t, http.StatusOK, <-statuses)
		assert.Equal(t, http.StatusTooManyRequests, <-statuses)
	})
}
