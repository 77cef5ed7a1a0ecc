package redislru

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distkit/distkit/lru"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// holdLoad makes the next load of db wait after it has read the row, and starts it in c.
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
		_, _ = c.Get(context.Background(), key) // either value is right for a read that overlaps a write
	}()
	eventually(t, "the load has begun", held.Load)
	finish = sync.OnceFunc(func() {
		close(release)
		<-done
	})
	t.Cleanup(finish)
	return finish
}

func TestASlowLoadWritesNothingBack(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(c *Cache[string, string], db *table[string, string]) error{
		"Set": func(c *Cache[string, string], _ *table[string, string]) error { return c.Set(t.Context(), "k", "new") },
		"InvalidateAll": func(c *Cache[string, string], db *table[string, string]) error {
			db.rows.Store("k", "new")
			return c.InvalidateAll(t.Context())
		},
	} {
		client, db := startRedis(t).client(), newTable("k")
		slow, writer := open(t, client, db, twoLevels, WithLease(patience)), open(t, client, db, twoLevels)
		finish := holdLoad(t, slow, db, "k")
		require.NoError(t, change(writer, db))
		finish()
		serves(t, slow, "k", "new")
		require.NoError(t, slow.Close(t.Context())) // it waits for what goes to Redis
		assert.Equal(t, "new", get(t, open(t, client, db, twoLevels), "k"), name)
	}
}

func TestALeaseThatIsNeverEnded(t *testing.T) {
	t.Parallel()
	const lease = 100 * time.Millisecond
	client, db := startRedis(t).client(), newTable("k")
	holdLoad(t, open(t, client, db, twoLevels, WithLease(time.Hour)), db, "k")
	other, began := open(t, client, db, twoLevels, WithLease(lease)), time.Now()
	assert.Equal(t, "old", get(t, other, "k"))
	assert.GreaterOrEqual(t, time.Since(began), lease)

	ctx, cancel := context.WithTimeout(t.Context(), lease)
	defer cancel()
	_, err := open(t, client, db, twoLevels, WithLease(time.Hour)).Get(ctx, "k")
	assert.ErrorIs(t, err, context.DeadlineExceeded)
}

func TestALoadThatFailsEndsItsLease(t *testing.T) {
	t.Parallel()
	client, db, failure := startRedis(t).client(), newTable("a", "b"), errors.New("the database is down")
	c := open(t, client, db, twoLevels, WithLease(time.Hour), WithNegativeTTL(time.Hour))
	db.afterLoad(func() error { return failure })
	_, err := c.Get(t.Context(), "a")
	assert.ErrorIs(t, err, failure)
	_, err = c.GetMany(t.Context(), []string{"a", "b"})
	assert.ErrorIs(t, err, failure)
	db.afterLoad(func() error { panic("in the store") })
	assert.Panics(t, func() { _, _ = c.Get(t.Context(), "a") })
	assert.Panics(t, func() { _, _ = c.GetMany(t.Context(), []string{"a", "b"}) })
	db.loaded.Store(nil)
	assert.Len(t, must(c.GetMany(t.Context(), []string{"a", "b"})), 2)
}

func TestAbsentRows(t *testing.T) {
	t.Parallel()
	client, db := startRedis(t).client(), newTable()
	a, b := open(t, client, db, twoLevels, WithNegativeTTL(time.Hour)), open(t, client, db, twoLevels, WithNegativeTTL(time.Hour))
	for _, c := range []*Cache[string, string]{a, b, a, b} {
		_, err := c.Get(t.Context(), "k")
		assert.ErrorIs(t, err, lru.ErrNotFound)
	}
	assert.EqualValues(t, 1, db.loads.Load())
	require.NoError(t, a.Set(t.Context(), "k", "new"))
	serves(t, b, "k", "new")
}

func marshalText(v any) ([]byte, error) {
	if v == "unwritable" {
		return nil, errors.New("no way")
	}
	return []byte(v.(string)), nil
}

func unmarshalText(data []byte, v any) error {
	*v.(*string) = string(data)
	return nil
}

// reported collects what an error handler gets.
type reported struct {
	mu  sync.Mutex
	all error
}

func (r *reported) option() Option {
	return WithErrorHandler(func(err error) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.all = errors.Join(r.all, err)
	})
}

func (r *reported) get() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.all
}

func TestCodec(t *testing.T) {
	t.Parallel()
	client, db, errs := startRedis(t).client(), newTable(), new(reported)
	db.rows.Store("bytes", "\x00\xff l")
	db.rows.Store("bad", "unwritable")
	opts := []Option{twoLevels, WithCodec(marshalText, unmarshalText), errs.option()}
	a, b := open(t, client, db, opts...), open(t, client, db, opts...)
	assert.Equal(t, "\x00\xff l", get(t, a, "bytes"))
	assert.Equal(t, "\x00\xff l", get(t, b, "bytes"))
	assert.EqualValues(t, 1, db.loads.Load())
	assert.Equal(t, "unwritable", get(t, a, "bad"))
	assert.ErrorIs(t, errs.get(), ErrCodec)
	assert.ErrorContains(t, errs.get(), `encoding the value of key "bad": no way`)
}

func TestAValueOfAnotherTypeIsAMiss(t *testing.T) {
	t.Parallel()
	type before struct{ Name string }
	type after struct{ First, Last string }
	client, old, db, errs := startRedis(t).client(), new(table[string, before]), new(table[string, after]), new(reported)
	old.rows.Store("k", before{"a b"})
	db.rows.Store("k", after{"a", "b"})
	get(t, open(t, client, old, twoLevels), "k")
	shared(t, client, "k")
	c := open(t, client, db, twoLevels, errs.option())
	assert.Equal(t, after{"a", "b"}, get(t, c, "k"))
	assert.ErrorIs(t, errs.get(), ErrCodec)
	assert.Equal(t, []uint64{1, 0, 1}, []uint64{c.Stats().CodecErrors, c.Stats().SecondLevelHits, c.Stats().SecondLevelMisses})
	eventually(t, "the old value is gone", func() bool { return client.Exists(t.Context(), "redislru:1:rows:k").Val() == 0 })
}

// batches is a table with LoadAll.
type batches struct {
	*table[string, string]
	calls atomic.Int64
}

func (b *batches) LoadAll(ctx context.Context, keys []string) (map[string]string, error) {
	b.calls.Add(1)
	found := map[string]string{}
	for _, key := range keys {
		if value, err := b.Load(ctx, key); err == nil {
			found[key] = value
		}
	}
	return found, nil
}

func clusterClient(t *testing.T, options redis.ClusterOptions, n *trips) *redis.ClusterClient {
	client := redis.NewClusterClient(&options)
	client.OnNewNode(func(node *redis.Client) { node.AddHook(n) })
	t.Cleanup(func() { client.Close() })
	return client
}

func TestGetManyMakesOneTripToEachNode(t *testing.T) {
	t.Parallel()
	var keys []string
	for i := range 100 {
		keys = append(keys, fmt.Sprint("key-", i))
	}
	server, cluster := startRedis(t), startCluster(t, 3, "{rows}")
	for nodes, connect := range map[int]func(*trips) redis.UniversalClient{
		1: func(n *trips) redis.UniversalClient {
			client := server.client()
			client.AddHook(n)
			return client
		},
		3: func(n *trips) redis.UniversalClient {
			return clusterClient(t, redis.ClusterOptions{Addrs: []string{cluster[0].addr}}, n)
		},
	} {
		db, n, first := &batches{table: newTable(keys[1:]...)}, new(trips), connect(new(trips))
		assert.Len(t, must(open(t, first, db, twoLevels, WithNegativeTTL(time.Hour)).GetMany(t.Context(), keys)), 99)
		for _, key := range keys {
			shared(t, first, key)
		}
		c := open(t, connect(n), db, twoLevels)
		assert.Len(t, must(c.GetMany(t.Context(), keys)), 99)
		assert.EqualValues(t, nodes, n.Load())
		assert.EqualValues(t, 1, db.calls.Load())
		assert.Len(t, must(open(t, first, db).GetMany(t.Context(), keys)), 99)
		assert.EqualValues(t, 2, db.calls.Load(), "without a second level")
	}
}
