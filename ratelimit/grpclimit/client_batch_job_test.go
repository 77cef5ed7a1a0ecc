package grpclimit_test

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/grpclimit"
	"github.com/stretchr/testify/assert"
	"google.golang.org/grpc/status"
)

// With DialOptions, a pool whose queue outlasts the deadline loses most of its items. It loses none
// if it waits before it starts the timeout, as docs/batch.md advises.
func TestBatchWithKnownLimit(t *testing.T) {
	const items, timeout = 200, 5 * time.Second
	for seed := range testkit.Seeds(t, uint64(4)) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		perSecond := 2 + rnd.Int64N(4)
		workers := 32 + rnd.IntN(32)
		algorithm := []ratelimit.Algorithm{ratelimit.TokenBucket, ratelimit.FixedWindow}[seed%2]
		synctest.Test(t, func(t *testing.T) {
			s := inMemoryServer(t, must(grpclimit.New(must(ratelimit.NewKeyed(ratelimit.PerSecond(perSecond), ratelimit.WithAlgorithm(algorithm))), byPeer)))
			limit := ratelimit.PerMinute(60 * perSecond * 9 / 10).WithBurst(1)
			call := func(c client) error { return status.Error(c.call(withTimeout(t, timeout), get, 1).code, "") }

			limiter := must(ratelimit.New(limit))
			plain := s.dial(t)
			failed, took := testkit.RunJob(items, workers, func(int) error {
				if err := limiter.Wait(t.Context()); err != nil {
					return err
				}
				return call(plain)
			})
			assert.Zero(t, failed)
			assert.Less(t, took, items*time.Second/time.Duration(perSecond)*115/100)

			throttled := s.dial(t, must(grpclimit.New(keyed(limit))).DialOptions()...)
			failed, _ = testkit.RunJob(items, workers, func(int) error { return call(throttled) })
			assert.Greater(t, failed, items/2)
		})
	}
}
