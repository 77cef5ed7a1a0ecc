package lru

import (
	"context"
	"time"

	"github.com/distkit/distkit/bench/bar"
	"github.com/distkit/distkit/lru"
	"github.com/maypok86/otter/v2"
	phuslu "github.com/phuslu/lru"
)

// instantStore is a zero-latency Store, so that the rows measure only the cache.
type instantStore struct{}

var ada = newUser(1)

func (instantStore) Load(context.Context, string) (*user, error)          { return ada, nil }
func (instantStore) Reload(context.Context, string, *user) (*user, error) { return ada, nil } // for otter
func (instantStore) Save(context.Context, string, *user) error            { return nil }
func (instantStore) Delete(context.Context, string) error                 { return nil }

func (instantStore) LoadAll(_ context.Context, keys []string) (map[string]*user, error) {
	m := make(map[string]*user, len(keys))
	for _, key := range keys {
		m[key] = ada
	}
	return m, nil
}

// getter is the Get method of a loading cache.
type getter func(context.Context, string) (*user, error)

func newGetOrLoad(capacity int, timeout time.Duration) getter {
	c := bar.Must(lru.NewConcurrent[string, *user](capacity, lru.WithLoadTimeout(timeout)))
	load := instantStore{}.Load
	return func(ctx context.Context, key string) (*user, error) { return c.GetOrLoad(ctx, key, load) }
}

func newBacked(capacity int, timeout time.Duration) getter {
	return bar.Must(lru.NewBacked(capacity, instantStore{}, lru.Backing[string]{LoadTimeout: timeout})).Get
}

func newOtter(capacity int, _ time.Duration) getter {
	c := bar.Must(otter.New(&otter.Options[string, *user]{MaximumSize: capacity}))
	return func(ctx context.Context, key string) (*user, error) { return c.Get(ctx, key, instantStore{}) }
}

func newPhuslu(capacity int, _ time.Duration) getter {
	c := phuslu.NewLRUCache[string, *user](capacity)
	load := instantStore{}.Load
	return func(ctx context.Context, key string) (*user, error) {
		u, err, _ := c.GetOrLoad(ctx, key, load)
		return u, err
	}
}

// requestContext returns a cancelable context, like an HTTP request's.
func requestContext() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	bar.Defer(cancel)
	return ctx
}

// loadingBenchmark describes a row that compares loading caches.
type loadingBenchmark struct {
	capacity int
	preload  int // number of keys that are loaded before the measurement
	keys     func() bar.Keys
	timeout  time.Duration
	context  func() context.Context
	note     string
}

func (l loadingBenchmark) row(name string, ours func(int, time.Duration) getter) bar.Row {
	setup := func(newGetter func(int, time.Duration) getter) bar.Setup {
		return func() bar.Op {
			get := newGetter(l.capacity, l.timeout)
			first := bar.Sequence(l.preload)
			keys := l.keys()
			ctx := l.context()
			for i := range l.preload {
				bar.Must(get(ctx, first.String(i)))
			}
			return func(i int) uint64 { return bar.Must(get(ctx, keys.String(l.preload+i))).id }
		}
	}
	return bar.Row{Name: name, Note: l.note, Ours: setup(ours), Peers: bar.Peers{"otter": setup(newOtter), "phuslu": setup(newPhuslu)}}
}

func loadingRows() []bar.Row {
	const note = "distkit loads on a separate goroutine, so callers can abandon a hung load"
	const plainLRU = "phuslu is a plain LRU; distkit also tracks access frequency"
	cycle := func() bar.Keys { return bar.Sequence(manyKeys) }
	const few = 1000 // with up to four CPUs, twice this capacity leaves room in each of phuslu's shards
	fewRequests := func() bar.Keys { return bar.Zipf(0.99, few) }
	missing := loadingBenchmark{entries, entries, cycle, time.Minute, requestContext, note}
	frequencyBased := missing.row("`GetOrLoad`, miss, vs. a frequency-based cache", newGetOrLoad)
	delete(frequencyBased.Peers, "phuslu")
	return []bar.Row{
		missing.row("`Backed.Get`, miss", newBacked),
		missing.row("`GetOrLoad`, miss", newGetOrLoad),
		frequencyBased,
		loadingBenchmark{entries, entries, cycle, lru.NoTimeout, requestContext, note}.row("`GetOrLoad`, miss, with `NoTimeout`", newGetOrLoad),
		loadingBenchmark{entries, entries, cycle, lru.NoTimeout, context.Background, plainLRU}.row("`GetOrLoad`, miss, with `NoTimeout` and `context.Background`", newGetOrLoad),
		loadingBenchmark{ampleCapacity, entries, requests, time.Minute, requestContext, plainLRU}.row("`Backed.Get`, hit, 100,000 keys", newBacked),
		loadingBenchmark{2 * few, few, fewRequests, time.Minute, requestContext, plainLRU}.row("`Backed.Get`, hit, 1,000 keys", newBacked),
		{Name: "`Backed.GetMany`, 100 keys, 50% misses", Note: "distkit expires values by default, which otter does not", Ours: func() bar.Op {
			return halfMissOp(bar.Must(lru.NewBacked(entries, instantStore{}, lru.Backing[string]{})).GetMany)
		}, Peers: bar.Peers{"otter": func() bar.Op {
			c := bar.Must(otter.New(&otter.Options[string, *user]{MaximumSize: entries}))
			all := otter.BulkLoaderFunc[string, *user](instantStore{}.LoadAll)
			return halfMissOp(func(ctx context.Context, keys []string) (map[string]*user, error) { return c.BulkGet(ctx, keys, all) })
		}}},
	}
}

// halfMissOp returns an Op that requests 100 keys: 50 that are the same in every call, and 50 new
// ones.
func halfMissOp(getMany func(context.Context, []string) (map[string]*user, error)) bar.Op {
	const half = 50
	keys := bar.Sequence(manyKeys)
	batch := make([]string, 2*half)
	ctx := requestContext()
	return func(i int) uint64 {
		for k := range half {
			batch[2*k] = keys.String(k)
			batch[2*k+1] = keys.String((i+1)*half + k)
		}
		return uint64(len(bar.Must(getMany(ctx, batch))))
	}
}
