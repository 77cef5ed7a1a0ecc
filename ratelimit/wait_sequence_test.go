package ratelimit_test

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/assert"
)

// The manual warns against waiting on two limiters in sequence. Here, three endpoints that each allow
// 100 calls per minute release their queues together, although the overall limit is 100 per second.
func TestWaitOnTwoLimiters(t *testing.T) {
	busiestSecond := func(overall, perEndpoint ratelimit.Limit) (peak int) {
		synctest.Test(t, func(t *testing.T) {
			first := must(ratelimit.New(overall))
			second := must(ratelimit.NewKeyed(perEndpoint, ratelimit.WithAlgorithm(ratelimit.FixedWindow)))
			calls := map[int64]int{}
			var mu sync.Mutex
			var wg sync.WaitGroup
			for i := range 600 {
				wg.Go(func() {
					assert.NoError(t, first.Wait(t.Context()))
					assert.NoError(t, ratelimit.Wait(t.Context(), second, fmt.Sprint(i%3), 1))
					mu.Lock()
					defer mu.Unlock()
					now := time.Now().Unix()
					calls[now]++
					peak = max(peak, calls[now])
				})
			}
			wg.Wait()
		})
		return peak
	}
	assert.Greater(t, busiestSecond(ratelimit.PerSecond(100).WithBurst(1), ratelimit.PerMinute(100)), 200)
	assert.LessOrEqual(t, busiestSecond(ratelimit.Unlimited, ratelimit.PerSecond(33)), 100, "with the limit divided")
}
