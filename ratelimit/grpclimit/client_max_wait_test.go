package grpclimit_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/grpclimit"
	"github.com/stretchr/testify/assert"
	"google.golang.org/grpc"
)

// throttledClient returns a client that uses limit, connected to a server that has none.
func throttledClient(t *testing.T, limit *grpclimit.Interceptor) client {
	return inMemoryServer(t, new(grpclimit.Interceptor)).dial(t, limit.DialOptions()...)
}

func TestMaxWait(t *testing.T) {
	limit := ratelimit.Every(time.Minute)
	for name, newLimiter := range map[string]func() ratelimit.Decider{
		"Keyed": func() ratelimit.Decider { return keyed(limit) },
		"Plans": func() ratelimit.Decider { return plans(limit) },
	} {
		for _, maxWait := range []time.Duration{0, 10 * time.Second} {
			t.Run(fmt.Sprint(name, "/", maxWait), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := throttledClient(t, must(grpclimit.New(newLimiter(), grpclimit.WithMaxWait(maxWait), grpclimit.WithMessages(keyed(limit), 0))))
					start := time.Now()
					assert.Zero(t, c.call(t.Context(), get, 1))
					assert.Equal(t, outcome{exhausted, "", time.Minute}, c.call(t.Context(), get, 1))
					assert.Equal(t, outcome{exhausted, "", time.Minute}, c.upload(t.Context()))
					assert.Zero(t, time.Since(start), "the rejected calls should fail immediately")

					time.Sleep(time.Minute - maxWait)
					assert.Zero(t, c.upload(t.Context(), 1, 1), "the rejected calls must not be charged")
					assert.Equal(t, 2*time.Minute, time.Since(start), "the second message should wait beyond maxWait")
				})
			})
		}
	}
}

func TestNegativeMaxWait(t *testing.T) {
	_, err := grpclimit.New(keyed(ratelimit.Unlimited), grpclimit.WithMaxWait(-time.Second))
	assert.EqualError(t, err, "grpclimit: WithMaxWait is -1s, want at least 0")
}

func TestMaxWaitWithShorterDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := throttledClient(t, must(grpclimit.New(keyed(ratelimit.Every(time.Minute)), grpclimit.WithMaxWait(time.Hour))))
		assert.Zero(t, c.call(t.Context(), get, 1))
		assert.Equal(t, exhausted, c.call(withTimeout(t, time.Second), get, 1).code)
	})
}

func TestMaxWaitPerRule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shared := keyed(ratelimit.Every(time.Minute))
		c := throttledClient(t, must(grpclimit.NewRules(
			grpclimit.Rule{Method: get, Limiter: shared, Options: []grpclimit.Option{grpclimit.WithMaxWait(time.Second)}},
			grpclimit.Rule{Method: "*", Limiter: shared},
		)))
		start := time.Now()
		assert.Zero(t, c.call(t.Context(), get, 1))
		assert.Equal(t, exhausted, c.call(t.Context(), get, 1).code)
		assert.Zero(t, c.call(t.Context(), put, 1))
		assert.Equal(t, time.Minute, time.Since(start))
	})
}

// At four times the limit, every algorithm keeps serving calls, and none waits too long.
func TestMaxWaitUnderOverload(t *testing.T) {
	const rate, seconds, maxWait = 20, 10, 500 * time.Millisecond
	for _, algorithm := range []ratelimit.Algorithm{ratelimit.TokenBucket, ratelimit.FixedWindow, ratelimit.SlidingWindow} {
		synctest.Test(t, func(t *testing.T) {
			limiter := must(ratelimit.NewKeyed(ratelimit.PerSecond(rate), ratelimit.WithAlgorithm(algorithm)))
			c := throttledClient(t, must(grpclimit.New(limiter, grpclimit.WithMaxWait(maxWait))))
			var served atomic.Int64
			var calls sync.WaitGroup
			for range 4 * rate * seconds {
				calls.Go(func() {
					start := time.Now()
					if got := c.call(withTimeout(t, time.Second), get, 1); got.code != exhausted {
						assert.Zero(t, got, algorithm)
						served.Add(1)
					}
					assert.LessOrEqual(t, time.Since(start), maxWait, algorithm)
				})
				time.Sleep(time.Second / (4 * rate))
			}
			calls.Wait()
			assert.InDelta(t, rate*seconds, served.Load(), 1.5*rate, algorithm) // a burst, plus the last queue
		})
	}
}

func TestServerIgnoresMaxWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := inMemoryServer(t, must(grpclimit.New(plans(ratelimit.Every(time.Minute)), byPeer, grpclimit.WithMaxWait(time.Hour)))).dial(t)
		assert.Zero(t, c.call(t.Context(), get, 1))
		assert.Equal(t, exhausted, c.call(t.Context(), get, 1).code)
	})
}

// At twice the limit, calls that need 100 ms of their one-second timeout must still succeed at the limit's rate.
func TestDefaultMaxWaitUnderOverload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rate, seconds = 50, 30
		limit := must(grpclimit.New(keyed(ratelimit.PerSecond(rate).WithBurst(1))))
		invoke := func(ctx context.Context, _ string, _, _ any, _ *grpc.ClientConn, _ ...grpc.CallOption) error {
			time.Sleep(100 * time.Millisecond)
			return ctx.Err()
		}
		var served atomic.Int64
		var calls sync.WaitGroup
		for range 2 * rate * seconds {
			calls.Go(func() {
				if limit.UnaryClient(withTimeout(t, time.Second), get, nil, nil, nil, invoke) == nil {
					served.Add(1)
				}
			})
			time.Sleep(time.Second / (2 * rate))
		}
		calls.Wait()
		assert.InDelta(t, rate*seconds, served.Load(), rate)
	})
}
