package grpclimit_test

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/grpclimit"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
)

func TestLargeInputs(t *testing.T) {
	proxies := []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}
	byPeer := grpclimit.KeyByPeer(proxies...)
	byForwarded := must(grpclimit.KeyByClientIP(grpclimit.ClientIP{Trusted: proxies, Header: "forwarded"}))
	byAccount := grpclimit.Join(grpclimit.KeyByMetadata("account"), grpclimit.KeyByMethod())

	oneValue := func(name, unit string) func(int) (string, metadata.MD) {
		return func(n int) (string, metadata.MD) { return get, metadata.Pairs(name, strings.Repeat(unit, n)) }
	}
	manyValues := func(name, value string) func(int) (string, metadata.MD) {
		return func(n int) (string, metadata.MD) { return get, metadata.MD{name: slices.Repeat([]string{value}, n)} }
	}
	testkit.TestLargeInputs(t, []testkit.LargeInput{
		largeCall("empty addresses", byPeer, oneValue("x-forwarded-for", ",")),
		largeCall("trusted addresses", byPeer, oneValue("x-forwarded-for", "192.0.2.1,")),
		largeCall("address lines", byPeer, manyValues("x-forwarded-for", "192.0.2.1")),
		largeCall("long address", byPeer, oneValue("x-forwarded-for", "x")),
		largeCall("forwarded parameters", byForwarded, oneValue("forwarded", "a=b;")),
		largeCall("long key", byAccount, oneValue("account", "x")),
		largeCall("repeated key", byAccount, manyValues("account", "x")),
		largeCall("long attempt count", byPeer, oneValue("grpc-previous-rpc-attempts", "9")),
		largeCall("method of slashes", byAccount, func(n int) (string, metadata.MD) {
			return strings.Repeat("/", n), metadata.Pairs("account", "x")
		}),
	})
}

// largeCall is a call from a trusted proxy that exceeds the limit or has no valid key.
func largeCall(name string, key grpclimit.KeyFunc, build func(n int) (method string, md metadata.MD)) testkit.LargeInput {
	return testkit.LargeInput{Name: name, N: 5_000, Prepare: func(t testing.TB, n int) (int, func() error) {
		limit := must(grpclimit.New(keyed(ratelimit.PerMinute(1)), grpclimit.WithKey(key)))
		method, md := build(n)
		size := len(method)
		for name, values := range md {
			for _, value := range values {
				size += len(name) + len(value)
			}
		}
		ctx := peer.NewContext(metadata.NewIncomingContext(t.Context(), md), &peer.Peer{Addr: &net.TCPAddr{IP: net.IPv4(192, 0, 2, 2)}})
		call := func() error {
			_, err := limit.UnaryServer()(ctx, nil, &grpc.UnaryServerInfo{FullMethod: method}, func(context.Context, any) (any, error) { return nil, nil })
			return err
		}
		_ = call() // use up the limit
		return size, func() error {
			err := call()
			require.Error(t, err)
			return err
		}
	}}
}
