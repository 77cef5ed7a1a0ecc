package reconfigure

import (
	"context"
	"net"
	"sync/atomic"
	"testing/synctest"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/distkit/distkit/internal/dev/memnet"
	"github.com/redis/go-redis/v9"
)

// A server is a miniredis whose connections and TTLs work in virtual time.
type server struct {
	rollout   *rollout
	redis     *miniredis.Miniredis
	expiredAt atomic.Int64 // when expire last ran, in Unix nanoseconds
}

func newServer(r *rollout) *server {
	s := &server{rollout: r, redis: must(miniredis.Run())}
	s.redis.Server().Close() // closes only the real socket, which would stop the virtual clock
	s.expiredAt.Store(time.Now().UnixNano())
	r.t.Cleanup(func() {
		s.redis.Close()
		time.Sleep(time.Minute) // lets the clients' retries end before the bubble does
	})
	return s
}

// newClient returns a client that connects to s in memory.
func (s *server) newClient() *redis.Client {
	network := new(memnet.Network)
	listener := must(network.Listen("127.0.0.1:0"))
	serve := s.redis.Server().ServeConn
	client := redis.NewClient(&redis.Options{
		Addr: listener.Addr().String(),
		Dialer: func(ctx context.Context, _, addr string) (net.Conn, error) {
			conn := must(network.Dial(ctx, "tcp", addr))
			serve(must(listener.Accept()))
			return expiringConn{conn, s}, nil
		},
	})
	s.rollout.t.Cleanup(func() { client.Close() })
	return client
}

// An expiringConn updates the server's TTLs before each command.
type expiringConn struct {
	net.Conn
	server *server
}

func (c expiringConn) Write(b []byte) (int, error) {
	c.server.expire()
	return c.Conn.Write(b)
}

// expire counts down the TTLs, which miniredis does not do by itself.
func (s *server) expire() {
	now := time.Now().UnixNano()
	s.redis.FastForward(time.Duration(now - s.expiredAt.Swap(now)))
}

// keys returns the unexpired keys, once background commands have finished.
func (s *server) keys() []string {
	synctest.Wait()
	s.expire()
	return s.redis.Keys()
}

// checkTTL asserts that key expires within limit.
func (s *server) checkTTL(key string, limit time.Duration) {
	if ttl := s.redis.TTL(key); ttl <= 0 || ttl > limit {
		s.rollout.failf("Redis key %q has a TTL of %v, want more than 0 and at most %v", key, ttl, limit)
	}
}

// checkTTLs asserts that every key expires within limit.
func (s *server) checkTTLs(limit time.Duration) {
	for _, key := range s.keys() {
		s.checkTTL(key, limit)
	}
}
