package quorum_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/quorum"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// overloadCases lists the operations that send extra calls when a replica is slow. The calls field
// is the number of calls per operation in a healthy cluster.
var overloadCases = map[string]struct {
	r     int
	opts  []quorum.Option
	write bool
	calls float64
}{
	"single-replica read": {r: 1, calls: 1},
	"hedged read":         {r: 2, opts: []quorum.Option{quorum.WithHedge(quorum.Hedge{})}, calls: 2},
	"sloppy read":         {r: 2, opts: []quorum.Option{quorum.WithSloppy(2)}, calls: 3},
	"sloppy write":        {r: 2, opts: []quorum.Option{quorum.WithSloppy(2)}, write: true, calls: 3},
}

// requestWithin performs one read or write with the given timeout. Each replica responds after
// delay(node).
func requestWithin(timeout time.Duration, c *quorum.Coordinator, write bool, delay func(node string) time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	call := func(ctx context.Context, t quorum.Target) error {
		select {
		case <-time.After(delay(t.Node)):
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if write {
		_, err := quorum.Write(ctx, c, abcde, quorum.WriteOp{Call: call})
		return err
	}
	_, err := quorum.Read(ctx, c, abcde, quorum.Op[int]{Merge: keepFirst[int], Call: func(ctx context.Context, t quorum.Target) (int, error) {
		return 1, call(ctx, t)
	}})
	return err
}

func fixedDelay(d time.Duration) func(string) time.Duration {
	return func(string) time.Duration { return d }
}

// When all replicas are equally slow, extra calls only add load, so they must stay rare. This must
// hold whether or not the replicas were fast earlier, and whether or not they meet the deadline.
func TestExtraCallsInSlowCluster(t *testing.T) {
	for name, x := range overloadCases {
		for _, times := range [][2]time.Duration{{60 * ms, 100 * ms}, {95 * ms, 100 * ms}, {150 * ms, 100 * ms}, {600 * ms, time.Second}, {600 * ms, time.Hour}} {
			for _, warm := range []int{0, 500} {
				delay, timeout := times[0], times[1]
				t.Run(fmt.Sprintf("%s/%v of %v/warm=%d", name, delay, timeout, warm), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						c := newCoordinator(t, 3, x.r, 2, x.opts...)
						for range warm {
							require.NoError(t, requestWithin(timeout, c, x.write, fixedDelay(ms)))
						}
						const requests = 100
						before := c.Stats().Calls
						for range requests {
							err := requestWithin(timeout, c, x.write, fixedDelay(delay))
							require.Equal(t, delay < timeout, err == nil, "%v", err)
						}
						require.NoError(t, c.Close(t.Context()))
						require.LessOrEqual(t, float64(c.Stats().Calls-before)/requests, x.calls+0.25)
					})
				})
			}
		}
	}
}

// Until the first slow responses arrive, a slow cluster looks like a hung replica, so concurrent reads
// call every replica regardless of the hedge budget.
func TestExtraCallsAtStartOfSlowdown(t *testing.T) {
	for name, opts := range map[string][]quorum.Option{"plain": nil, "hedged": {quorum.WithHedge(quorum.Hedge{})}} {
		synctest.Test(t, func(t *testing.T) {
			c := newCoordinator(t, 3, 1, 2, opts...)
			var wg sync.WaitGroup
			// run starts 100 reads per second, and returns the calls and hedges per read.
			run := func(latency time.Duration) (calls, hedges float64) {
				const reads = 500
				before := c.Stats()
				for range reads {
					wg.Go(func() { assert.NoError(t, requestWithin(time.Hour, c, false, fixedDelay(latency))) })
					time.Sleep(10 * ms)
				}
				after := c.Stats()
				return float64(after.Calls-before.Calls) / reads, float64(after.Hedges-before.Hedges) / reads
			}
			run(20 * ms)
			calls, hedges := run(5 * time.Second)
			assert.Greater(t, calls, 2.5, name)
			assert.Less(t, hedges, 0.15, name)
			calls, _ = run(5 * time.Second) // the first slow responses arrive
			assert.Less(t, calls, 1.25, name)
			wg.Wait()
			require.NoError(t, c.Close(t.Context()))
		})
	}
}

// If one replica keeps hanging after a cluster-wide overload, requests must soon bypass it, even
// when the healthy replicas need more than half of the timeout.
func TestHungReplicaAfterOverload(t *testing.T) {
	for name, x := range overloadCases {
		for _, delay := range []time.Duration{ms, 40 * ms, 60 * ms} {
			synctest.Test(t, func(t *testing.T) {
				c := newCoordinator(t, 3, x.r, 2, x.opts...)
				for range 20 {
					require.Error(t, requestWithin(100*ms, c, x.write, fixedDelay(150*ms)))
				}
				failed := 0
				for i := range 150 {
					err := requestWithin(100*ms, c, x.write, func(node string) time.Duration {
						if node == "a" {
							return time.Hour
						}
						return delay
					})
					if err != nil && i >= 50 {
						failed++
					}
				}
				allowed := 0
				if delay > 50*ms {
					allowed = 7 // once per second, a request probes a and has no time left to fail over
				}
				require.LessOrEqual(t, failed, allowed, "%s, %v", name, delay)
				require.NoError(t, c.Close(t.Context()))
			})
		}
	}
}
