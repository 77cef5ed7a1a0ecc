package grpclimit_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/grpclimit"
	"github.com/stretchr/testify/assert"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
)

const exhausted = codes.ResourceExhausted

func TestPeerConnectionsShareLimit(t *testing.T) {
	s := loopbackServer(t, must(grpclimit.New(keyed(ratelimit.PerDay(2)), byPeer)))
	assert.Zero(t, s.dial(t).call(t.Context(), get, 1))
	assert.Zero(t, s.dial(t).upload(t.Context(), 1))
	for _, o := range []outcome{s.dial(t).call(t.Context(), get, 1), s.dial(t).upload(t.Context(), 1)} {
		assert.Equal(t, exhausted, o.code)
		assert.InDelta(t, 12, o.retryInfo.Hours(), 1)
		assert.Equal(t, "-1", o.pushback)
	}
	assert.EqualValues(t, 2, s.handled.Load())
}

func TestStoreDown(t *testing.T) {
	down := errors.New("dial 10.0.0.7: connection refused")
	degraded := errors.Join(down, ratelimit.ErrDegraded)
	for _, c := range []struct {
		name     string
		decider  stubDecider
		failOpen bool
		want     codes.Code
	}{
		{"fail closed", stubDecider{err: down}, false, codes.Unavailable},
		{"fail open", stubDecider{err: down}, true, codes.OK},
		{"limiter fails open", stubDecider{ratelimit.Result{Allowed: true}, degraded}, false, codes.OK},
		{"fallback rejects", stubDecider{ratelimit.Result{RetryAfter: 2 * time.Second}, degraded}, true, exhausted},
		{"no plan", stubDecider{err: ratelimit.ErrNoPlan}, true, codes.InvalidArgument},
	} {
		observed := make(chan error, 2)
		opts := []grpclimit.Option{grpclimit.WithObserver(func(_ context.Context, _ string, _ ratelimit.Result, err error) { observed <- err })}
		if c.failOpen {
			opts = append(opts, grpclimit.WithFailOpen())
		}
		conn := loopbackServer(t, must(grpclimit.New(c.decider, append(opts, byPeer)...))).dial(t)
		for _, o := range []outcome{conn.call(t.Context(), get, 1), conn.upload(t.Context())} {
			assert.Equal(t, c.want, o.code, c.name)
			assert.Equal(t, c.decider.err, <-observed, c.name)
			if c.want == codes.Unavailable {
				assert.InDelta(t, 3, o.retryInfo.Seconds(), 2)
				assert.NotEmpty(t, o.pushback)
			}
		}
	}
}

func TestStreamMessageLimit(t *testing.T) {
	for _, limit := range []func() ratelimit.Decider{
		func() ratelimit.Decider { return keyed(ratelimit.PerMinute(6).WithBurst(2)) },
		func() ratelimit.Decider { return plans(ratelimit.PerMinute(6).WithBurst(2)) },
	} {
		start := func(t *testing.T, maxWait time.Duration) *testServer {
			return inMemoryServer(t, must(grpclimit.New(keyed(ratelimit.Unlimited), byPeer, grpclimit.WithMessages(limit(), maxWait), costOfValue)))
		}
		synctest.Test(t, func(t *testing.T) {
			s := start(t, 0)
			c := s.dial(t, grpc.WithDefaultServiceConfig(retryPolicy))
			assert.Equal(t, outcome{exhausted, "-1", 10 * time.Second}, c.upload(t.Context(), 1, 1, 1, 0))
			assert.EqualValues(t, 2, s.handled.Load(), "messages must not be replayed, or delivered after a rejection")
			assert.Equal(t, outcome{exhausted, "10000", 10 * time.Second}, s.dial(t).upload(t.Context(), 1), "a new stream shares the message limit")
			assert.Zero(t, c.upload(t.Context(), 1), "a stream rejected on its first message should be retried")
		})
		synctest.Test(t, func(t *testing.T) {
			s := start(t, 15*time.Second)
			begin := time.Now()
			assert.Zero(t, s.dial(t).upload(t.Context(), 1, 1, 1, 1))
			assert.Equal(t, outcome{exhausted, "20000", 20 * time.Second}, s.dial(t).upload(t.Context(), 2))
			assert.Equal(t, 20*time.Second, time.Since(begin))
			assert.EqualValues(t, 4, s.handled.Load())
		})
	}
}

// Without options, the interceptor uses a fast path for Keyed. It must use the same keys and make
// the same decisions as the general path.
func TestFastPathMatchesGeneralPath(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		info := &grpc.UnaryServerInfo{FullMethod: get}
		var seen [2][]outcome
		for i, opts := range [][]grpclimit.Option{nil, {costOfValue}} {
			k := must(ratelimit.NewKeyed(ratelimit.PerMinute(1), ratelimit.WithMaxKeys(2)))
			limit := must(grpclimit.New(k, append(opts, byPeer)...))
			for _, addr := range []string{"192.0.2.1:1", "[::ffff:192.0.2.1]:2", "[2001:db8::1%eth0]:1", "[2001:db8::2]:1", "192.0.2.2:1"} {
				_, err := limit.UnaryServer()(peerContext(t, addr), nil, info, noopHandler)
				o := outcomeOf(err, nil)
				o.retryInfo = o.retryInfo.Round(time.Second)
				seen[i] = append(seen[i], o)
			}
			assert.False(t, k.KeyString("192.0.2.1").Peek().Allowed, "the IPv4 key should be exhausted")
			assert.False(t, k.KeyString("2001:db8::").Peek().Allowed, "the IPv6 key should be exhausted")
		}
		rejected := outcome{code: exhausted, retryInfo: time.Minute}
		assert.Equal(t, []outcome{{}, rejected, {}, rejected, rejected}, seen[0])
		assert.Equal(t, seen[0], seen[1])
	})
}

func TestAllowedCallAllocations(t *testing.T) {
	limit := must(grpclimit.New(keyed(ratelimit.PerHour(1000)), byPeer))
	ctx := peerContext(t, "[2001:db8::1]:1")
	info := &grpc.UnaryServerInfo{FullMethod: get}
	intercept := limit.UnaryServer()
	assert.Zero(t, testing.AllocsPerRun(100, func() { intercept(ctx, nil, info, noopHandler) }))
}

func peerContext(t *testing.T, addr string) context.Context {
	return peer.NewContext(t.Context(), &peer.Peer{Addr: net.TCPAddrFromAddrPort(netip.MustParseAddrPort(addr))})
}

func noopHandler(context.Context, any) (any, error) { return nil, nil }

func TestZeroCostCallDuringOutage(t *testing.T) {
	c := loopbackServer(t, must(grpclimit.New(stubDecider{err: errors.New("down")}, byPeer, costOfValue))).dial(t)
	assert.Zero(t, c.call(t.Context(), get, 0))
	assert.Equal(t, codes.Unavailable, c.call(t.Context(), get, 1).code)
}

func TestServerWithoutKey(t *testing.T) {
	k := keyed(ratelimit.PerDay(1))
	for method, limit := range map[string]*grpclimit.Interceptor{
		"*": must(grpclimit.New(k)),
		put: must(grpclimit.NewRules(rule("*", 1), grpclimit.Rule{Method: put, Limiter: k})),
	} {
		want := fmt.Sprintf("grpclimit: the limit for %q has no key, which a server needs: set WithKey to KeyByPeer(your proxies' subnets), "+
			"to KeyByPeer() if clients connect directly, or to KeyByMetadata or a function that returns the account", method)
		assert.PanicsWithValue(t, want, func() { limit.ServerOptions() })
		assert.PanicsWithValue(t, want, func() { limit.UnaryServer() })
		assert.PanicsWithValue(t, want, func() { limit.StreamServer() })
		assert.NotPanics(t, func() { limit.DialOptions() })
	}
}

// A private peer may be a sidecar or a client behind a NAT, so its forwarding metadata is neither trusted
// nor an error.
func TestPrivatePeerWithForwardingMetadata(t *testing.T) {
	c := loopbackServer(t, must(grpclimit.New(keyed(ratelimit.PerDay(1)), byPeer))).dial(t)
	assert.Zero(t, c.call(metadata.AppendToOutgoingContext(t.Context(), "x-forwarded-for", "203.0.113.1"), get, 1))
	assert.Equal(t, exhausted, c.call(metadata.AppendToOutgoingContext(t.Context(), "x-forwarded-for", "203.0.113.2"), get, 1).code)
}
