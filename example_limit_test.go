package distkit_test

import (
	"context"
	"fmt"
	"time"

	"github.com/distkit/distkit/lru"
	"github.com/distkit/distkit/ratelimit"
)

// exactLimiter is a Decider that keeps a sliding log per client, so the limit holds over every window.
type exactLimiter struct {
	limit ratelimit.Limit
	logs  *lru.Concurrent[string, *ratelimit.SlidingLog]
}

func (e exactLimiter) Decide(_ context.Context, client string, n int64) (ratelimit.Result, error) {
	log, ok := e.logs.Get(client)
	if !ok {
		empty, err := ratelimit.NewSlidingLog(e.limit)
		if err != nil {
			return ratelimit.Result{}, err
		}
		log, _ = e.logs.GetOrSet(client, empty)
	}
	return log.Take(n), nil
}

// This example allows each client at most 20 requests in any 60-second window. The Decider can be
// passed to httplimit.New. Size the cache for every client seen in a minute, because an evicted
// client starts again with an empty log. The cache uses LRU so that it evicts idle clients rather
// than new ones.
func Example_exactLimit() {
	logs, err := lru.NewConcurrent[string, *ratelimit.SlidingLog](100_000,
		lru.WithPolicy(lru.LRU), lru.WithTTL(time.Minute), lru.WithSliding())
	if err != nil {
		panic(err)
	}
	limit := exactLimiter{ratelimit.PerMinute(20), logs}
	allowed := 0
	for range 100 {
		r, err := limit.Decide(context.Background(), "192.0.2.1", 1)
		if err != nil {
			panic(err)
		}
		if r.Allowed {
			allowed++
		}
	}
	fmt.Println(allowed, "of 100 requests allowed")
	// Output: 20 of 100 requests allowed
}
