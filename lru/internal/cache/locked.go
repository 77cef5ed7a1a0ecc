package cache

import (
	"time"

	"github.com/distkit/distkit/lru/internal/inflight"
)

// Locked is one key while its shard is locked. It lets a caller change the entry and the calls in
// progress in one step. End with Commit, or with Unlock if nothing in the cache has changed.
type Locked[K comparable, V any] struct {
	target[K]
	cache *Sharded[K, V]
	shard *shard[K, V]
}

// Meta calls the functions of the user for the weight and the TTL of a new value.
func (e *Sharded[K, V]) Meta(key K, value *V, ttl time.Duration) (t EntryMeta) {
	e.template.meta(&t, key, value, ttl)
	return t
}

// Lock locks the shard of key, whose hash is h. The compiler inlines it, so the result is on the
// caller's stack and is never copied.
func (e *Sharded[K, V]) Lock(h uint64, key K) *Locked[K, V] { return new(Locked[K, V]).lock(e, h, key) }

// LockFor is like Lock, and prepares for a Put with that weight and TTL. It needs Commit.
func (e *Sharded[K, V]) LockFor(h uint64, key K, t EntryMeta) *Locked[K, V] {
	return new(Locked[K, V]).lockFor(e, h, key, t)
}

func (l *Locked[K, V]) lock(e *Sharded[K, V], h uint64, key K) *Locked[K, V] {
	l.cache, l.key = e, key
	l.shard, l.hash = e.locate(h)
	l.shard.mu.Lock()
	l.node, _, l.group = l.shard.cache.search(l.hash, key)
	return l
}

func (l *Locked[K, V]) lockFor(e *Sharded[K, V], h uint64, key K, t EntryMeta) *Locked[K, V] {
	l.cache, l.key, l.EntryMeta = e, key, t
	l.shard = e.lockFor(h, &l.target)
	return l
}

// InvalidateEach invalidates all calls and writes in progress, and calls change for each entry.
// change must not end the Locked.
func (e *Sharded[K, V]) InvalidateEach(change func(*Locked[K, V])) {
	var l Locked[K, V]
	e.invalidateAll(func(s *shard[K, V]) {
		c, now := s.cache, Time{e.clock.Now(), true}
		c.walk(false, func(i uint32) bool {
			l = Locked[K, V]{target[K]{key: c.nodes.At(i).key, now: now, hash: c.hashOf(i), node: i}, e, s}
			_, l.group, _ = c.table.of(l.hash, i)
			change(&l)
			return true
		})
	})
}

// InflightKeys returns the keys with a call or a write in progress.
func (e *Sharded[K, V]) InflightKeys() (keys []K) {
	for k := range e.shards {
		s := &e.shards[k]
		s.mu.Lock()
		keys = s.inflight.Keys(keys)
		s.mu.Unlock()
	}
	return keys
}

// Inflight returns the calls and writes in progress in the shard.
func (l *Locked[K, V]) Inflight() *inflight.Group[K, V] { return &l.shard.inflight }

// Peek returns the value unless it has expired.
func (l *Locked[K, V]) Peek() (value V, ok bool) {
	c := l.shard.cache
	if l.node == none {
		return value, false
	}
	if c.life.wheel != nil {
		l.now.read(&l.cache.clock)
		if c.dead(l.node, l.now.at) {
			return value, false
		}
	}
	return c.nodes.At(l.node).value, true
}

// Get is like Peek, but is an access for the policy and for a sliding lifetime.
func (l *Locked[K, V]) Get() (value V, ok bool) {
	if value, ok = l.Peek(); ok {
		c := l.shard.cache
		c.access(l.node, l.hash)
		if c.life.sliding && c.life.wheel != nil {
			c.life.restart(l.node, l.now.at)
		}
	}
	return value, ok
}

// Put sets the value, after LockFor. It does not invalidate calls in progress.
// Afterwards only Inflight and Commit may be called, as after Delete and Renew.
func (l *Locked[K, V]) Put(value *V) {
	l.shard.inflight.Changed(l.key)
	l.shard.cache.assign(&l.target, value)
}

// Delete removes the entry, if there is one.
func (l *Locked[K, V]) Delete() { l.shard.cache.takeOut(l.node) }

// Replace changes the value of the entry, which must exist. It is neither an access nor reported,
// and the weight stays.
func (l *Locked[K, V]) Replace(value V) {
	c := l.shard.cache
	change := c.table.change(l.group)
	c.storeValue(l.node, &value)
	change.done()
}

// Renew is like Replace, and also begins the lifetime of t.
func (l *Locked[K, V]) Renew(value V, t EntryMeta) {
	if t.Life != 0 {
		l.cache.expectExpiry()
		l.now.read(&l.cache.clock)
	}
	l.Replace(value)
	l.shard.cache.renewNode(l.node, l.now.at, t)
}

// Unlock unlocks the shard.
func (l *Locked[K, V]) Unlock() { l.shard.mu.Unlock() }

// Commit unlocks the shard after a change. The caller must report the result.
func (l *Locked[K, V]) Commit() Evictions[K, V] {
	return Evictions[K, V]{l.cache, l.shard, l.cache.release(l.shard)}
}
