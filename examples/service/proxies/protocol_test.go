//go:build linux

package proxies

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/grpclimit"
	"github.com/distkit/distkit/ratelimit/httplimit"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
)

// A protocol is a rate-limited server and its client.
type protocol struct {
	// serve starts a server that limits each client IP address, and returns its URL for a proxy.
	serve func(t *testing.T, limit ratelimit.Decider, trusted ...netip.Prefix) (url string)
	// send makes one request to addr, with the given X-Forwarded-For header.
	send func(ctx context.Context, from *net.Dialer, addr, forwardedFor string) (allowed bool, err error)
}

var protocols = map[string]protocol{"HTTP": {serveHTTP, sendHTTP}, "gRPC": {serveGRPC, sendGRPC}}

func serveHTTP(t *testing.T, limit ratelimit.Decider, trusted ...netip.Prefix) (url string) {
	middleware, err := httplimit.New(limit, httplimit.WithKey(httplimit.KeyByIP(trusted...)))
	require.NoError(t, err)
	server := httptest.NewServer(middleware.Handler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusNoContent)
	})))
	t.Cleanup(server.Close)
	return server.URL
}

func sendHTTP(ctx context.Context, from *net.Dialer, addr, forwardedFor string) (allowed bool, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr, nil)
	if err != nil {
		return false, err
	}
	request.Header.Set("X-Forwarded-For", forwardedFor)
	transport := &http.Transport{DialContext: from.DialContext, DisableKeepAlives: true}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return false, err
	}
	defer response.Body.Close()
	switch response.StatusCode {
	case http.StatusNoContent:
		return true, nil
	case http.StatusTooManyRequests:
		return false, nil
	}
	return false, fmt.Errorf("unexpected status %s", response.Status)
}

func serveGRPC(t *testing.T, limit ratelimit.Decider, trusted ...netip.Prefix) (url string) {
	interceptor, err := grpclimit.New(limit, grpclimit.WithKey(grpclimit.KeyByPeer(trusted...)))
	require.NoError(t, err)
	anyMethod := grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		if err := stream.RecvMsg(&emptypb.Empty{}); err != nil {
			return err
		}
		return stream.SendMsg(&emptypb.Empty{})
	})
	server := grpc.NewServer(append(interceptor.ServerOptions(), anyMethod)...)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	go server.Serve(l)
	t.Cleanup(server.Stop)
	return "h2c://" + l.Addr().String()
}

func sendGRPC(ctx context.Context, from *net.Dialer, addr, forwardedFor string) (allowed bool, err error) {
	dial := func(ctx context.Context, addr string) (net.Conn, error) { return from.DialContext(ctx, "tcp", addr) }
	conn, err := grpc.NewClient("passthrough:///"+addr, grpc.WithContextDialer(dial), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return false, err
	}
	defer conn.Close()
	ctx = metadata.AppendToOutgoingContext(ctx, "x-forwarded-for", forwardedFor)
	err = conn.Invoke(ctx, "/test.Service/Call", &emptypb.Empty{}, &emptypb.Empty{})
	if status.Code(err) == codes.ResourceExhausted {
		return false, nil
	}
	return err == nil, err
}
