package cache

import (
	"time"

	"github.com/distkit/distkit/internal/invariants"
)

func (c *Cache[K, V]) Set(key K, value V) bool { return c.SetHashed(c.hash.sum(key), key, value) }

func (c *Cache[K, V]) SetHashed(h uint64, key K, value V) bool {
	if invariants.Enabled {
		defer c.checkInvariants()
	}
	if c.capacity == 0 || c.weighted || c.onEvict != nil || c.life.timed() {
		return c.set(Time{}, h, key, value, 0, false)
	}
	// Without lifetimes, weights and a callback, most of assign has nothing to do.
	hash := c.hash.short(h)
	switch i, n, _ := c.search(hash, key); {
	case i != none:
		n.value = value
		if c.renews {
			c.renewHit(i, n)
		} else if c.evictor != nil {
			c.evictor.set(i, hash)
		}
	default:
		c.insert(&target[K]{key: key, hash: hash, EntryMeta: EntryMeta{Weight: 1}}, &value)
	}
	return true
}

func (c *Cache[K, V]) SetAt(now Time, key K, value V, ttl time.Duration) bool {
	return c.set(now, c.hash.sum(key), key, value, ttl, false)
}

// set is the general form of Set. For updates see EntryMeta.
func (c *Cache[K, V]) set(at Time, h uint64, key K, value V, ttl time.Duration, updates bool) bool {
	if invariants.Enabled {
		defer c.checkInvariants()
	}
	c.mustBeMade()
	if ttl != 0 || c.life.timed() {
		at.read(&c.life.clock)
	}
	t := target[K]{key: key, now: at, hash: c.hash.short(h)}
	c.meta(&t.EntryMeta, key, &value, ttl)
	t.Updates = updates
	c.prepare(&t)
	t.fits = uint64(t.Weight) <= c.capacity && (t.node != none || !c.crowded())
	c.assign(&t, &value)
	if c.onEvict != nil {
		c.report()
	}
	return t.fits
}

// target has all that a write knows besides the value. The steps of the write share it by a pointer,
// because Go saves and reloads every argument around each call.
type target[K comparable] struct {
	key   K
	now   Time
	hash  uint32
	node  uint32 // of the key, or none; see prepare
	group *group // of that node
	fits  bool   // false if the value is too heavy for the cache
	EntryMeta
}

// EntryMeta has the weight and the lifetime of a new value.
type EntryMeta struct {
	Life    time.Duration // 0 if it never expires, negative if it has expired
	Weight  uint32
	Own     bool // Life was given for this value, not by WithTTL or WithExpiry
	Updates bool // if the old value was given a lifetime, that continues
}

// meta calls the functions of the user for the weight and the TTL of a new value.
func (c *Cache[K, V]) meta(t *EntryMeta, key K, value *V, ttl time.Duration) {
	t.Weight, t.Life, t.Own = 1, ttl, ttl != 0
	if c.weigher != nil {
		t.Weight = c.weigher(key, *value)
	}
	if ttl == 0 && (c.life.usual != 0 || c.expiry != nil) {
		t.Life = c.lifetimeOf(key, *value, ttl)
	}
}

// prepare finds the node of t before a change. It removes some of the expired entries, including
// that of the key.
func (c *Cache[K, V]) prepare(t *target[K]) {
	due := c.life.wheel != nil && t.now.read(&c.life.clock) >= c.life.wheel.NextDeadline.Load()
	if due {
		c.advance(t.now.at, maxExpirePerOp)
	}
	t.node, _, t.group = c.search(t.hash, t.key)
	if due && t.node != none && c.dead(t.node, t.now.at) {
		c.expire(t.node)
		t.node = none
	}
}

// assign sets the value of t, after prepare. If the value does not fit, it removes the old one.
func (c *Cache[K, V]) assign(t *target[K], value *V) {
	i := t.node
	if !t.fits {
		if i != none {
			c.remove(i, Replaced)
		}
		c.stats.Rejections++
		return
	}
	if t.Life != 0 && c.life.wheel == nil {
		c.startTiming(t.now.at)
	}
	for r := c.renewals; r != nil; r = r.outer {
		r.outdated = r.outdated || r.key == t.key
	}
	goesOn := t.Updates && i != none && c.life.isOwn(i)
	switch {
	case t.Life < 0 && !goesOn:
		c.pass(i, t.key, *value)
	case i == none:
		c.insert(t, value)
	default:
		c.queueReport(i, Replaced)
		change := c.table.change(t.group)
		switch {
		case !goesOn && c.life.wheel != nil:
			c.life.start(i, t.now.at, t.EntryMeta)
		case goesOn && c.life.sliding:
			c.life.start(i, t.now.at, EntryMeta{Life: time.Duration(*c.life.restarts.At(i)), Own: true})
		}
		c.storeValue(i, value)
		change.done()
		c.reconsider(t.now.at, i, t.hash, t.Weight)
	}
}

// pass handles a value whose lifetime is negative: it is inserted and expires at once. It
// replaces the old value of its key, in node i, and evicts nothing.
func (c *Cache[K, V]) pass(i uint32, key K, value V) {
	if i != none {
		c.remove(i, Replaced)
	} else {
		c.stats.Inserts++
	}
	c.stats.Expirations++
	if c.onEvict != nil {
		c.left = append(c.left, eviction[K, V]{key, value, Expired})
	}
}

// insert adds an entry for a key that has none. In a full cache without weights or expired entries,
// it takes over the node of the evicted one, which changes few links and no weight.
func (c *Cache[K, V]) insert(t *target[K], value *V) {
	if c.evictor != nil && t.Weight > 0 && c.evictor.miss(t.hash) {
		c.stats.GhostHits++
	}
	var i uint32
	full := c.weight == c.capacity && !c.weighted && (c.life.wheel == nil || t.now.at < c.life.wheel.NextDeadline.Load())
	if full {
		i = c.recycle()
		if c.onEvict != nil {
			c.queueReport(i, Capacity)
		}
		c.table.remove(c.hashOf(i), i)
		if c.table.old != nil {
			c.move(movesPerInsert)
		}
	} else {
		c.makeRoom(t.now.at, uint64(t.Weight), none)
		i = c.reserve(t.Weight)
	}
	c.store(i, t.key, value)
	if c.life.wheel != nil {
		c.life.start(i, t.now.at, t.EntryMeta)
	}
	c.addToIndex(i, t.hash)
	if !full {
		c.enter(i)
	}
	c.stats.Inserts++
}

func (c *Cache[K, V]) GetOrSet(key K, value V) (actual V, loaded bool) {
	c.mustBeMade()
	h := c.hash.sum(key)
	if actual, loaded = c.GetHashed(h, key); loaded {
		return actual, true
	}
	c.SetHashed(h, key, value)
	return value, false
}

func (c *Cache[K, V]) Update(key K, f func(old V, ok bool) (V, bool)) (value V, ok bool) {
	c.mustBeMade()
	h := c.hash.sum(key)
	fresh, keep := f(c.Peek(h, key))
	if keep && c.set(Time{}, h, key, fresh, 0, true) {
		return fresh, true
	}
	if !keep {
		c.deleteHashed(h, key)
	}
	return value, false
}

// eviction is an entry that was removed, and must be reported to the callback.
type eviction[K comparable, V any] struct {
	key   K
	value V
	why   Reason
}

// keptEvictions is the number of evictions for which a cache keeps memory between
// changes.
const keptEvictions = 256

// queueReport remembers entry i for the callback, before it leaves.
func (c *Cache[K, V]) queueReport(i uint32, why Reason) {
	if c.onEvict != nil {
		n := c.nodes.At(i)
		c.left = append(c.left, eviction[K, V]{n.key, n.value, why})
	}
}

// drop removes entry i, which is in no list, from the table and gives its node back.
func (c *Cache[K, V]) drop(i uint32, why Reason) {
	c.queueReport(i, why)
	c.removeFromIndex(i, c.hashOf(i))
	c.store(i, *new(K), new(V))
}

// report calls the function of WithOnEvict for each removed entry. The function may change
// the cache. Then the report of that change continues where this one is.
func (c *Cache[K, V]) report() {
	for c.reported < len(c.left) {
		d := c.left[c.reported]
		c.left[c.reported] = eviction[K, V]{}
		c.reported++
		c.onEvict(d.key, d.value, d.why)
	}
	if c.reported > 0 {
		c.left, c.reported = c.left[:0], 0
	}
	if cap(c.left) > keptEvictions {
		c.left = nil
	}
}

func (c *Cache[K, V]) Delete(key K) (V, bool) { return c.deleteHashed(c.hash.sum(key), key) }

func (c *Cache[K, V]) deleteHashed(h uint64, key K) (value V, ok bool) {
	if invariants.Enabled {
		defer c.checkInvariants()
	}
	value, ok = c.takeOut(c.find(c.hash.short(h), key))
	c.report()
	return value, ok
}

// takeOut removes entry i, if there is one, and returns its value unless it has expired.
func (c *Cache[K, V]) takeOut(i uint32) (value V, ok bool) {
	switch {
	case i == none:
	case c.deadYet(i):
		c.expire(i)
	default:
		value, ok = c.nodes.At(i).value, true
		c.remove(i, Deleted)
	}
	return value, ok
}

func (c *Cache[K, V]) DeleteFunc(del func(key K, value V) bool) int {
	if invariants.Enabled {
		defer c.checkInvariants()
	}
	deleted := 0
	c.walk(false, c.living(func(i uint32) bool {
		inserts, held := c.stats.Inserts, c.Len()
		key := c.nodes.At(i).key
		if !del(key, c.nodes.At(i).value) {
			return true
		}
		// Unless del inserted or removed an entry, node i still belongs to key. A key that is
		// not equal to itself cannot be found.
		if c.stats.Inserts != inserts || c.Len() != held {
			i = c.find(c.Place(key), key)
		}
		if i != none {
			c.remove(i, Deleted)
			deleted++
		}
		return true
	}))
	c.report()
	return deleted
}

func (c *Cache[K, V]) Evict() (key K, value V, ok bool) {
	if invariants.Enabled {
		defer c.checkInvariants()
	}
	c.DeleteExpired(Time{})
	if c.weight == 0 {
		return key, value, false
	}
	i := c.evict(none)
	key, value = c.nodes.At(i).key, c.nodes.At(i).value
	c.drop(i, Capacity)
	c.report()
	return key, value, true
}

func (c *Cache[K, V]) Clear() {
	if invariants.Enabled {
		defer c.checkInvariants()
	}
	if c.capacity == 0 {
		return
	}
	c.empty()
	c.report()
}

func (c *Cache[K, V]) empty() {
	if c.onEvict != nil {
		c.walk(false, func(i uint32) bool {
			c.queueReport(i, Cleared)
			return true
		})
	}
	c.renewNodes()
	c.core.empty()
	c.publish()
}
