package reconfigure

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/distkit/distkit/lru"
)

var cacheSnapshotSettings = []setting{
	parameter("constructor", "New", "NewConcurrent", "NewBacked"),
	parameter("capacity", 100, 1, 4),
	option("WithPolicy", lru.WithPolicy, lru.LRU, lru.FIFO, lru.LIFO, lru.MRU, lru.LFU, lru.Random, lru.SIEVE, lru.S3FIFO, lru.Adaptive),
	option("WithShards", lru.WithShards, 1, 4),
	option("WithWeigher", withWeight, 0, 3, lru.Pinned),
	toggle("WithHasher", lru.WithHasher(func(string) uint64 { return 7 })),
	option("WithTTL", lru.WithTTL, time.Second, time.Hour),
	option("WithTTLFunc", withTTLFunc, time.Minute),
	option("WithJitter", lru.WithJitter, 0.5),
	toggle("WithSliding", lru.WithSliding()),

	// These are fields of lru.Backing.
	parameter("StaleIfError", nil, time.Hour),
	parameter("NegativeTTL", nil, time.Minute),
	parameter("RefreshAhead", nil, 500*time.Millisecond),
}

func withWeight(weight uint32) lru.Option {
	return lru.WithWeigher(func(_, _ string) uint32 { return weight })
}

func withTTLFunc(ttl time.Duration) lru.Option {
	return lru.WithTTLFunc(func(_, _ string) time.Duration { return ttl })
}

// Any cache must restore any other's snapshot. It must then return only current, unexpired values, and
// stay within its capacity.
func TestCacheSnapshots(t *testing.T) {
	subject{settings: cacheSnapshotSettings, seeds: 3000, newModel: newCacheSnapshotModel}.test(t)
}

type cacheSnapshotModel struct {
	*rollout
	snapshot bytes.Buffer
	entries  map[string]*entry // the last write of each key, which the cache may have evicted
	saved    int               // the snapshot has at least this many entries
	usedTTLs bool              // whether a snapshot can contain TTLs
}

type entry struct {
	value    string
	ttl      time.Duration // 0 if the entry never expires
	ttlStart time.Time
}

func newCacheSnapshotModel(r *rollout) model {
	r.maxPause = 2 * time.Hour
	return &cacheSnapshotModel{rollout: r, entries: map[string]*entry{}}
}

func (m *cacheSnapshotModel) start(c config) (process, error) {
	cache, err := newLocalCache(c)
	if err != nil {
		return nil, err
	}
	p := &cacheSnapshotProcess{m, c, cache}
	if m.newest() > 0 {
		p.restore()
	}
	m.usedTTLs = m.usedTTLs || p.defaultTTL() > 0
	return p, nil
}

type cacheSnapshotProcess struct {
	*cacheSnapshotModel
	config config
	cache  localCache
}

func (p *cacheSnapshotProcess) defaultTTL() time.Duration {
	ttl, computed := p.config.duration("WithTTL"), p.config.duration("WithTTLFunc")
	switch {
	case computed > 0:
		return min(computed, cmp.Or(ttl, computed))
	case ttl == 0 && p.config.value("constructor") == "NewBacked":
		return 5 * time.Minute
	}
	return ttl
}

// restore reads the previous deploy's snapshot, after some downtime.
func (p *cacheSnapshotProcess) restore() {
	p.pause()
	must(p.cache.ReadFrom(&p.snapshot))

	// Exception (lru.Cache.ReadFrom): if any saved entry has a TTL, all keep their old expiration rules.
	if p.usedTTLs {
		return
	}
	if roomy := p.config.number("capacity") == 100; roomy && p.defaultTTL() == 0 && p.cache.Len() < p.saved {
		p.failf("restored %d entries, want %d", p.cache.Len(), p.saved)
	}
	for _, e := range p.entries {
		e.ttl = p.defaultTTL()
		e.ttlStart = time.Now()
	}
}

func (p *cacheSnapshotProcess) step() {
	key := pick(p.rng, "a", "b", "c", "d", "e")
	if p.rng.IntN(4) == 0 {
		p.set(key)
	} else {
		p.get(key)
	}
	if capacity := p.config.number("capacity"); p.cache.Weight() > uint64(capacity) {
		p.failf("the weight is %d, want at most %d", p.cache.Weight(), capacity)
	}
}

func (p *cacheSnapshotProcess) set(key string) {
	var ttl time.Duration // 0 selects the cache's default
	if p.rng.IntN(4) == 0 {
		ttl = 10 * time.Minute
		p.usedTTLs = true
	}
	value := fmt.Sprint("v", p.rng.Uint32())
	p.cache.SetWithTTL(key, value, ttl)
	p.entries[key] = &entry{value, cmp.Or(ttl, p.defaultTTL()), time.Now()}
}

func (p *cacheSnapshotProcess) get(key string) {
	got, ok := p.cache.Get(key)
	if !ok {
		return
	}
	switch e := p.entries[key]; {
	case e == nil:
		p.failf("Get(%q) returned %q for a key that was never set", key, got)
	case got != e.value:
		p.failf("Get(%q) returned %q, want %q", key, got, e.value)
	case e.ttl > 0 && time.Since(e.ttlStart) > e.ttl:
		p.failf("Get(%q) returned a value after %v, want it to expire within %v", key, time.Since(e.ttlStart), e.ttl)
	case p.config.has("WithSliding"):
		e.ttlStart = time.Now()
	}
}

func (p *cacheSnapshotProcess) stop() {
	must(p.cache.WriteTo(&p.snapshot))
	p.saved = p.cache.Len()
	if p.config.duration("NegativeTTL") > 0 { // Len also counts missing keys, which are not saved
		p.saved = 0
	}
}

// A localCache is a Cache, a Concurrent or a backedCache.
type localCache interface {
	io.WriterTo
	io.ReaderFrom
	Get(key string) (value string, ok bool)
	SetWithTTL(key, value string, ttl time.Duration) bool
	Len() int
	Weight() uint64
}

func newLocalCache(c config) (localCache, error) {
	capacity := c.number("capacity")
	opts := options[lru.Option](cacheSnapshotSettings, c)
	switch c.value("constructor") {
	case "NewConcurrent":
		return lru.NewConcurrent[string, string](capacity, opts...)
	case "NewBacked":
		backed, err := lru.NewBacked[string, string](capacity, emptyStore{}, lru.Backing[string]{
			StaleIfError: c.duration("StaleIfError"),
			NegativeTTL:  c.duration("NegativeTTL"),
			RefreshAhead: c.duration("RefreshAhead"),
		}, opts...)
		return backedCache{backed}, err
	default:
		return lru.New[string, string](capacity, opts...)
	}
}

// A backedCache gives a Backed the methods of the other caches.
type backedCache struct{ *lru.Backed[string, string] }

func (b backedCache) Get(key string) (value string, ok bool) {
	value, err := b.Backed.Get(ctx, key)
	return value, err == nil
}

func (b backedCache) SetWithTTL(key, value string, ttl time.Duration) bool {
	return b.Backed.SetWithTTL(ctx, key, value, ttl) == nil
}

// An emptyStore accepts writes but finds nothing, so that a Backed's values come only from its cache.
type emptyStore struct{}

func (emptyStore) Load(context.Context, string) (string, error) { return "", lru.ErrNotFound }
func (emptyStore) Save(context.Context, string, string) error   { return nil }
func (emptyStore) Delete(context.Context, string) error         { return nil }
