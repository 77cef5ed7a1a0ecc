package grpclimit_test

import (
	"context"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/grpclimit"
	"github.com/stretchr/testify/require"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

const (
	get, put, upload = "/test.Store/Get", "/test.Store/Put", "/test.Store/Upload"

	retryPolicy = `{"methodConfig": [{"name": [{}], "retryPolicy": {"maxAttempts": 3, "initialBackoff": "0.001s",
		"maxBackoff": "0.001s", "backoffMultiplier": 1, "retryableStatusCodes": ["RESOURCE_EXHAUSTED"]}}]}`
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

var byPeer = grpclimit.WithKey(grpclimit.KeyByPeer())

func keyed(limit ratelimit.Limit) *ratelimit.Keyed { return must(ratelimit.NewKeyed(limit)) }

// plans is like keyed, but returns a Plans to exercise the generic Decider path. Every key except
// "stranger" has the given limit.
func plans(limit ratelimit.Limit) *ratelimit.Plans {
	plan := must(ratelimit.NewPlan(limit))
	return must(ratelimit.NewPlans(func(_ context.Context, key string) (*ratelimit.Plan, error) {
		if key == "stranger" {
			return nil, nil
		}
		return plan, nil
	}))
}

// costOfValue uses a message's value as its cost. Opening a stream costs 1.
var costOfValue = grpclimit.WithCost(func(_ context.Context, _ string, m any) int64 {
	if m == nil {
		return 1
	}
	return m.(*wrapperspb.Int64Value).Value
})

// stubDecider is a Decider that returns a fixed result and error.
type stubDecider struct {
	ratelimit.Result
	err error
}

func (a stubDecider) Decide(context.Context, string, int64) (ratelimit.Result, error) {
	return a.Result, a.err
}

// testServer is a gRPC server with two unary methods and one streaming method. The stream handler
// ignores receive errors.
type testServer struct {
	*grpc.Server
	attempts, handled atomic.Int64
	target            string
	options           []grpc.DialOption
}

// loopbackServer starts a testServer on a loopback TCP port.
func loopbackServer(t *testing.T, limit *grpclimit.Interceptor) *testServer {
	return serve(t, limit, loopback())
}

func loopback() net.Listener {
	return must(net.Listen("tcp", "127.0.0.1:0"))
}

// inMemoryServer starts a testServer on an in-memory listener, for use in a synctest bubble.
func inMemoryServer(t *testing.T, limit *grpclimit.Interceptor, opts ...grpc.ServerOption) *testServer {
	l := bufconn.Listen(1 << 16)
	s := serve(t, limit, l, opts...)
	s.options = append(s.options, grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return l.DialContext(ctx) }))
	return s
}

func serve(t *testing.T, limit *grpclimit.Interceptor, l net.Listener, opts ...grpc.ServerOption) *testServer {
	s := &testServer{target: "passthrough:///" + l.Addr().String(), options: []grpc.DialOption{grpc.WithTransportCredentials(insecure.NewCredentials())}}
	s.Server = grpc.NewServer(append(opts, limit.ServerOptions()...)...)
	healthpb.RegisterHealthServer(s.Server, health.NewServer())
	unary := func(_ any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
		s.attempts.Add(1)
		method, _ := grpc.Method(ctx)
		req := new(wrapperspb.Int64Value)
		if err := decode(req); err != nil {
			return nil, err
		}
		return intercept(ctx, req, &grpc.UnaryServerInfo{FullMethod: method}, func(context.Context, any) (any, error) {
			s.handled.Add(1)
			return req, nil
		})
	}
	stream := func(_ any, stream grpc.ServerStream) error {
		for range 2 {
			for stream.RecvMsg(new(wrapperspb.Int64Value)) == nil {
				s.handled.Add(1)
			}
		}
		return nil
	}
	s.RegisterService(&grpc.ServiceDesc{
		ServiceName: "test.Store",
		Methods:     []grpc.MethodDesc{{MethodName: "Get", Handler: unary}, {MethodName: "Put", Handler: unary}},
		Streams:     []grpc.StreamDesc{{StreamName: "Upload", Handler: stream, ClientStreams: true, ServerStreams: true}},
	}, nil)
	go s.Serve(l)
	t.Cleanup(s.Stop)
	return s
}

func (s *testServer) dial(t *testing.T, opts ...grpc.DialOption) client {
	conn, err := grpc.NewClient(s.target, append(opts, s.options...)...)
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return client{conn}
}

type client struct{ *grpc.ClientConn }

// outcome is the result of a call as seen by the client.
type outcome struct {
	code      codes.Code
	pushback  string
	retryInfo time.Duration
}

func outcomeOf(err error, trailer metadata.MD) outcome {
	o := outcome{code: status.Code(err)}
	for _, value := range trailer["grpc-retry-pushback-ms"] {
		o.pushback += value
	}
	for _, detail := range status.Convert(err).Details() {
		o.retryInfo = detail.(*errdetails.RetryInfo).RetryDelay.AsDuration()
	}
	return o
}

func (c client) call(ctx context.Context, method string, value int64) outcome {
	var trailer metadata.MD
	err := c.Invoke(ctx, method, wrapperspb.Int64(value), new(wrapperspb.Int64Value), grpc.Trailer(&trailer))
	return outcomeOf(err, trailer)
}

func (c client) upload(ctx context.Context, values ...int64) outcome {
	stream, err := c.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, upload)
	if err != nil {
		return outcomeOf(err, nil)
	}
	for _, v := range values {
		if err := stream.SendMsg(wrapperspb.Int64(v)); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return outcomeOf(err, nil)
		}
	}
	stream.CloseSend()
	if err = stream.RecvMsg(new(wrapperspb.Int64Value)); errors.Is(err, io.EOF) {
		err = nil
	}
	return outcomeOf(err, stream.Trailer())
}

func withAccount(ctx context.Context, account string) context.Context {
	return metadata.AppendToOutgoingContext(ctx, "account", account)
}

func withTimeout(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}
