package grpclimit_test

import (
	"context"
	"encoding/json/v2"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"testing"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/grpclimit"
	"github.com/distkit/distkit/ratelimit/httplimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

func TestClientIPKeysMatchHTTP(t *testing.T) {
	tcp := func(s string) net.Addr { return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(s)) }
	config := grpclimit.ClientIP{Trusted: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}}
	for _, c := range []struct {
		addr            net.Addr
		forwarded, want string
	}{
		{tcp("192.0.2.1:5000"), "198.51.100.1", "192.0.2.1"},
		{tcp("[::ffff:192.0.2.1]:5001"), "", "192.0.2.1"},
		{tcp("[2001:db8::1:2%eth0]:5000"), "", "2001:db8::"},
		{tcp("10.0.0.1:5000"), "203.0.113.9, 198.51.100.1, 10.0.0.2", "198.51.100.1"},
		{tcp("10.0.0.1:5000"), "2001:db8:1:2:3:4:5:6:46532", "2001:db8:1:2::"},
		{tcp("[64:ff9b::10.0.0.1]:5000"), "198.51.100.1", "10.0.0.1"},
		{tcp("10.0.0.1:5000"), "nonsense", ""},
		{&net.UDPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 443}, "", "192.0.2.1"},
		{&net.UnixAddr{Name: "@", Net: "unix"}, "", "127.0.0.1"},
	} {
		ctx := metadata.NewIncomingContext(peer.NewContext(t.Context(), &peer.Peer{Addr: c.addr}), metadata.Pairs("x-forwarded-for", c.forwarded))
		key, err := must(grpclimit.KeyByClientIP(config))(ctx, get)
		assert.Equal(t, c.want, key, c.addr)
		assert.Equal(t, c.want == "", err != nil, c.addr)
		key, _ = httplimit.KeyByIP(config.Trusted...)(&http.Request{RemoteAddr: c.addr.String(), Header: http.Header{"X-Forwarded-For": {c.forwarded}}})
		assert.Equal(t, c.want, key, c.addr)
	}
	_, err := grpclimit.KeyByPeer()(t.Context(), get)
	assert.ErrorContains(t, err, "no peer")
	_, err = grpclimit.KeyByClientIP(grpclimit.ClientIP{Header: "x-real-ip"})
	assert.EqualError(t, err, "grpclimit: Trusted is empty, want the proxies that set the header x-real-ip")
}

func TestKeyByMetadata(t *testing.T) {
	limit := must(grpclimit.New(plans(ratelimit.PerDay(1)), grpclimit.WithKey(grpclimit.KeyByMetadata(" Account")), grpclimit.WithKeyCode(codes.Unauthenticated)))
	c := loopbackServer(t, limit).dial(t)
	ctx := t.Context()
	assert.Zero(t, c.call(withAccount(ctx, "ann"), get, 1))
	assert.Zero(t, c.call(withAccount(ctx, "bob"), get, 1))
	assert.Equal(t, exhausted, c.call(withAccount(ctx, "ann"), put, 1).code)
	for _, ctx := range []context.Context{ctx, withAccount(ctx, ""), withAccount(withAccount(ctx, "eve"), "joe"), withAccount(ctx, "stranger")} {
		assert.Equal(t, outcome{code: codes.Unauthenticated}, c.call(ctx, get, 1))
	}
}

func TestJoin(t *testing.T) {
	banned := func(ctx context.Context, method string) (string, error) {
		account, err := grpclimit.KeyByMetadata("account")(ctx, method)
		if account == "eve" {
			err = status.Error(codes.PermissionDenied, "banned")
		}
		return account, err
	}
	c := loopbackServer(t, must(grpclimit.New(keyed(ratelimit.PerDay(1)), grpclimit.WithKey(grpclimit.Join(banned, grpclimit.KeyByMethod()))))).dial(t)
	assert.Zero(t, c.call(withAccount(t.Context(), "ann"), get, 1))
	assert.Zero(t, c.call(withAccount(t.Context(), "ann"), put, 1))
	assert.Zero(t, c.call(withAccount(t.Context(), "bob"), put, 1))
	assert.Equal(t, exhausted, c.call(withAccount(t.Context(), "ann"), get, 1).code)
	assert.Equal(t, codes.PermissionDenied, c.call(withAccount(t.Context(), "eve"), get, 1).code)
}

// accountCredentials sends an account as per-RPC credentials.
type accountCredentials string

func (c accountCredentials) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{"account": string(c)}, nil
}

func (accountCredentials) RequireTransportSecurity() bool { return false }

// A server's key function sees the metadata from per-RPC credentials, but a client's does not.
func TestKeyFromPerRPCCredentials(t *testing.T) {
	byAccount := grpclimit.WithKey(grpclimit.KeyByMetadata("account"))
	limit := must(grpclimit.New(keyed(ratelimit.Unlimited), byAccount, grpclimit.WithKeyCode(codes.Unauthenticated)))
	server, credentials := loopbackServer(t, limit), grpc.WithPerRPCCredentials(accountCredentials("ann"))
	assert.Zero(t, server.dial(t, credentials).call(t.Context(), get, 1))

	limited := server.dial(t, append(limit.DialOptions(), credentials)...)
	assert.Equal(t, codes.Unauthenticated, limited.call(t.Context(), get, 1).code)
	assert.EqualValues(t, 1, server.attempts.Load(), "the client should reject the call")
}

// A handler's context holds the inbound caller's address, which must not become an outgoing call's key.
func TestClientRejectsKeyByPeer(t *testing.T) {
	inHandler := peer.NewContext(t.Context(), &peer.Peer{Addr: &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1)}})
	server := loopbackServer(t, new(grpclimit.Interceptor))
	for name, key := range map[string]grpclimit.KeyFunc{
		"KeyByPeer":     grpclimit.KeyByPeer(),
		"KeyByClientIP": must(grpclimit.KeyByClientIP(grpclimit.ClientIP{IPv6Prefix: 56})),
		"Join":          grpclimit.Join(grpclimit.KeyByMethod(), grpclimit.KeyByPeer()),
		"wrapped": func(ctx context.Context, method string) (string, error) {
			return grpclimit.KeyByPeer()(context.WithoutCancel(ctx), method)
		},
	} {
		limit := must(grpclimit.New(keyed(ratelimit.PerDay(10)), grpclimit.WithKey(key), grpclimit.WithFailOpen()))
		c := server.dial(t, limit.DialOptions()...)
		for _, ctx := range []context.Context{inHandler, t.Context()} {
			err := c.Invoke(ctx, get, wrapperspb.Int64(1), new(wrapperspb.Int64Value))
			assert.ErrorContains(t, err, "KeyByPeer and KeyByClientIP are for servers", name)
			assert.Equal(t, codes.Internal, status.Code(err), name)
			assert.Equal(t, codes.Internal, c.upload(ctx, 1).code, name)
		}
	}
	assert.Zero(t, server.handled.Load())

	// A client that wants a limit per inbound caller can still read the peer itself.
	byCaller := func(ctx context.Context, _ string) (string, error) {
		p, _ := peer.FromContext(ctx)
		return p.Addr.String(), nil
	}
	c := server.dial(t, must(grpclimit.New(keyed(ratelimit.PerDay(1)), grpclimit.WithKey(byCaller), grpclimit.WithMaxWait(0))).DialOptions()...)
	assert.Zero(t, c.call(inHandler, get, 1))
	assert.Equal(t, exhausted, c.call(inHandler, get, 1).code)
}

// A proxy that dials "localhost" can connect from either loopback address.
func TestTrustsBothLoopbackAddresses(t *testing.T) {
	for trusted, want := range map[string]bool{"127.0.0.1/32": true, "127.0.0.0/8": true, "::1/128": true, "10.0.0.0/8": false, "127.0.0.2/32": false} {
		prefix := netip.MustParsePrefix(trusted)
		for _, proxy := range []string{"127.0.0.1:5000", "[::1]:5000"} {
			ctx := peer.NewContext(t.Context(), &peer.Peer{Addr: net.TCPAddrFromAddrPort(netip.MustParseAddrPort(proxy))})
			key := must(grpclimit.KeyByPeer(prefix)(metadata.NewIncomingContext(ctx, metadata.Pairs("x-forwarded-for", "192.0.2.1")), get))
			assert.Equal(t, want, key == "192.0.2.1", "gRPC from %s, trusting %s", proxy, trusted)
			key = must(httplimit.KeyByIP(prefix)(&http.Request{RemoteAddr: proxy, Header: http.Header{"X-Forwarded-For": {"192.0.2.1"}}}))
			assert.Equal(t, want, key == "192.0.2.1", "HTTP from %s, trusting %s", proxy, trusted)
		}
	}
}

func TestTrustingEveryAddress(t *testing.T) {
	for _, all := range []string{"0.0.0.0/0", "::/0", "10.0.0.1/0"} {
		trusted := []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix(all)}
		message := ": trusting " + all + " would let clients choose their key; list your proxies' subnets, such as 10.0.0.0/8, " +
			"or pass KeyByClientIP a header that holds a single address"
		assert.PanicsWithError(t, "grpclimit"+message, func() { grpclimit.KeyByPeer(trusted...) })
		assert.PanicsWithError(t, "httplimit"+message, func() { httplimit.KeyByIP(trusted...) })
		for header, isList := range map[string]bool{"": true, " ": true, "x-forwarded-for": true, " FORWARDED": true, "X-Real-IP": false} {
			_, grpcErr := grpclimit.KeyByClientIP(grpclimit.ClientIP{Trusted: trusted, Header: header})
			_, httpErr := httplimit.KeyByClientIP(httplimit.ClientIP{Trusted: trusted, Header: header})
			if isList {
				assert.EqualError(t, grpcErr, "grpclimit"+message, "header %q", header)
				assert.EqualError(t, httpErr, "httplimit"+message, "header %q", header)
			} else {
				assert.NoError(t, errors.Join(grpcErr, httpErr))
			}
		}
	}
}

func TestClientIPIgnoresCaseInJSON(t *testing.T) {
	var c grpclimit.ClientIP
	require.NoError(t, json.Unmarshal([]byte(`{"trusted":["10.0.0.0/8"],"header":"x-real-ip","ipv6Prefix":56}`), &c))
	assert.Equal(t, grpclimit.ClientIP{Trusted: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}, Header: "x-real-ip", IPv6Prefix: 56}, c)
}
