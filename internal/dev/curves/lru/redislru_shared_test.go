package lru

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/curves"
	"github.com/distkit/distkit/lru/redislru"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

// defaultClient returns a client with 30 connections, the go-redis default on two cores.
func defaultClient(t *testing.T, w *curves.World) *redis.Client {
	client := redis.NewClient(&redis.Options{Addr: nodeAddress(0), Dialer: w.Dial, PoolSize: poolSize, Protocol: 2, DisableIdentity: true})
	t.Cleanup(func() { client.Close() })
	return client
}

// openShared starts a process that has a Shared with default options.
func openShared(t *testing.T, w *curves.World) *redislru.Shared[int, int] {
	c, err := redislru.NewShared[int, int](defaultClient(t, w), logName, 1000, time.Hour)
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.Close(t.Context()) }) // fails if Redis is still overloaded
	return c
}

// sharedProgram starts two processes. Each request stores a new key in one, and reads it in the other.
func (s *servers) sharedProgram(t *testing.T, w *curves.World) curves.Program {
	s.start(t, w)
	writer, reader := openShared(t, w), openShared(t, w)
	for _, c := range []*redislru.Shared[int, int]{writer, reader} {
		t.Cleanup(func() { require.NoError(t, c.Close(t.Context())) })
	}
	return curves.Program{Request: func(ctx context.Context, key int) error {
		if err := writer.Set(ctx, key, key); err != nil {
			return err
		}
		_, err := reader.Get(ctx, key)
		return err
	}}
}

// sharedBaseline sends a SET and a GET per request, using as many connections as it needs.
func (s *servers) sharedBaseline(t *testing.T, w *curves.World) curves.Program {
	s.start(t, w)
	writer, reader := s.connect(t, w), s.connect(t, w)
	return curves.Program{Request: func(ctx context.Context, key int) error {
		if err := writer.Set(ctx, strconv.Itoa(key), key, time.Hour).Err(); err != nil {
			return err
		}
		return reader.Get(ctx, strconv.Itoa(key)).Err()
	}}
}

// Without batching, 30 connections could handle only 1,500 writes per second at a 20 ms round-trip time. The
// simulated Redis has unlimited capacity, so a load of 1 is defined as 2,000 requests per second.
func TestSharedValues(t *testing.T) {
	s := &servers{relay: startRelay(t)}
	for _, curve := range []curves.Curve{
		{Distance: ms},
		{Distance: 20 * ms, Gate: []float64{1.1}},
	} {
		curve.Distkit = s.sharedProgram
		curve.Plain = s.sharedBaseline
		curve.Capacity = 2000
		curve.Deadline = time.Second
		curve.Duration = 2 * time.Second
		t.Run(curve.Distance.String(), func(t *testing.T) { curves.Check(t, curve) })
	}
}
