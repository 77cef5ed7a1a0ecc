package ratelimit

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/curves"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/grpclimit"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

const retryPolicy = `{"methodConfig": [{"name": [{}], "retryPolicy": {"maxAttempts": 5, "initialBackoff": "0.1s",
	"maxBackoff": "1s", "backoffMultiplier": 2, "retryableStatusCodes": ["RESOURCE_EXHAUSTED"]}}]}`

// callGRPC starts a gRPC health service behind the given interceptor, and returns a Program that
// calls it.
func callGRPC(t *testing.T, w *curves.World, limit grpc.UnaryServerInterceptor) curves.Program {
	count := func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
		defer w.Begin()()
		return handler(ctx, req)
	}
	server := grpc.NewServer(grpc.ChainUnaryInterceptor(count, limit))
	healthpb.RegisterHealthServer(server, health.NewServer())
	listener, err := w.Network.Listen(address)
	require.NoError(t, err)
	go server.Serve(listener)
	t.Cleanup(server.Stop)

	conn, err := grpc.NewClient("passthrough:///"+address,
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, to string) (net.Conn, error) { return w.Dial(ctx, "tcp", to) }),
		grpc.WithDefaultServiceConfig(retryPolicy))
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	client := healthpb.NewHealthClient(conn)
	return forBothKeys(func(ctx context.Context, key string) error {
		_, err := client.Check(metadata.AppendToOutgoingContext(ctx, "api-key", key), new(healthpb.HealthCheckRequest))
		return err
	})
}

// withMaxLatency returns p with an added check that no request takes longer than d.
func withMaxLatency(d time.Duration, p curves.Program) curves.Program {
	var late atomic.Int64
	request := p.Request
	p.Request = func(ctx context.Context, i int) error {
		defer time.AfterFunc(d, func() { late.Add(1) }).Stop()
		return request(ctx, i)
	}
	p.Promise = func() error {
		if n := late.Load(); n > 0 {
			return fmt.Errorf("%d calls took longer than %v", n, d)
		}
		return nil
	}
	return p
}

// A grpc-go client retries rejected calls. grpclimit sends retry pushback with each rejection, and
// the baseline does not.
func TestPushback(t *testing.T) {
	distkit := func(t *testing.T, w *curves.World, limit ratelimit.Limit) curves.Program {
		interceptor, err := grpclimit.NewRules(grpclimit.Rule{
			Method:  healthpb.Health_Check_FullMethodName,
			Limiter: newKeyed(t, limit),
			Options: []grpclimit.Option{grpclimit.WithKey(grpclimit.KeyByMetadata("api-key"))},
		})
		require.NoError(t, err)
		// Each of the four retries can wait for the next token plus the 5 s horizon. The last three
		// also add jitter.
		interval := limit.Period / time.Duration(limit.Events)
		return withMaxLatency(4*(interval+5*time.Second)+(2+4+8)*time.Second, callGRPC(t, w, interceptor.UnaryServer()))
	}
	plain := func(t *testing.T, w *curves.World, limit ratelimit.Limit) curves.Program {
		keyed := newKeyed(t, limit)
		return callGRPC(t, w, func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
			if !keyed.AllowString(metadata.ValueFromIncomingContext(ctx, "api-key")[0]) {
				return nil, status.Error(codes.ResourceExhausted, "rate limit exceeded")
			}
			return handler(ctx, req)
		})
	}
	check(t, distkit, plain, map[string]curves.Curve{
		"1 a minute":  {Limited: true, Recovery: 5 * time.Minute, Except: curves.Exception{Reason: nextToken, Wait: 4 * time.Minute, Work: 15}},
		"20 a minute": {Limited: true, Recovery: 30 * time.Second, Except: curves.Exception{Reason: reservedTokens, Until: 1.1, Wait: 5 * time.Second}},
		"60 a minute": {
			Limited: true, Recovery: 30 * time.Second, Except: curves.Exception{Reason: reservedTokens, Until: 2, Wait: 5 * time.Second, Work: 8}, Gate: []float64{4}, Long: true,
		},
		"10 a second": {
			Limited: true, Recovery: 30 * time.Second, Except: curves.Exception{Reason: reservedTokens, Until: 2, Wait: 5500 * ms, Work: 85}, Gate: []float64{2}, Long: true,
		},
		"2000 a second": {Limited: true, Recovery: 3 * time.Second, Deadline: 1500 * ms, Except: curves.Exception{Reason: stillFilling, Until: 1.1, Work: 360}},
	})
}
