package grpclimit_test

import (
	"context"
	"errors"
	"testing"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/grpclimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
)

// In-process channels pass a nil ClientConn to interceptors.
func TestNilClientConn(t *testing.T) {
	limiter, err := ratelimit.NewKeyed(ratelimit.PerHour(5))
	require.NoError(t, err)
	in, err := grpclimit.New(limiter, grpclimit.WithMessages(limiter, 0))
	require.NoError(t, err)

	invoke := func(context.Context, string, any, any, *grpc.ClientConn, ...grpc.CallOption) error { return nil }
	require.NoError(t, in.UnaryClient(t.Context(), "/shop.Cart/Get", nil, nil, nil, invoke))

	errBroken := errors.New("broken stream")
	open := func(_ context.Context, _ *grpc.StreamDesc, _ *grpc.ClientConn, _ string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
		opts[0].(grpc.OnFinishCallOption).OnFinish(errBroken)
		return nil, errBroken
	}
	_, err = in.StreamClient(t.Context(), &grpc.StreamDesc{ServerStreams: true}, nil, "/shop.Cart/Watch", open)
	assert.ErrorIs(t, err, errBroken)
	assert.EqualValues(t, 3, limiter.KeyString("").Peek().Remaining)
}
