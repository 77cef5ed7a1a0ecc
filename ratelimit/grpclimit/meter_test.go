package grpclimit_test

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/grpclimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

var byAccount = grpclimit.WithKey(grpclimit.KeyByMetadata("account"))

func slots(n int) *ratelimit.Slots {
	return must(ratelimit.NewSlots(func(context.Context, string) (int, error) { return n, nil }))
}

func monthly(amount int64) *ratelimit.Quotas {
	return must(ratelimit.NewQuotas(func(context.Context, string) (ratelimit.Quota, error) {
		return ratelimit.Monthly(amount, 1, time.UTC), nil
	}))
}

func remaining(d ratelimit.Decider, key string) int64 {
	return must(d.Decide(context.Background(), key, 0)).Remaining
}

func TestSlotsBoundOpenStreams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := keyed(ratelimit.PerHour(100))
		c := inMemoryServer(t, must(grpclimit.New(calls, byAccount, grpclimit.WithSlots(slots(2))))).dial(t)
		ctx, cancel := context.WithCancel(withAccount(t.Context(), "alice"))
		for range 2 {
			must(c.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, upload))
		}
		synctest.Wait()

		alice := withAccount(t.Context(), "alice")
		assert.Equal(t, outcome{codes.ResourceExhausted, "1000", time.Second}, c.upload(alice))
		assert.Equal(t, outcome{codes.ResourceExhausted, "1500", time.Second}, c.call(alice, get, 1))
		assert.Equal(t, int64(98), remaining(calls, "alice"))
		assert.Equal(t, outcome{}, c.upload(withAccount(t.Context(), "bob"), 1))
		assert.Equal(t, codes.InvalidArgument, c.call(t.Context(), get, 1).code)

		cancel()
		synctest.Wait()
		assert.Equal(t, outcome{}, c.call(alice, get, 1))
	})
}

func TestExhaustedQuotaIsNotRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(30 * 24 * time.Hour) // one day before the reset, a delay short enough to fit in a pushback
		estimate := func(_ context.Context, _ string, m any) int64 { return m.(*wrapperspb.Int64Value).Value }
		s := inMemoryServer(t, must(grpclimit.New(keyed(ratelimit.PerHour(100)), byAccount, grpclimit.WithMeter(estimate, monthly(10)))))
		c := s.dial(t, grpc.WithDefaultServiceConfig(retryPolicy))
		ctx := withAccount(t.Context(), "alice")
		assert.Equal(t, outcome{}, c.call(ctx, get, 10))

		var trailer metadata.MD
		err := c.Invoke(ctx, get, wrapperspb.Int64(1), new(wrapperspb.Int64Value), grpc.Trailer(&trailer))
		assert.Equal(t, codes.ResourceExhausted, status.Code(err))
		assert.Equal(t, []string{"-1"}, trailer["grpc-retry-pushback-ms"])
		assert.Equal(t, int64(2), s.attempts.Load())
		details := status.Convert(err).Details()
		require.Len(t, details, 2)
		assert.IsType(t, new(errdetails.QuotaFailure), details[0])
		assert.Equal(t, 24*time.Hour, details[1].(*errdetails.RetryInfo).RetryDelay.AsDuration())
	})
}

// fixedStream is a ServerStream that implements only Context.
type fixedStream struct {
	grpc.ServerStream
	ctx context.Context
}

func (s fixedStream) Context() context.Context { return s.ctx }

// brokenMeter is a meter whose Charge method always fails.
type brokenMeter struct{ *ratelimit.Keyed }

func (brokenMeter) Charge(context.Context, string, int64) error { return errors.New("down") }

func TestMeterSettlesCallsAndStreams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := keyed(ratelimit.PerHour(100))
		month := monthly(1000)
		var unsettled int
		limit := must(grpclimit.New(calls, byAccount, grpclimit.WithRefunds(), grpclimit.WithSlots(slots(1)),
			grpclimit.WithMeter(func(context.Context, string, any) int64 { return 50 }, month, brokenMeter{keyed(ratelimit.Unlimited)}),
			grpclimit.WithObserver(func(_ context.Context, _ string, _ ratelimit.Result, err error) {
				if errors.Is(err, ratelimit.ErrUnsettled) {
					unsettled++
				}
			})))
		incoming := metadata.NewIncomingContext(t.Context(), metadata.Pairs("account", "alice"))
		unary := func(h func(ctx context.Context) error) {
			must(limit.UnaryServer()(incoming, nil, &grpc.UnaryServerInfo{FullMethod: get}, func(ctx context.Context, _ any) (any, error) { return nil, h(ctx) }))
		}

		unary(func(ctx context.Context) error { return grpclimit.SetCost(ctx, 20) })
		assert.Equal(t, int64(980), remaining(month, "alice"))
		unary(grpclimit.Refund)
		assert.Equal(t, int64(980), remaining(month, "alice"))
		assert.Equal(t, int64(99), remaining(calls, "alice"))

		ctx, cancel := context.WithCancel(incoming)
		assert.Panics(t, func() {
			limit.StreamServer()(nil, fixedStream{ctx: ctx}, &grpc.StreamServerInfo{FullMethod: upload}, func(_ any, stream grpc.ServerStream) error {
				cancel()
				assert.NoError(t, grpclimit.SetCost(stream.Context(), 300))
				assert.ErrorContains(t, grpclimit.SetCost(stream.Context(), -1), "cost is -1")
				panic("of the handler")
			})
		})
		assert.Equal(t, 1, unsettled)
		unary(func(context.Context) error { return nil }) // the panic must have released the slot
		assert.Equal(t, int64(630), remaining(month, "alice"))
	})
}

func TestBadMeters(t *testing.T) {
	k := keyed(ratelimit.PerHour(100))
	one := grpclimit.WithSlots(slots(1))
	for want, opts := range map[string][]grpclimit.Option{
		"WithSlots can be used only once":       {one, one},
		"already passed to WithMeter":           {grpclimit.WithMeter(nil, k), grpclimit.WithMeter(nil, k)},
		"argument to WithSlots must not be nil": {grpclimit.WithSlots(nil)},
		"WithMeter has no meters":               {grpclimit.WithMeter(nil)},
		"meter 0 is nil":                        {grpclimit.WithMeter(nil, nil)},
	} {
		_, err := grpclimit.New(k, opts...)
		assert.ErrorContains(t, err, want)
	}
	assert.ErrorContains(t, grpclimit.SetCost(t.Context(), 1), "did not come from an Interceptor that uses WithMeter")
	assert.NoError(t, grpclimit.SetCost(context.Background(), 1))

	synctest.Test(t, func(t *testing.T) {
		limit := must(grpclimit.New(keyed(ratelimit.PerHour(100)), byPeer, grpclimit.WithSlots(slots(-1)), costOfValue))
		s := inMemoryServer(t, limit)
		assert.Equal(t, codes.Unavailable, s.dial(t).call(t.Context(), get, 1).code)
		assert.Equal(t, codes.InvalidArgument, s.dial(t).call(t.Context(), get, -1).code)
		assert.Equal(t, codes.Internal, s.dial(t, limit.DialOptions()...).call(t.Context(), get, 1).code)
	})
}

// The outer interceptor meters a monthly quota, and the inner one limits calls or messages. A call
// that the inner one rejects before the handler starts must not count against the quota.
func TestInnerRejectionRefundsMeters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		month := monthly(1000)
		org := must(grpclimit.New(keyed(ratelimit.Unlimited), byAccount,
			grpclimit.WithMeter(func(context.Context, string, any) int64 { return 50 }, month)))
		for name, opts := range map[string][]grpclimit.Option{
			"direct":  {},
			"refunds": {grpclimit.WithRefunds()},
			"slots":   {grpclimit.WithSlots(slots(1))},
		} {
			account := must(grpclimit.New(keyed(ratelimit.PerHour(2)), append(opts, byAccount)...))
			c := inMemoryServer(t, account, org.ServerOptions()...).dial(t)
			for range 5 {
				c.call(withAccount(t.Context(), name), get, 1)
				c.upload(withAccount(t.Context(), name), 1)
			}
			synctest.Wait()
			assert.Equal(t, int64(900), remaining(month, name), name)
		}

		messages := must(grpclimit.New(keyed(ratelimit.Unlimited), byAccount, grpclimit.WithMessages(keyed(ratelimit.PerHour(1)), 0)))
		c := inMemoryServer(t, messages, org.ServerOptions()...).dial(t)
		assert.Equal(t, codes.ResourceExhausted, c.upload(withAccount(t.Context(), "messages"), 1, 1).code)
		synctest.Wait()
		assert.Equal(t, int64(950), remaining(month, "messages"), "the estimate is kept once the handler has started")

		outgoing := must(grpclimit.New(keyed(ratelimit.Paused)))
		upstream := inMemoryServer(t, new(grpclimit.Interceptor)).dial(t, outgoing.DialOptions()...)
		incoming := metadata.NewIncomingContext(withTimeout(t, time.Second), metadata.Pairs("account", "outgoing"))
		must(org.UnaryServer()(incoming, nil, &grpc.UnaryServerInfo{FullMethod: get}, func(ctx context.Context, _ any) (any, error) {
			assert.NotEqual(t, codes.OK, upstream.call(ctx, get, 1).code)
			return nil, nil
		}))
		assert.Equal(t, int64(950), remaining(month, "outgoing"))
	})
}

func TestPerMeterEstimateAndCost(t *testing.T) {
	input, output := monthly(10_000), monthly(10_000)
	fixed := func(n int64) func(context.Context, string, any) int64 {
		return func(context.Context, string, any) int64 { return n }
	}
	limit := must(grpclimit.New(keyed(ratelimit.Unlimited), byAccount, grpclimit.WithMeter(fixed(8000), input), grpclimit.WithMeter(fixed(500), output)))
	incoming := metadata.NewIncomingContext(t.Context(), metadata.Pairs("account", "alice"))
	left := func() [2]int64 { return [2]int64{remaining(input, "alice"), remaining(output, "alice")} }
	must(limit.UnaryServer()(incoming, nil, &grpc.UnaryServerInfo{FullMethod: get}, func(ctx context.Context, _ any) (any, error) {
		assert.Equal(t, [2]int64{2000, 9500}, left())
		assert.ErrorContains(t, grpclimit.SetMeterCost(ctx, monthly(1), 1), "does not apply to this request")
		return nil, errors.Join(grpclimit.SetMeterCost(ctx, input, 9000), grpclimit.SetCost(ctx, 200))
	}))
	assert.Equal(t, [2]int64{1000, 9800}, left())
}

func TestQuotaHeldByEstimatesIsRetryable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		estimate := func(context.Context, string, any) int64 { return 60 }
		c := inMemoryServer(t, must(grpclimit.New(keyed(ratelimit.Unlimited), byAccount,
			grpclimit.WithSlots(slots(4)), grpclimit.WithMeter(estimate, monthly(100))))).dial(t)
		alice := withAccount(t.Context(), "alice")
		must(c.NewStream(alice, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, upload))
		synctest.Wait()

		o := c.call(alice, get, 1)
		assert.Equal(t, codes.ResourceExhausted, o.code)
		assert.NotContains(t, []string{"", "-1"}, o.pushback)
		assert.Less(t, o.retryInfo, 5*time.Second)
	})
}

func TestRejectionStatusMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cost := grpclimit.WithCost(func(_ context.Context, _ string, m any) int64 { return m.(*wrapperspb.Int64Value).Value })
		streams := slots(1)
		c := inMemoryServer(t, must(grpclimit.New(keyed(ratelimit.PerHour(10)), byAccount, cost, grpclimit.WithSlots(streams)))).dial(t)
		message := func(ctx context.Context, n int64) string {
			return status.Convert(c.Invoke(ctx, get, wrapperspb.Int64(n), new(wrapperspb.Int64Value))).Message()
		}
		ctx := t.Context()
		assert.Equal(t, "grpclimit: metadata account is missing", message(ctx, 1))
		assert.Equal(t, "grpclimit: metadata account is empty", message(withAccount(ctx, ""), 1))
		assert.Equal(t, "grpclimit: metadata account is repeated", message(withAccount(withAccount(ctx, ""), "ann"), 1))
		assert.Equal(t, "grpclimit: request cost is negative (-1)", message(withAccount(ctx, "ann"), -1))
		assert.Equal(t, "rate limit exceeded; do not retry", message(withAccount(ctx, "ann"), 11))

		release, _, err := streams.Acquire(ctx, "bob")
		require.NoError(t, err)
		defer release()
		assert.Equal(t, "too many concurrent calls", message(withAccount(ctx, "bob"), 1))
	})
}

// A server-streaming method does not run if its request is rejected, so it must not be billed. A
// client-streaming method is already running when its first message is rejected.
func TestRejectedStreamRequestRefundsMeters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		month := monthly(1000)
		meter := grpclimit.WithMeter(func(context.Context, string, any) int64 { return 50 }, month)
		messages := grpclimit.WithMessages(keyed(ratelimit.PerHour(1)), 0)
		limit := func(opts ...grpclimit.Option) *grpclimit.Interceptor {
			opts = append(opts, byAccount)
			return must(grpclimit.NewRules(
				grpclimit.Rule{Method: healthpb.Health_Watch_FullMethodName, Limiter: keyed(ratelimit.Unlimited), Options: opts},
				grpclimit.Rule{Method: upload, Limiter: keyed(ratelimit.Unlimited), Options: opts},
			))
		}
		for name, s := range map[string]*testServer{
			"one interceptor": inMemoryServer(t, limit(meter, messages)),
			"outer meter":     inMemoryServer(t, limit(messages), limit(meter).ServerOptions()...),
			"inner meter":     inMemoryServer(t, limit(meter), limit(messages).ServerOptions()...),
		} {
			c := s.dial(t)
			ctx := withAccount(t.Context(), name)
			for _, want := range []codes.Code{codes.OK, codes.ResourceExhausted} {
				ctx := withAccount(withTimeout(t, time.Second), name)
				_, err := must(healthpb.NewHealthClient(c).Watch(ctx, new(healthpb.HealthCheckRequest))).Recv()
				assert.Equal(t, want, status.Code(err), name)
			}
			time.Sleep(2 * time.Second) // the allowed stream ends and is settled
			assert.Equal(t, int64(950), remaining(month, name), name)
			assert.Equal(t, codes.ResourceExhausted, c.upload(ctx, 1).code, name)
			assert.Equal(t, int64(900), remaining(month, name), name)
		}
	})
}

// scriptedStream is a server stream whose RecvMsg returns each of errs in turn.
type scriptedStream struct {
	grpc.ServerStream
	ctx  context.Context
	errs []error
}

func (s *scriptedStream) Context() context.Context { return s.ctx }

func (s *scriptedStream) RecvMsg(any) error {
	err := s.errs[0]
	s.errs = s.errs[1:]
	return err
}

// A receive error refunds a server-streaming call only if the handler cannot have served it.
func TestMetersAfterReceiveError(t *testing.T) {
	canceled := status.Error(codes.Canceled, "canceled")
	for name, test := range map[string]struct {
		errs      []error
		remaining int64
	}{
		"before the request": {[]error{canceled}, 1000},
		"after the request":  {[]error{nil, canceled}, 950},
		"empty stream":       {[]error{io.EOF}, 950},
	} {
		synctest.Test(t, func(t *testing.T) {
			month := monthly(1000)
			limit := must(grpclimit.New(keyed(ratelimit.Unlimited), byPeer, grpclimit.WithMeter(func(context.Context, string, any) int64 { return 50 }, month)))
			drain := func(_ any, stream grpc.ServerStream) error {
				for range test.errs {
					_ = stream.RecvMsg(nil)
				}
				return nil
			}
			stream := &scriptedStream{ctx: peerContext(t, "192.0.2.1:1"), errs: test.errs}
			require.NoError(t, limit.StreamServer()(nil, stream, &grpc.StreamServerInfo{FullMethod: get, IsServerStream: true}, drain))
			assert.Equal(t, test.remaining, remaining(month, "192.0.2.1"), name)
		})
	}
}
