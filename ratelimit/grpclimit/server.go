package grpclimit

import (
	"context"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/internal/clientip"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
)

// ServerOptions returns the options that add UnaryServer and StreamServer to the interceptors of a
// server. Interceptors run in the order of their options, so pass those that authenticate first.
func (l *Interceptor) ServerOptions() []grpc.ServerOption {
	return []grpc.ServerOption{grpc.ChainUnaryInterceptor(l.UnaryServer), grpc.ChainStreamInterceptor(l.StreamServer)}
}

// UnaryServer is a [grpc.UnaryServerInterceptor]. With a [ratelimit.Keyed] and no options, a
// call that passes allocates nothing.
func (l *Interceptor) UnaryServer(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	if p := l.policyOf(info.FullMethod); p != nil {
		c := call{policy: p, ctx: ctx, method: info.FullMethod}
		if r := c.accept(req); r != nil {
			grpc.SetTrailer(ctx, r.trailer(ctx)) // fails only if the call is over
			return nil, r.err
		}
	}
	return handler(ctx, req)
}

// StreamServer is a [grpc.StreamServerInterceptor].
func (l *Interceptor) StreamServer(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	p := l.policyOf(info.FullMethod)
	if p == nil {
		return handler(srv, stream)
	}
	c := call{policy: p, ctx: stream.Context(), method: info.FullMethod}
	if r := c.accept(nil); r != nil {
		stream.SetTrailer(r.trailer(c.ctx))
		return r.err
	}
	if p.messages == nil {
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

// A server without WithKey uses these two, which give the same keys. peers allocates nothing.
var (
	keyByPeer = KeyByPeer()
	peers     = clientip.New(nil, "", 0)
)

// accept decides on a new call to a server.
func (c *call) accept(req any) *refusal {
	keyOf := c.keyOf
	if keyOf == nil {
		if p, ok := peer.FromContext(c.ctx); c.direct != nil && ok && p.Addr != nil {
			var key [clientip.MaxKey]byte // a string would be allocated
			return allow(c.direct.Key(peers.AppendKey(key[:0], ipOf(p.Addr))))
		}
		keyOf = keyByPeer
	}
	if r := c.identify(keyOf(c.ctx, c.method)); r != nil {
		return r
	}
	if c.direct != nil {
		return allow(c.direct.KeyString(c.key))
	}
	return c.admit(c.calls, req, 0)
}

// allow is admit for a direct policy. It computes the figures only for a refusal.
func allow(key ratelimit.Key) *refusal {
	if key.Allow() {
		return nil
	}
	r := key.Peek()
	if r.Allowed { // a token has just arrived, or WithMaxKeys has no room for the key
		r = key.Take(1)
		if r.Allowed {
			return nil
		}
	}
	return exceeded(r)
}

// trailer returns the pushback (gRFC A6), in which a negative number means "do not retry". A client
// would sleep even through its deadline, and then report DeadlineExceeded instead of the refusal.
func (r *refusal) trailer(ctx context.Context) metadata.MD {
	if r.retryAfter == 0 {
		return nil
	}
	ms := int64(-1)
	if inTime(ctx, r.retryAfter) {
		ms = int64((r.retryAfter-1)/time.Millisecond) + 1
	}
	return metadata.MD{"grpc-retry-pushback-ms": {strconv.FormatInt(ms, 10)}}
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
