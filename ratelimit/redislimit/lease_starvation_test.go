package redislimit

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/sleep"
	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The bucket refills 10 events per second and small requests use 2, so 50 take about six seconds.
// Retries of the large cost must not make the small requests lease the refill and let it expire.
func TestLargeCostWithLeases(t *testing.T) {
	wait := func(ctx context.Context, l *Limiter) error { return ratelimit.Wait(ctx, l, "key", 50) }
	poll := func(ctx context.Context, l *Limiter) error {
		for {
			results, err := l.DecideBatch(ctx, []Request{{"key", 50}})
			if err != nil || results[0].Allowed {
				return err
			}
			time.Sleep(time.Millisecond)
		}
	}
	pollMany := func(ctx context.Context, l *Limiter) error {
		results := make(chan error, 20)
		for range cap(results) {
			go func() { results <- poll(ctx, l) }()
		}
		return <-results
	}
	for name, test := range map[string]struct {
		retry func(context.Context, *Limiter) error
		size  int64
		opts  []Option
	}{
		"Wait":                         {wait, 10, nil},
		"Wait within the lease size":   {wait, 100, nil},
		"cached rejections":            {poll, 10, nil},
		"cached within the lease size": {poll, 100, nil},
		"many retries in flight":       {pollMany, 10, []Option{WithoutDenyCache()}},
		"a retry always in flight":     {poll, 10, []Option{WithoutDenyCache()}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, m := newMemoryLimiter(t, ratelimit.PerMinute(600), append(test.opts, WithLease(test.size, time.Second))...)
				m.latency = 5 * time.Millisecond
				_, err := l.Decide(ctx, "key", 600)
				require.NoError(t, err)

				waiting, cancel := context.WithTimeout(ctx, time.Minute)
				var small sync.WaitGroup
				small.Go(func() {
					for sleep.For(waiting, 500*time.Millisecond) {
						_, err := l.Decide(ctx, "key", 1)
						assert.NoError(t, err)
					}
				})
				assert.NoError(t, test.retry(waiting, l))
				assert.Less(t, time.Since(m.base), 7*time.Second)
				cancel()
				small.Wait()
				time.Sleep(time.Second) // let an abandoned round trip finish
			})
		})
	}
}

// A request that is served from a lease counts with its full cost, so each lease doubles the demand.
func TestLeaseGrowsWithCost(t *testing.T) {
	l, m := newMemoryLimiter(t, ratelimit.PerDay(100_000), WithLease(10_000, time.Hour), WithTimeout(time.Minute))
	for range 1000 {
		_, err := l.Decide(ctx, "key", 10)
		require.NoError(t, err)
	}
	assert.Equal(t, 10, m.tripCount())
}
