package grpclimit_test

import (
	"context"
	"io"
	"testing"
	"testing/synctest"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/grpclimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

var serverStream = &grpc.StreamDesc{ServerStreams: true}

// dialWithMessages returns a client that uses WithMessages, with inner as the next interceptor.
func dialWithMessages(t *testing.T, inner grpc.StreamClientInterceptor) client {
	limit := must(grpclimit.New(keyed(ratelimit.Unlimited), grpclimit.WithMessages(keyed(ratelimit.Unlimited), 0)))
	return inMemoryServer(t, new(grpclimit.Interceptor)).dial(t, append(limit.DialOptions(), grpc.WithChainStreamInterceptor(inner))...)
}

// retryingStream reopens a failed stream with the original context, as go-grpc-middleware's retry
// interceptor does.
type retryingStream struct {
	grpc.ClientStream
	reopen func() (grpc.ClientStream, error)
}

func (s *retryingStream) RecvMsg(m any) error {
	err := s.ClientStream.RecvMsg(m)
	if err == nil || err == io.EOF {
		return err
	}
	if s.ClientStream, err = s.reopen(); err != nil {
		return err
	}
	if err := s.SendMsg(wrapperspb.Int64(1)); err != nil {
		return err
	}
	return s.ClientStream.RecvMsg(m)
}

func TestClientWithInnerRetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := dialWithMessages(t, func(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, streamer grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
			failing, err := streamer(ctx, desc, conn, "/test.Store/Missing", opts...)
			reopen := func() (grpc.ClientStream, error) { return streamer(ctx, desc, conn, method, opts...) }
			return &retryingStream{failing, reopen}, err
		})
		stream := must(c.NewStream(t.Context(), serverStream, upload))
		require.NoError(t, stream.SendMsg(wrapperspb.Int64(1)))
		assert.Equal(t, io.EOF, stream.RecvMsg(new(wrapperspb.Int64Value)))
	})
}

// The interceptor must cancel the context that it derives, however the stream ends.
func TestClientStreamReleasesContext(t *testing.T) {
	finish := func(_ client, s grpc.ClientStream) {
		s.SendMsg(wrapperspb.Int64(1))
		s.RecvMsg(new(wrapperspb.Int64Value))
	}
	for name, c := range map[string]struct {
		method string
		end    func(client, grpc.ClientStream)
	}{
		"success":           {upload, finish},
		"receive error":     {"/test.Store/Missing", finish},
		"send error":        {upload, func(_ client, s grpc.ClientStream) { s.SendMsg("not a message") }},
		"connection closed": {upload, func(c client, _ grpc.ClientStream) { c.Close() }},
	} {
		for _, desc := range []*grpc.StreamDesc{serverStream, {}} {
			synctest.Test(t, func(t *testing.T) {
				var derived context.Context
				client := dialWithMessages(t, func(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, streamer grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
					derived = ctx
					return streamer(ctx, desc, conn, method, opts...)
				})
				c.end(client, must(client.NewStream(t.Context(), desc, c.method)))
				synctest.Wait()
				assert.ErrorIs(t, derived.Err(), context.Canceled, "%s, ServerStreams %v", name, desc.ServerStreams)
			})
		}
	}
}
