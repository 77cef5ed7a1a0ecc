// Package cache has the data structures of package lru: [Cache] for one goroutine, and [Sharded],
// which consists of several of them, for many. Their exported methods are documented at lru.Cache
// and lru.Concurrent.
//
// Begin with insert in cache_write.go, makeRoom in core.go and the file of a policy, which decide
// what is evicted. index.go finds entries, and lockfree.go does so without a lock.
package cache

import (
	"fmt"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/distkit/distkit/internal/invariants"
	"github.com/distkit/distkit/lru/internal/clock"
	"github.com/distkit/distkit/lru/internal/paged"
)

// Config describes a cache. Package lru has checked it.
type Config[K comparable, V any] struct {
	Options
	Lifetimes[K, V]
	Weigher func(K, V) uint32
	OnEvict func(K, V, Reason)
	Hasher  func(K) uint64
	// RunCallbacks, unless it is nil, calls report for the evictions of each change of a Sharded.
	// report stores the key of the current call of OnEvict in at.
	RunCallbacks func(report func(at *atomic.Pointer[K]))
}

// Options is the part of a Config that does not depend on the types of keys and values.
type Options struct {
	Capacity, Shards int // 0 shards: the default
	Policy           Choice
	Stats, Coarse    bool
}

// Cache is a cache for one goroutine, or one shard. It must not be copied after Init.
type Cache[K comparable, V any] struct {
	core
	nodes   paged.Array[node[K, V]]
	hash    hasher[K]
	weigher func(K, V) uint32
	expiry  func(K, V) time.Duration    // WithExpiry
	layout  layout                      // of the nodes, in a shard that is read without its lock
	view    *atomic.Pointer[view[K, V]] // of that shard; nil before the cache has one

	checks   invariants.Sampler
	onEvict  func(K, V, Reason)
	left     []eviction[K, V]
	reported int // how many of left are reported
	renewals *renewal[K]
}

// Init makes c an empty cache.
func (c *Cache[K, V]) Init(config Config[K, V]) {
	c.configure(config)
	c.setCapacity(uint64(config.Capacity))
	c.begin()
}

// configure makes c a template: a cache without a capacity and without nodes.
func (c *Cache[K, V]) configure(o Config[K, V]) {
	p := o.Policy.policy
	c.counting, c.Choice, c.queue, c.heads = o.Stats, o.Policy, queueOf(p), p.heads()
	c.weigher, c.onEvict, c.expiry, c.weighted = o.Weigher, o.OnEvict, o.Expiry, o.Weigher != nil
	c.life = lifetimes{usual: o.TTL, byValue: o.Expiry != nil, jitter: o.Jitter, sliding: o.Sliding, clock: clock.New(o.Coarse)}
	c.hash, c.fixedHash = newHasher(o.Hasher), o.Hasher != nil
	c.keepsHashes = !c.hash.repeatable()
	c.nodeSize = uint32(reflect.TypeFor[node[K, V]]().Size())
}

// initLike makes c an empty cache with the options, the secret and the clock of a template, but
// without a callback.
func (c *Cache[K, V]) initLike(template *Cache[K, V], capacity uint64) {
	*c = *template
	c.onEvict = nil
	c.setCapacity(capacity)
	c.begin()
}

func (c *core) mustBeMade() {
	if c.capacity == 0 {
		panic("lru: change of a zero Cache, make one with New")
	}
}

// CheckCapacity returns an error unless capacity is valid.
func CheckCapacity(capacity int) error {
	if capacity <= 0 {
		return Errorf("lru: capacity is %d, want at least 1", capacity)
	}
	return nil
}

// Errorf is like fmt.Errorf without %w. All programs with a cache contain it, and they would
// be 8 kB larger with fmt.Errorf.
func Errorf(format string, args ...any) error { return textError(fmt.Sprintf(format, args...)) }

type textError string

func (e textError) Error() string { return string(e) }

// begin makes c empty. It allocates new slices, so a copy of c stays as it is.
func (c *Cache[K, V]) begin() {
	c.renewNodes()
	c.core.begin(c)
	c.publish()
}

// hashOf returns the hash of the key of entry i.
func (c *Cache[K, V]) hashOf(i uint32) uint32 {
	if c.keepsHashes {
		return *c.hashes.At(i)
	}
	return c.hash.short(c.hash.sum(c.nodes.At(i).key))
}

func (c *Cache[K, V]) Hash(key K) uint64 { return c.hash.sum(key) }

// find returns the number of the node of key, or none. It ignores lifetimes.
func (c *Cache[K, V]) find(hash uint32, key K) uint32 {
	i, _, _ := c.search(hash, key)
	return i
}

// search returns the number of the node of key, the node and its group, or none.
func (c *Cache[K, V]) search(hash uint32, key K) (uint32, *node[K, V], *group) {
	for a := &c.table.groups; a.Len() > 0; a = a.old {
		spread := a.spread(hash)
		for at := a.start(spread); ; {
			g := a.At(at)
			for m := g.match(tag(spread)); m != 0; m &= m - 1 {
				i := g.nodes[slot(m)]
				if n := c.nodes.At(i); n.key == key {
					return i, n, g
				}
			}
			if at = a.next(at); overflow(g.control[1], spread) == 0 || at == a.start(spread) {
				break
			}
		}
		if a.old == nil {
			break
		}
	}
	return none, nil, nil
}

func (c *Cache[K, V]) Get(key K) (V, bool)                 { return c.get(0, false, key) }
func (c *Cache[K, V]) GetHashed(h uint64, key K) (V, bool) { return c.get(h, true, key) }

// get computes h unless hashed is true. That saves Get a call.
func (c *Cache[K, V]) get(h uint64, hashed bool, key K) (value V, ok bool) {
	if invariants.Enabled {
		defer c.checkInvariants()
	}
	if x, isWord := c.hash.word(key); isWord && !hashed {
		h = c.hash.integer(x)
	} else if !hashed {
		h = c.hash.sum(key)
	}
	hash := c.hash.short(h)
	i, n, _ := c.search(hash, key)
	if c.watched && (i == none || c.life.wheel == nil || !c.life.clock.InUse(c.life.wheel.Quiet.Load())) && !c.knownAlive(i) {
		return c.gotWatched(c.liveOrExpire(i), hash)
	}
	if i == none {
		return value, false
	}
	if c.renews {
		c.renewHit(i, n)
	} else {
		c.access(i, hash)
	}
	return n.value, true
}

// renewHit makes n, which is node i, the newest of list recent. slab.touch does the same for nodes of
// any size, and takes longer. Hits under LRU spend most of their time here.
func (c *Cache[K, V]) renewHit(i uint32, n *node[K, V]) {
	nodes := &c.nodes
	head := nodes.At(recent)
	newest := head.older
	if newest == i {
		return
	}
	l := n.link
	nodes.At(l.older).newer = l.newer
	nodes.At(l.newer).older = l.older
	if c.cursors != nil {
		c.cursors.leave(i, l.older, l.newer)
	}
	n.link = link{newest, recent}
	nodes.At(newest).newer = i
	head.older = i
}

// gotWatched answers a Get that found i, which has not expired, or none.
func (c *Cache[K, V]) gotWatched(i, hash uint32) (value V, ok bool) {
	if i != none {
		c.access(i, hash)
		value, ok = c.nodes.At(i).value, true
	}
	if c.counting && ok {
		c.stats.Hits++
	} else if c.counting {
		c.stats.Misses++
	}
	if len(c.left) > 0 && !c.inShard { // expired entries
		c.report()
	}
	return value, ok
}

func (c *Cache[K, V]) GetAt(now Time, h uint64, key K) (V, bool) {
	if invariants.Enabled {
		defer c.checkInvariants()
	}
	hash := c.hash.short(h)
	i := c.find(hash, key)
	if c.life.wheel != nil {
		c.life.reads++
		i = c.currentAt(now.at, i)
	}
	return c.gotWatched(i, hash)
}

func (c *Cache[K, V]) Peek(h uint64, key K) (value V, ok bool) {
	if i, n, _ := c.search(c.hash.short(h), key); i != none && !c.deadYet(i) {
		return n.value, true
	}
	return value, false
}

func (c *Cache[K, V]) Stats() Stats { return c.stats }
func (c *Cache[K, V]) Len() int     { return c.table.live }

func (c *Cache[K, V]) Cap() int { return int(max(c.capacity, c.asked)) }

func (c *Cache[K, V]) Weight() uint64 { return c.weight }

func (c *Cache[K, V]) Resize(capacity int) error {
	if invariants.Enabled {
		defer c.checkInvariants()
	}
	c.mustBeMade()
	if err := CheckCapacity(capacity); err != nil {
		return err
	}
	c.resize(c.life.clock.Now(), uint64(capacity))
	c.report()
	return nil
}
