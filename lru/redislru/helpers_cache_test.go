package redislru

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distkit/distkit/lru"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// table is an in-memory database that implements lru.Store.
//
// Each new pair of key and value types takes seconds to compile, so use [string, string] or
// [uuid, *row] unless the test depends on the types.
type table[K comparable, V any] struct {
	rows   sync.Map
	loads  atomic.Int64
	loaded atomic.Pointer[func() error] // called by Load after it reads a row
}

func (d *table[K, V]) Load(_ context.Context, key K) (value V, err error) {
	row, ok := d.rows.Load(key)
	d.loads.Add(1)
	if f := d.loaded.Load(); f != nil {
		if err := (*f)(); err != nil {
			return value, err
		}
	}
	if !ok {
		return value, lru.ErrNotFound
	}
	return row.(V), nil
}

func (d *table[K, V]) Save(_ context.Context, key K, value V) error {
	d.rows.Store(key, value)
	return nil
}

func (d *table[K, V]) Delete(_ context.Context, key K) error {
	d.rows.Delete(key)
	return nil
}

func (d *table[K, V]) afterLoad(f func() error) { d.loaded.Store(&f) }

func newTable(rows ...string) *table[string, string] {
	d := new(table[string, string])
	for _, key := range rows {
		d.rows.Store(key, "old")
	}
	return d
}

var withL2 = WithSecondLevel(time.Hour)

// open returns a cache that is closed when the test ends. Its timeouts are long by default, so that
// delays on a busy machine do not look like an outage.
func open[K comparable, V any](t testing.TB, client redis.UniversalClient, store lru.Store[K, V], opts ...Option) *Cache[K, V] {
	t.Helper()
	return openNamed(t, client, cacheName, store, opts...)
}

func openNamed[K comparable, V any](t testing.TB, client redis.UniversalClient, name string, store lru.Store[K, V], opts ...Option) *Cache[K, V] {
	t.Helper()
	c, err := New(client, name, 100_000, store, append([]Option{WithTimeout(longTimeout), WithMaxStaleness(4 * longTimeout)}, opts...)...)
	require.NoError(t, err)
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Millisecond)
		defer cancel()
		_ = c.Close(ctx) // some tests leave Redis down
	})
	return c
}

func (c *Cache[K, V]) link() *link      { return c.remote.(*link) }
func (g *Grouped[G, K, V]) link() *link { return g.remote.(*link) }

func adapterOf(i invalidator[string]) *adapter[string] { return i.(*adapter[string]) }

// getter is a Cache or a Shared.
type getter[K comparable, V any] interface {
	Get(context.Context, K) (V, error)
}

func get[K comparable, V any](t *testing.T, c getter[K, V], key K) V {
	t.Helper()
	value, err := c.Get(t.Context(), key)
	require.NoError(t, err)
	return value
}

// waitForValue blocks until c.Get returns want for key.
func waitForValue[K comparable, V any](t *testing.T, c getter[K, V], key K, want V) {
	t.Helper()
	eventually(t, fmt.Sprintf("%q is %v", formatKey(key), want), func() bool {
		value, _ := c.Get(t.Context(), key)
		return assert.ObjectsAreEqual(want, value)
	})
}

// waitForL2 blocks until L2 holds a value or negative entry for key.
func waitForL2(t *testing.T, client redis.UniversalClient, key string) {
	t.Helper()
	eventually(t, "Redis has "+key, func() bool {
		parts := strings.SplitN(client.Get(t.Context(), "redislru:1:rows:"+key).Val(), " ", 3)
		return len(parts) == 3 && !strings.HasPrefix(parts[2], stateLease)
	})
}

// tripCounter is a client hook that counts round trips for L2 keys. It ignores checks and stream
// reads.
type tripCounter struct{ atomic.Int64 }

func (*tripCounter) DialHook(next redis.DialHook) redis.DialHook { return next }

func (n *tripCounter) count(cmd redis.Cmder) {
	if strings.Contains(cmd.String(), "redislru:1:rows:") {
		n.Add(1)
	}
}

func (n *tripCounter) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		n.count(cmd)
		return next(ctx, cmd)
	}
}

func (n *tripCounter) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		n.count(cmds[0])
		return next(ctx, cmds)
	}
}

// holdLoad starts a load of key through c, and blocks it after it has read the row. Calling finish
// lets the load complete.
func holdLoad(t *testing.T, c *Cache[string, string], db *table[string, string], key string) (finish func()) {
	var held atomic.Bool
	release, done := make(chan struct{}), make(chan struct{})
	db.afterLoad(func() error {
		if !held.Swap(true) {
			<-release
		}
		return nil
	})
	go func() {
		defer close(done)
		_, _ = c.Get(context.Background(), key) // a read that overlaps a write may return either value
	}()
	eventually(t, "the load has begun", held.Load)
	finish = sync.OnceFunc(func() {
		close(release)
		<-done
	})
	t.Cleanup(finish)
	return finish
}

// errorLog collects the errors passed to a cache's error handler.
type errorLog struct {
	mu  sync.Mutex
	all error
}

func (r *errorLog) option() Option {
	return WithErrorHandler(func(err error) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.all = errors.Join(r.all, err)
	})
}

func (r *errorLog) get() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.all
}
