package cache

import (
	"iter"
	"time"
)

func (e *Sharded[K, V]) Set(m Time, h uint64, key K, value V, ttl time.Duration) bool {
	t := target[K]{key: key, now: m}
	e.template.meta(&t.EntryMeta, key, &value, ttl)
	s := e.lockFor(h, &t)
	s.inflight.Invalidate(key)
	s.cache.assign(&t, &value)
	e.unlock(s)
	return t.fits
}

func (e *Sharded[K, V]) GetOrSet(key K, value V) (actual V, loaded bool) {
	h := e.hash.sum(key)
	if actual, loaded = e.GetHashed(h, key); loaded {
		return actual, true
	}
	l := e.LockFor(h, key, e.Meta(key, &value, 0))
	if actual, loaded = l.Get(); !loaded { // else another goroutine was faster
		l.Inflight().Invalidate(key)
		l.Put(&value)
		actual = value
	}
	l.Commit().Report()
	return actual, loaded
}

// computeOp is the change that compute makes to an entry.
type computeOp uint8

const (
	keepEntry computeOp = iota
	setEntry
	renewEntry
	deleteEntry
)

// computeFunc decides about the entry of a key. It runs without the lock.
type computeFunc[V any] func(old V, ok bool) (V, EntryMeta, computeOp)

// compute changes the entry of key as f decides, atomically: if the entry has changed while f ran,
// f is called again. It returns what it has done, and the value if it has set one.
func (e *Sharded[K, V]) compute(m Time, key K, f computeFunc[V]) (V, computeOp) {
	h := e.hash.sum(key)
	for {
		if value, op, done := e.tryCompute(m, h, key, f); done {
			return value, op
		}
	}
}

func (e *Sharded[K, V]) tryCompute(m Time, h uint64, key K, f computeFunc[V]) (value V, op computeOp, done bool) {
	l := e.Lock(h, key)
	l.now = m
	old, had := l.Peek()
	state := l.Inflight().Hold(key)
	before, locked := state.Changes, false
	l.Unlock()
	defer func() {
		if !locked { // f has panicked, or there is nothing to do
			l.lock(e, h, key)
		}
		state.Release()
		l.Commit().Report()
	}()

	fresh, t, op := f(old, had)
	if op == keepEntry {
		return value, op, true
	}
	l.now = m // Peek may have read the clock, but f has taken time
	l.lockFor(e, h, key, t)
	locked = true
	switch {
	case state.Changes != before || had != (l.node != none):
		return value, keepEntry, false
	case op == renewEntry:
		l.Renew(fresh, t)
	case op == setEntry:
		l.Inflight().Invalidate(key)
		l.Put(&fresh)
		if !l.fits {
			return value, keepEntry, true
		}
		value = fresh
	case had:
		l.Inflight().Invalidate(key)
		l.Delete()
	}
	return value, op, true
}

func (e *Sharded[K, V]) Update(key K, f func(old V, ok bool) (V, bool)) (V, bool) {
	value, op := e.compute(Time{}, key, func(old V, ok bool) (V, EntryMeta, computeOp) {
		fresh, keep := f(old, ok)
		if !keep {
			return old, EntryMeta{}, deleteEntry
		}
		t := e.Meta(key, &fresh, 0)
		t.Updates = true
		return fresh, t, setEntry
	})
	return value, op == setEntry
}

func (e *Sharded[K, V]) Renew(m Time, key K, ttl time.Duration) bool {
	return e.RenewFunc(m, key, func(old V) (V, EntryMeta, bool) {
		return old, EntryMeta{Life: e.template.lifetimeOf(key, old, ttl), Own: ttl != 0}, true
	})
}

// RenewFunc calls Locked.Renew with the results of f for the value of key, unless there is none or f
// returns false. If the value changes while f runs, f is called again.
func (e *Sharded[K, V]) RenewFunc(m Time, key K, f func(old V) (V, EntryMeta, bool)) bool {
	_, op := e.compute(m, key, func(old V, ok bool) (V, EntryMeta, computeOp) {
		if ok {
			if fresh, t, ok := f(old); ok {
				return fresh, t, renewEntry
			}
		}
		return old, EntryMeta{}, keepEntry
	})
	return op == renewEntry
}

func (e *Sharded[K, V]) Delete(key K) (value V, ok bool) {
	s, hash := e.locate(e.hash.sum(key))
	s.mu.Lock()
	s.inflight.Invalidate(key)
	value, ok = s.cache.takeOut(s.cache.find(hash, key))
	e.unlock(s)
	return value, ok
}

func (e *Sharded[K, V]) DeleteExpired(now Time) (deleted int) {
	for k := range e.shards {
		s := &e.shards[k]
		s.mu.Lock()
		if s.cache.life.wheel != nil {
			deleted += s.cache.advance(now.read(&e.clock), all)
		}
		e.unlock(s)
	}
	return deleted
}

// Evict evicts an entry of the heaviest shard.
func (e *Sharded[K, V]) Evict() (key K, value V, ok bool) {
	e.DeleteExpired(Time{})
	for {
		s := &e.shards[0]
		for k := range e.shards {
			if e.shards[k].weight.Load() > s.weight.Load() {
				s = &e.shards[k]
			}
		}
		if s.weight.Load() == 0 {
			return key, value, false
		}
		s.mu.Lock()
		if c := s.cache; c.weight > 0 {
			i := c.evict(none)
			key, value, ok = c.nodes.At(i).key, c.nodes.At(i).value, true
			c.drop(i, Capacity)
		}
		e.unlock(s)
		if ok {
			return key, value, true
		}
	}
}

func (e *Sharded[K, V]) Clear() { e.invalidateAll(func(s *shard[K, V]) { s.cache.empty() }) }

// invalidateAll invalidates all calls and writes in progress, and changes each shard at the same
// moment. It reports evictions only when all are changed, because a callback may hang or panic.
func (e *Sharded[K, V]) invalidateAll(change func(*shard[K, V])) {
	var left []eviction[K, V]
	for k := range e.shards {
		s := &e.shards[k]
		s.mu.Lock()
		s.inflight.InvalidateAll()
		change(s)
		left = append(left, e.unlockForRebalance(s)...)
	}
	e.report(left)
}

// held is an entry that list found.
type held[K comparable, V any] struct {
	key   K
	value V
	node  uint32
}

// list returns the entries of s that have not expired, in the order of the policy, and the
// value of changes at that moment.
func (e *Sharded[K, V]) list(s *shard[K, V], backward bool) (entries []held[K, V], state uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.cache
	entries = make([]held[K, V], 0, c.Len())
	c.walk(backward, c.living(func(i uint32) bool {
		entries = append(entries, held[K, V]{c.nodes.At(i).key, c.nodes.At(i).value, i})
		return true
	}))
	return entries, s.changes
}

func (e *Sharded[K, V]) All(backward bool) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) { e.each(backward, yield) }
}

// each yields the entries of one shard after another.
func (e *Sharded[K, V]) each(backward bool, yield func(K, V) bool) {
	for k := range e.shards {
		s := &e.shards[k]
		if backward {
			s = &e.shards[len(e.shards)-1-k]
		}
		entries, _ := e.list(s, backward)
		for _, h := range entries {
			value, ok := e.Peek(h.key)
			if h.key != h.key { // a NaN, which no look-up finds
				value, ok = h.value, true
			}
			if ok && !yield(h.key, value) {
				return
			}
		}
	}
}

func (e *Sharded[K, V]) DeleteFunc(del func(key K, value V) bool) (deleted int) {
	for k := range e.shards {
		s := &e.shards[k]
		entries, state := e.list(s, false)
		for _, h := range entries {
			if !del(h.key, h.value) {
				continue
			}
			s.mu.Lock()
			if s.changes != state { // this entry may have changed
				s.mu.Unlock()
				if e.deleteIf(h.key, del) {
					deleted++
				}
				continue
			}
			s.inflight.Invalidate(h.key)
			s.cache.remove(h.node, Deleted)
			e.unlock(s)
			state++
			deleted++
		}
	}
	return deleted
}

// deleteIf removes key if del returns true for its current value.
func (e *Sharded[K, V]) deleteIf(key K, del func(key K, value V) bool) bool {
	_, op := e.compute(Time{}, key, func(old V, ok bool) (V, EntryMeta, computeOp) {
		if ok && del(key, old) {
			return old, EntryMeta{}, deleteEntry
		}
		return old, EntryMeta{}, keepEntry
	})
	return op == deleteEntry
}
