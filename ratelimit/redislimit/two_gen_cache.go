package redislimit

import (
	"hash/maphash"
	"sync"
)

// twoGenCache is a bounded, sharded cache indexed by key hash. Each shard has a young and an old
// generation. When the young one is a TTL old or full, put discards the old generation and starts a
// new one. An entry therefore survives for at least one TTL unless the shard fills up. Lookups do
// not check an entry's age. The cache holds at most 2*shards*perGeneration, or 65,536, keys. A limiter
// has separate caches for leases, for rejections, and for the rejections that Peek reports.
type twoGenCache[V any] struct {
	shards [shards]generations[V]
}

const (
	shards        = 16
	perGeneration = 2048
)

// generations is one shard of a twoGenCache. Callers must hold its lock.
type generations[V any] struct {
	sync.Mutex
	young, old map[uint64]V
	rotatedAt  int64  // when the young generation was started
	hits       uint64 // requests served from this shard, counted by callers
	_          [64]byte
}

// seed is random so that clients cannot construct keys with colliding hashes.
var seed = maphash.MakeSeed()

func hashOf(key string) uint64 { return maphash.String(seed, key) }

func (c *twoGenCache[V]) shard(h uint64) *generations[V] { return &c.shards[h%shards] }

// get, put and drop lock the shard for hash h, and call its method of the same name.
func (c *twoGenCache[V]) get(h uint64) (v V, ok bool) {
	g := c.shard(h)
	g.Lock()
	defer g.Unlock()
	return g.get(h)
}

func (c *twoGenCache[V]) put(h uint64, v V, now, ttl int64) {
	g := c.shard(h)
	g.Lock()
	defer g.Unlock()
	g.put(h, v, now, ttl)
}

func (c *twoGenCache[V]) drop(h uint64) {
	g := c.shard(h)
	g.Lock()
	defer g.Unlock()
	g.drop(h)
}

// get looks up hash h in the young generation, then in the old one.
func (g *generations[V]) get(h uint64) (v V, ok bool) {
	if v, ok := g.young[h]; ok {
		return v, true
	}
	v, ok = g.old[h]
	return v, ok
}

// put stores v in the young generation, first rotating the generations if the young one is at least
// ttl old or has no space for a new key.
func (g *generations[V]) put(h uint64, v V, now, ttl int64) {
	_, young := g.young[h]
	if age := now - g.rotatedAt; age >= ttl || len(g.young) >= perGeneration && !young {
		if age >= 2*ttl {
			g.young = nil
		}
		g.old = g.young
		g.young = nil
		g.rotatedAt = now
	}
	if g.young == nil {
		g.young = map[uint64]V{}
	}
	g.young[h] = v
}

// drop removes hash h from both generations.
func (g *generations[V]) drop(h uint64) {
	delete(g.young, h)
	delete(g.old, h)
}

// hits returns the total number of requests served from the cache.
func (c *twoGenCache[V]) hits() (n uint64) {
	for i := range c.shards {
		g := &c.shards[i]
		g.Lock()
		n += g.hits
		g.Unlock()
	}
	return n
}
