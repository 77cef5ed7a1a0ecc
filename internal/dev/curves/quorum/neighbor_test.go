package quorum

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/curves"
	"github.com/distkit/distkit/internal/sleep"
	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/quorum/httpquorum"
	"github.com/stretchr/testify/require"
)

// One in 200 calls to replica c takes 2 s. The neighbor is a second Client in the same process,
// which reads 20 keys concurrently from healthy node d every second. The deadline is too short for
// a dial, so both clients depend on keeping their idle connections.
func TestSlowCallsWithSharedTransport(t *testing.T) {
	c := cluster{workers: 2, queue: 5, service: 10 * ms}
	curves.Check(t, curves.Curve{
		Capacity: c.capacity(),
		Distance: 80 * ms,
		Deadline: 150 * ms,
		Duration: 20 * time.Second,
		Recovery: time.Second,
		Gate:     []float64{0.5},
		Long:     true,
		Distkit: func(t *testing.T, w *curves.World) curves.Program {
			w.UseAsDefault(t)
			c.start(t, w, withSlowCalls(w, replica))
			own, other := c.newClient(t), c.newClient(t)
			q, err := quorum.New(3, 2, 2)
			require.NoError(t, err)
			t.Cleanup(func() { require.NoError(t, q.Close(context.Background())) })
			return warmedUp(t, coordinator{q, own}.read, func(ctx context.Context, i int) error {
				_, err := other.Get(ctx, quorum.Target{Node: "d", Owner: "d"}, key(i))
				return err
			})
		},
		Plain: func(t *testing.T, w *curves.World) curves.Program {
			c.start(t, w, withSlowCalls(w, baselineReplica))
			p := baseline{client: &http.Client{Transport: w.Transport(t)}, url: c.url}
			read := func(ctx context.Context, _ int) error { // canceling a call would close its connection
				return p.twoOfThree(ctx, func(node string) error { return p.call(context.WithoutCancel(ctx), http.MethodGet, node, nil) })
			}
			return warmedUp(t, read, func(ctx context.Context, _ int) error { return p.call(ctx, http.MethodGet, "d", nil) })
		},
	})
}

func (c cluster) newClient(t *testing.T) *httpquorum.Client {
	client, err := httpquorum.NewClient(c.url, withSecret, httpquorum.WithHTTPClient(new(http.Client)))
	require.NoError(t, err)
	return client
}

type newHandler = func(*testing.T, string, store) http.Handler

// withSlowCalls wraps handler to delay one in 200 calls to replica c by 2 s. It also gives node d
// enough workers for all of the neighbor's calls.
func withSlowCalls(w *curves.World, handler newHandler) newHandler {
	return func(t *testing.T, node string, s store) http.Handler {
		if node == "d" {
			s.pool = w.NewPool(neighborCalls, 0)
		}
		next := handler(t, node, s)
		var calls atomic.Int64
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if node == "c" && calls.Add(1)%200 == 150 {
				sleep.For(r.Context(), 2*time.Second)
			}
			next.ServeHTTP(w, r)
		})
	}
}

const neighborCalls = 20

// warmedUp fills the connection pools, and then returns a Program that calls read and neighbor.
func warmedUp(t *testing.T, read, neighbor func(context.Context, int) error) curves.Program {
	_ = concurrently(t.Context(), 100, read) // most of these are rejected
	require.NoError(t, concurrently(t.Context(), neighborCalls, neighbor))
	time.Sleep(time.Second)
	return curves.Program{
		Request:  read,
		Neighbor: func(ctx context.Context, _ int) error { return concurrently(ctx, neighborCalls, neighbor) },
	}
}

// concurrently runs n requests in parallel and returns their joined errors.
func concurrently(ctx context.Context, n int, request func(context.Context, int) error) error {
	errs := make([]error, n)
	var running sync.WaitGroup
	for i := range errs {
		running.Go(func() { errs[i] = request(ctx, i) })
	}
	running.Wait()
	return errors.Join(errs...)
}
