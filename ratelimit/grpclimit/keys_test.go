package grpclimit_test

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"testing"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/grpclimit"
	"github.com/distkit/distkit/ratelimit/httplimit"
	"github.com/stretchr/testify/assert"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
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
