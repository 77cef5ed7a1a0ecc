package cache

import (
	"cmp"
	"io"
	"iter"
	"math"
)

// Images copies the entries of a Sharded to and from images and other caches. These have values of
// type V, and the Sharded has them as W.
type Images[K comparable, V, W any] struct {
	cache   *Sharded[K, W]
	plain   *Cache[K, V] // a template with the options for V
	export  func(key K, stored W, life Lifetime, now int64) (V, Lifetime, bool)
	restore func(value V, life Lifetime, now int64) (W, Lifetime)

	// Outdated, unless it is nil, returns the keys that Restore leaves out. All shards are locked.
	Outdated func() []K
}

// ImagesOf returns the Images of e for the values that config describes. export converts an entry
// while its shard is locked, or returns false to leave it out. restore converts it back.
func ImagesOf[K comparable, V, W any](e *Sharded[K, W], config Config[K, V],
	export func(K, W, Lifetime, int64) (V, Lifetime, bool), restore func(V, Lifetime, int64) (W, Lifetime),
) Images[K, V, W] {
	plain := new(Cache[K, V])
	plain.configure(config)
	plain.hash, plain.life.clock = e.hash, e.clock
	return Images[K, V, W]{cache: e, plain: plain, export: export, restore: restore}
}

// PlainImages returns the Images of e for its values as they are.
func PlainImages[K comparable, V any](e *Sharded[K, V]) *Images[K, V, V] {
	return &Images[K, V, V]{
		cache: e, plain: e.template,
		export:  func(_ K, v V, l Lifetime, _ int64) (V, Lifetime, bool) { return v, l, true },
		restore: func(v V, l Lifetime, _ int64) (V, Lifetime) { return v, l },
	}
}

// empty returns an empty Cache with the present capacity.
func (m *Images[K, V, W]) empty() *Cache[K, V] {
	c := new(Cache[K, V])
	c.initLike(m.plain, m.cache.capacity.Load())
	return c
}

// Snapshot makes c a copy of the cache, with these counts.
func (m *Images[K, V, W]) Snapshot(c *Cache[K, V], stats Stats) {
	c.initLike(m.plain, m.cache.capacity.Load())
	now := m.cache.clock.Now()
	shards, sum := m.records(now)
	c.fill(merge(shards, c.policy == LFU), int(sum.entries), now)
	c.stats = stats
}

// WriteTo writes the image of the Snapshot. It makes that only if the records are too many, because
// it takes most of the time.
func (m *Images[K, V, W]) WriteTo(w io.Writer) (int64, error) {
	c, now := m.empty(), m.cache.clock.Now()
	shards, sum := m.records(now)
	merged := merge(shards, c.policy == LFU)
	if sum.weight > c.capacity {
		c.fill(merged, int(sum.entries), now)
		return c.WriteTo(w)
	}
	return c.writeImage(w, sum, pointersTo(shards...), merged, now)
}

// records returns the entries of each shard, in the order of iterations.
func (m *Images[K, V, W]) records(now int64) (_ [][]record[K, V], sum summary) {
	shards, hasHand := make([][]record[K, V], len(m.cache.shards)), false
	for k := range shards {
		s := &m.cache.shards[k]
		s.mu.Lock()
		shards[k] = make([]record[K, V], 0, s.cache.Len())
		for r := range s.cache.records(now) {
			to, ok := record[K, V]{key: r.key, recordMeta: r.recordMeta}, false
			to.value, to.Lifetime, ok = m.export(r.key, r.value, r.Lifetime, now)
			if !ok {
				continue
			}
			if m.plain.policy == SIEVE && to.note&sieveHand != 0 { // one cache has only one hand
				if hasHand {
					to.note &^= sieveHand
				}
				hasHand = true
			}
			shards[k] = append(shards[k], to)
			sum.add(uint64(to.weight), to.Deadline != Never)
		}
		s.mu.Unlock()
	}
	return shards, sum
}

// Restore replaces the entries of the cache with those of an image, or changes nothing.
func (m *Images[K, V, W]) Restore(d *Image[K, V]) error {
	caches, err := m.distribute(d)
	if err != nil {
		return err
	}
	e := m.cache
	for _, c := range caches {
		if c.life.wheel != nil {
			e.expectExpiry()
		}
	}
	e.quota.gathering.Lock()
	left := e.exchange(caches, m.Outdated)
	e.quota.gathering.Unlock()
	e.report(left)
	return nil
}

// distribute returns new caches for the shards, with the entries of an image. If not all fit, a
// single Cache first chooses by its policy which to keep.
func (m *Images[K, V, W]) distribute(d *Image[K, V]) ([]*Cache[K, W], error) {
	e, rules := m.cache, m.empty()
	now := e.clock.Now()
	if rules.weighted || d.entries <= rules.capacity {
		var damage error
		caches := e.parts(d.room(e.template.nodeSize))
		err := m.spread(caches, d.records(rules, now, &damage), now, true)
		weight := uint64(0)
		for _, c := range caches {
			weight += c.weight
		}
		if err := cmp.Or(err, damage); err != nil || weight <= rules.capacity {
			return caches, err
		}
	}
	if err := rules.restore(d); err != nil {
		return nil, err
	}
	caches := e.parts(rules.Len())
	return caches, m.spread(caches, rules.records(now), now, false)
}

// spread adds each record to the cache of its shard; see addAll.
func (m *Images[K, V, W]) spread(caches []*Cache[K, W], records iter.Seq[*record[K, V]], now int64, fromImage bool) error {
	converted := func(yield func(*record[K, W]) bool) {
		var to record[K, W]
		for r := range records {
			to.key, to.recordMeta = r.key, r.recordMeta
			to.value, to.Lifetime = m.restore(r.value, r.Lifetime, now)
			if !yield(&to) {
				return
			}
		}
	}
	return addAll(converted, now, fromImage, func(r *record[K, W]) (c *Cache[K, W]) {
		c, r.hash = m.cache.among(caches, r.key)
		return c
	})
}

// parts returns new caches for all shards, with room for that many entries together.
func (e *Sharded[K, V]) parts(entries int) []*Cache[K, V] {
	caches, votes := make([]*Cache[K, V], len(e.shards)), newVotes(len(e.shards))
	share := float64(entries) / float64(len(caches))
	for k := range caches {
		c := e.part(seat{votes, uint64(k)})
		c.onEvict, c.capacity = nil, math.MaxUint64
		c.expect(int(share + 3*math.Sqrt(share))) // three standard deviations more than the mean
		caches[k] = c
	}
	return caches
}

// among returns the cache of key, of one for each shard, and the hash by which its table finds the key.
func (e *Sharded[K, V]) among(caches []*Cache[K, V], key K) (c *Cache[K, V], hash uint32) {
	x := e.hash.mixed(e.hash.sum(key))
	return caches[x>>(e.shift&63)&uint64(len(caches)-1)], uint32(x)
}

// exchange replaces the caches of all shards at one moment. Before that, the new caches
// lose the outdated keys, and evict entries until they fit into the capacity.
func (e *Sharded[K, V]) exchange(caches []*Cache[K, V], outdated func() []K) (left []eviction[K, V]) {
	for k := range e.shards {
		e.shards[k].mu.Lock()
	}
	if outdated != nil {
		for _, key := range outdated() {
			c, hash := e.among(caches, key)
			if i := c.find(hash, key); i != none {
				c.remove(i, Deleted)
			}
		}
	}
	now, before, after := e.clock.Now(), uint64(0), uint64(0)
	for k := range e.shards {
		before += e.shards[k].cache.weight
		after += caches[k].weight
	}
	underway := e.quota.used.Load() - before // of goroutines that wait for the lock of a shard
	for k := 0; after+underway > e.quota.limit.Load(); k = (k + 1) % len(caches) {
		c := caches[k]
		if n := min(after+underway-e.quota.limit.Load(), c.weight/16+1); c.weight >= n {
			after -= c.weight
			c.capacity = c.weight
			c.makeRoom(now, n, none)
			after += c.weight
		}
	}
	e.quota.used.Add(after - before)
	for k := range e.shards {
		s := &e.shards[k]
		old := s.cache
		s.attach(caches[k])
		old.empty()
		left = append(left, old.left...)
		s.cache.onEvict, s.cache.stats, s.cache.capacity = e.onEvict, old.stats, s.cache.weight
		s.inflight.InvalidateAll()
		e.releaseQuota(s)
		s.mu.Unlock()
	}
	return left
}
