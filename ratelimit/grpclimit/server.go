package grpclimit

import (
	"context"
	"sync/atomic"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/internal/clientip"
	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"
)

// ServerOptions returns the options that add UnaryServer and StreamServer to the interceptors of a
// server. Interceptors run in the order of their options, so pass those that authenticate first.
func (in *Interceptor) ServerOptions() []grpc.ServerOption {
	return []grpc.ServerOption{grpc.ChainUnaryInterceptor(in.UnaryServer), grpc.ChainStreamInterceptor(in.StreamServer)}
}

// UnaryServer is a [grpc.UnaryServerInterceptor]. With a [ratelimit.Keyed] and no options, a
// call that passes allocates nothing.
func (in *Interceptor) UnaryServer(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	c, handlerCtx := in.newCall(ctx, info.FullMethod)
	if r := c.accept(req); r != nil {
		grpc.SetTrailer(ctx, r.trailer(ctx)) // fails only if the call is over
		return nil, r.err
	}
	return handler(handlerCtx, req)
}

// StreamServer is a [grpc.StreamServerInterceptor].
func (in *Interceptor) StreamServer(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	c, handlerCtx := in.newCall(stream.Context(), info.FullMethod)
	if r := c.accept(nil); r != nil {
		stream.SetTrailer(r.trailer(c.ctx))
		return r.err
	}
	if in.refunds {
		stream = &streamWithContext{ServerStream: stream, ctx: handlerCtx}
	}
	if c.policy == nil || c.messages == nil {
		return handler(srv, stream)
	}

	limited := &serverStream{ServerStream: stream, call: c}
	err := handler(srv, limited)
	// The client must learn that a message was dropped, whatever the handler has made of that.
	if r := limited.refused.Load(); r != nil {
		stream.SetTrailer(r.trailer(c.ctx))
		return r.err
	}
	return err
}

// newCall returns a call to a server, and the context for its handler. The policy of the call is nil if
// no rule applies.
func (in *Interceptor) newCall(ctx context.Context, method string) (call, context.Context) {
	c := call{policy: in.policyOf(method), ctx: ctx, method: method}
	if !in.refunds {
		return c, ctx
	}
	charged := &chargeContext{Context: ctx, refundable: c.policy == nil || c.refunds}
	c.charge = &charged.charge
	return c, charged
}

// A server without WithKey uses these two, which give the same keys. peers allocates nothing.
var (
	keyByPeer = KeyByPeer()
	peers     = clientip.New(nil, "", 0)
)

// accept decides on a new call to a server.
func (c *call) accept(req any) *refusal {
	if c.policy == nil {
		return nil
	}
	keyOf := c.keyOf
	if keyOf == nil {
		if p, ok := peer.FromContext(c.ctx); c.direct != nil && ok && p.Addr != nil {
			var key [clientip.MaxKey]byte // a string would be allocated
			address := peers.AppendKey(key[:0], ipOf(p.Addr))
			if r, ok := allow(c.direct.Key(address)); !ok {
				return exceeded(c.calls, string(address), 1, r)
			}
			return nil
		}
		keyOf = keyByPeer
	}
	if r := c.identify(keyOf(c.ctx, c.method)); r != nil {
		return r
	}
	if c.direct == nil {
		return c.admit(c.calls, req, 0)
	}
	if r, ok := allow(c.direct.KeyString(c.key)); !ok {
		return exceeded(c.calls, c.key, 1, r)
	}
	return nil
}

// allow decides on one call for a direct policy. It computes the figures only for a refusal.
func allow(key ratelimit.Key) (r ratelimit.Result, ok bool) {
	if key.Allow() {
		return r, true
	}
	r = key.Peek()
	if r.Allowed { // a token has just arrived, or WithMaxKeys has no room for the key
		r = key.Take(1)
	}
	return r, r.Allowed
}

// serverStream limits the messages that a handler receives.
type serverStream struct {
	grpc.ServerStream
	call     call
	received bool // the handler has got a message, so a retry would repeat it
	// refused is set by the first refusal. It is atomic because a goroutine of the handler may still
	// receive after the handler has returned.
	refused atomic.Pointer[refusal]
}

// RecvMsg receives a message, and holds it back until the limit lets it pass.
func (s *serverStream) RecvMsg(m any) error {
	if r := s.refused.Load(); r != nil {
		return r.err
	}
	if err := s.ServerStream.RecvMsg(m); err != nil {
		return err
	}
	r := s.call.admit(s.call.messages, m, s.call.maxWait)
	if r == nil {
		s.received = true
		return nil
	}
	if s.received {
		r.retryAfter = ratelimit.InfDuration
	}
	s.refused.Store(r)
	return r.err
}
