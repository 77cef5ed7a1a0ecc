package ratelimit

import (
	"context"
	"testing"

	"github.com/distkit/distkit/internal/dev/curves"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/grpclimit"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
)

// throttledClient returns a gRPC client that waits for up to half its timeout, which is the default.
func throttledClient(t *testing.T, w *curves.World, limiter ratelimit.Decider) curves.Program {
	interceptor, err := grpclimit.New(limiter)
	require.NoError(t, err)
	invoke := func(ctx context.Context, _ string, _, _ any, _ *grpc.ClientConn, _ ...grpc.CallOption) error {
		return work(ctx, w)
	}
	return curves.Program{Request: func(ctx context.Context, _ int) error {
		return interceptor.UnaryClient(ctx, "/shop.Prices/Get", nil, nil, nil, invoke)
	}}
}

func TestClientInterceptor(t *testing.T) {
	distkit := func(t *testing.T, w *curves.World, limit ratelimit.Limit) curves.Program {
		return throttledClient(t, w, newKeyed(t, limit))
	}
	check(t, distkit, waitAndWork(requestTimeout/2), map[string]curves.Curve{
		"10 a second": {Limited: true, Deadline: requestTimeout, Recovery: 2 * requestTimeout, Gate: []float64{0.9, 4}},
	})
}

// The limit is in Redis, with a 20 ms round-trip time. Charging rejected calls would lower the goodput.
func TestClientInterceptorWithRedis(t *testing.T) {
	server := startRedis(t)
	distkit := func(t *testing.T, w *curves.World, limit ratelimit.Limit) curves.Program {
		return throttledClient(t, w, newShared(t, server.newStore(t, w, fastCommand), limit))
	}
	check(t, distkit, waitAndWork(requestTimeout/2), map[string]curves.Curve{
		"10 a second": {Limited: true, Distance: 20 * ms, Deadline: requestTimeout, Recovery: 2 * requestTimeout, Gate: []float64{4}},
	})
}
