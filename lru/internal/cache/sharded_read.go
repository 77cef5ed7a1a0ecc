package cache

import "time"

func (e *Sharded[K, V]) Hash(key K) uint64                   { return e.hash.sum(key) }
func (e *Sharded[K, V]) Get(key K) (V, bool)                 { return e.get(0, false, key, true) }
func (e *Sharded[K, V]) GetHashed(h uint64, key K) (V, bool) { return e.get(h, true, key, true) }
func (e *Sharded[K, V]) Peek(key K) (V, bool)                { return e.get(0, false, key, false) }

// getLocked is get with the lock.
func (e *Sharded[K, V]) getLocked(h uint64, key K, access bool) (value V, ok bool) {
	s := e.of(e.hash.mixed(h))
	s.mu.Lock()
	c := s.cache
	if c.table.old != nil { // misses need the lock until the move is complete
		c.move(movesPerInsert)
	}
	if !access {
		value, ok = c.Peek(h, key)
		s.mu.Unlock()
		return value, ok
	}
	if e.lockFreeReads { // other Gets did not remove expired entries
		c.life.reads |= readsPerLook - 1
	}
	held := c.Len()
	value, ok = c.GetHashed(h, key)
	if c.Len() == held { // nothing has expired
		s.mu.Unlock()
	} else {
		e.unlock(s)
	}
	if e.expires.Load() {
		e.sweep()
	}
	return value, ok
}

func (e *Sharded[K, V]) GetAt(now Time, key K) (V, bool) {
	h := e.hash.sum(key)
	s, _ := e.locate(h)
	s.mu.Lock()
	defer e.unlock(s)
	return s.cache.GetAt(now, h, key)
}

func (e *Sharded[K, V]) TTL(now Time, key K) (time.Duration, bool) {
	h := e.hash.sum(key)
	s, _ := e.locate(h)
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cache.TTL(now, h, key)
}

// Gets remove expired entries from the shards that they lock, but most Gets lock none, and
// some shards may not be read at all. So one Get sweeps all shards every sweepInterval.

const (
	sweepInterval = 100 * time.Millisecond
	maxSwept      = 1024 // shards, each time
)

// expectExpiry is called before an entry gets a lifetime. After the first call, Gets read
// the clock.
func (e *Sharded[K, V]) expectExpiry() {
	if !e.expires.Load() {
		e.expires.Store(true)
	}
}

// sweep removes expired entries from all shards if it is time for that, up to
// maxExpirePerOp altogether.
func (e *Sharded[K, V]) sweep() {
	at := e.sweepAt.Load()
	if e.clock.Latest() < at {
		return
	}
	now, budget := e.clock.Now(), maxExpirePerOp
	if !e.sweepAt.CompareAndSwap(at, Later(now, sweepInterval)) {
		return
	}
	for range min(len(e.shards), maxSwept) {
		s := &e.shards[e.swept.Add(1)%uint32(len(e.shards))]
		s.mu.Lock()
		if w := s.cache.life.wheel; w != nil && w.NextDeadline.Load() <= now {
			budget -= s.cache.advance(now, budget)
		}
		e.unlock(s)
		if budget <= 0 {
			e.sweepAt.Store(now) // the next Get continues
			return
		}
	}
}
