package lru

import (
	"context"
	"fmt"
	"net"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/curves"
	"github.com/distkit/distkit/lru"
	"github.com/distkit/distkit/lru/redislru"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

// maxStaleness is the default value for redislru.WithMaxStaleness.
const maxStaleness = 2 * time.Second

// instantStore is a store that contains every key and responds immediately.
type instantStore struct{}

func (instantStore) Load(_ context.Context, key int) (int, error) { return key, nil }
func (instantStore) Save(context.Context, int, int) error         { return nil }
func (instantStore) Delete(context.Context, int) error            { return nil }

// evictionWaiter lets a writer wait until the reading process has evicted the written key.
type evictionWaiter struct{ byKey sync.Map }

func (d *evictionWaiter) notify(key int) {
	if done, ok := d.byKey.LoadAndDelete(key); ok {
		close(done.(chan struct{}))
	}
}

func (d *evictionWaiter) writeAndWait(ctx context.Context, key int, write func() error) error {
	done := make(chan struct{})
	d.byKey.Store(key, done)
	if err := write(); err != nil {
		return err
	}
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("the reader still has the stale value: %w", ctx.Err())
	}
}

// servers simulates a standalone Redis or a three-node Cluster. All nodes share the relay's data.
type servers struct {
	*relay
	cluster bool
	hung    atomic.Bool // hangs the last node, which owns a third of the values but not the log
}

const logName = "rows" // "{rows}" hashes to one of the first two nodes

func nodeAddress(i int) string { return fmt.Sprint("127.0.0.1:", 7000+i) }

func (s *servers) start(t *testing.T, w *curves.World) {
	// Empty go-redis's sync.Pool of timers, since a timer cannot be reused across synctest bubbles.
	runtime.GC()
	runtime.GC()
	s.do("flushall")
	s.hung.Store(false)
	for i := range 3 {
		s.listen(t, w, nodeAddress(i), func() bool { return i == 2 && s.hung.Load() })
	}
}

// connect returns a new client whose pool is large enough not to be a bottleneck at any tested
// latency.
func (s *servers) connect(t *testing.T, w *curves.World) (client redis.UniversalClient) {
	const poolSize = 1000
	t.Cleanup(func() { client.Close() })
	if !s.cluster {
		return redis.NewClient(&redis.Options{Addr: nodeAddress(0), Dialer: w.Dial, PoolSize: poolSize, Protocol: 2, DisableIdentity: true})
	}
	slots := func(context.Context) (slots []redis.ClusterSlot, _ error) {
		const all = 16384
		for i := range 3 {
			slots = append(slots, redis.ClusterSlot{Start: i * all / 3, End: (i+1)*all/3 - 1, Nodes: []redis.ClusterNode{{Addr: nodeAddress(i)}}})
		}
		return slots, nil
	}
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		_, port, _ := net.SplitHostPort(address) // go-redis strips the host from loopback node addresses
		return w.Dial(ctx, network, "127.0.0.1:"+port)
	}
	client = redis.NewClusterClient(&redis.ClusterOptions{ClusterSlots: slots, Dialer: dial, PoolSize: poolSize, Protocol: 2, DisableIdentity: true})
	// Warm up the client. The first command holds a mutex during a round trip, and virtual time
	// cannot advance while another goroutine waits for a mutex.
	require.NoError(t, client.Ping(t.Context()).Err())
	return client
}

// invalidationProgram starts a writer and a reader with separate caches. Each request writes a key,
// and succeeds once the reader has evicted it.
func (s *servers) invalidationProgram(t *testing.T, w *curves.World) curves.Program {
	s.start(t, w)
	open := func(opts ...redislru.Option) *redislru.Cache[int, int] {
		c, err := redislru.New(s.connect(t, w), logName, 100_000, instantStore{}, opts...)
		require.NoError(t, err)
		t.Cleanup(func() { _ = c.Close(t.Context()) }) // deletions on a hung node fail
		return c
	}
	var d evictionWaiter
	writer := open()
	reader := open(redislru.WithLocal(lru.WithOnEvict(func(key, _ int, _ lru.Reason) { d.notify(key) })))
	time.Sleep(maxStaleness) // wait for both caches to connect
	s.hung.Store(s.cluster)

	resets := reader.Stats().Resets
	return curves.Program{
		Request: func(ctx context.Context, key int) error {
			if _, err := reader.Get(ctx, key); err != nil {
				return err
			}
			return d.writeAndWait(ctx, key, func() error { return writer.Set(ctx, key, 0) })
		},
		Promise: func() error {
			// When a node hangs, the manual allows one reset per 10,000 keys.
			if n := reader.Stats().Resets - resets; n > writer.Stats().Failed/10_000 {
				return fmt.Errorf("the reader's cache was reset %d times", n)
			}
			return nil
		},
	}
}

// invalidationBaseline sends invalidations with bare XADD and XREAD commands, without health checks
// or an L2 cache.
func (s *servers) invalidationBaseline(t *testing.T, w *curves.World) curves.Program {
	s.start(t, w)
	const stream = "{" + logName + "}"
	var d evictionWaiter
	writer := s.connect(t, w)
	reader := s.connect(t, w)
	go func() {
		for last := "0"; t.Context().Err() == nil; {
			args := &redis.XReadArgs{Streams: []string{stream, last}, Block: 500 * ms}
			for _, read := range reader.XRead(t.Context(), args).Val() {
				for _, m := range read.Messages {
					key, _ := strconv.Atoi(m.Values["key"].(string))
					d.notify(key)
					last = m.ID
				}
			}
		}
	}()
	return curves.Program{Request: func(ctx context.Context, key int) error {
		return d.writeAndWait(ctx, key, func() error {
			return writer.XAdd(ctx, &redis.XAddArgs{Stream: stream, Values: []any{"key", key}}).Err()
		})
	}}
}

// check fills in the remaining fields of curve and runs it. The simulated Redis has unlimited
// capacity, so a load of 1 is defined as 1,000 writes per second.
func (s *servers) check(t *testing.T, curve curves.Curve) {
	curve.Distkit = s.invalidationProgram
	curve.Plain = s.invalidationBaseline
	curve.Capacity = 1000
	curve.Deadline = maxStaleness
	curves.Check(t, curve)
}

func TestInvalidations(t *testing.T) {
	const cold = "calls on new connections exceed the default timeout, and retries send only 100 keys per round trip"
	s := &servers{relay: startRelay(t)}
	for _, curve := range []curves.Curve{
		{Distance: ms},
		{Distance: 70 * ms, Gate: []float64{2}},
		{Distance: 200 * ms, Except: curves.Exception{Reason: cold, From: 0.9, Failed: 0.04, Goodput: 0.85}},
	} {
		curve.Duration = 3 * time.Second
		t.Run(curve.Distance.String(), func(t *testing.T) { s.check(t, curve) })
	}
}

func TestInvalidationsWithHungNode(t *testing.T) {
	const timeout = "each attempt waits for the hung node before publishing its invalidations"
	s := &servers{relay: startRelay(t), cluster: true}
	for _, curve := range []curves.Curve{
		{Distance: ms, Gate: []float64{0.9}},
		{Distance: 70 * ms},
	} {
		curve.Duration = 4 * time.Second
		curve.Except = curves.Exception{Reason: timeout, Wait: 580 * ms, Work: 1750}
		t.Run(curve.Distance.String(), func(t *testing.T) { s.check(t, curve) })
	}
}
