package cache

import (
	"time"

	"github.com/distkit/distkit/internal/invariants"
)

// Set has a fast path and a general path, which must behave identically.
// TestSetFastPathMatchesGeneralPath compares them.
func (sc *Sharded[K, V]) Set(now Time, h uint64, key K, value V, ttl time.Duration) bool {
	t := writeOp[K]{key: key, now: now}
	if sc.simple {
		t.EntryMeta = EntryMeta{TTL: ttl, Weight: 1, ExplicitTTL: ttl != 0}
		if ttl == 0 {
			t.TTL = sc.template.ttls.defaultTTL
		}
	} else {
		sc.template.fillMeta(&t.EntryMeta, key, &value, ttl, sc.capacity.Load())
	}

	s, hash := sc.locate(h)
	t.hash = hash
	if t.TTL != 0 {
		sc.enableExpiry()
		t.now.read(&sc.clock)
	}

	s.mu.Lock()
	if sc.simple && sc.setWithinShard(s, &t, &value) {
		s.mu.Unlock()
		return true
	}
	sc.claimFor(s, &t)
	if !s.inflight.Idle() {
		s.inflight.Invalidate(key)
	}
	s.cache.assign(&t, &value)
	sc.unlockAndReport(s)
	return t.fits
}

// setWithinShard is the fast path of Set, which uses 33% fewer instructions. It handles writes that
// involve no expirations or other shards: those that replace a value, claim free quota or evict
// from the same shard. For any other write, it returns false without modifying the cache. The
// caller must hold s.mu.
func (sc *Sharded[K, V]) setWithinShard(s *shard[K, V], t *writeOp[K], value *V) bool {
	c := s.cache
	wheel := c.ttls.wheel
	if wheel == nil && t.TTL != 0 { // the shard's first TTL needs a timer wheel
		return false
	}
	if wheel != nil && (t.TTL < 0 || t.now.read(&sc.clock) >= wheel.NextDeadline.Load()) {
		return false
	}

	switch i, n, g := c.search(t.hash, t.key); {
	case i != none:
		change := c.table.beginChange(g)
		if wheel != nil {
			c.ttls.start(i, t.now.at, t.EntryMeta)
		}
		c.storeValueIn(n, value)
		change.done()
		if c.evictor != nil {
			c.evictor.set(i, t.hash)
		} else {
			c.queueHit(i)
		}
	case c.outOfNodes():
		return false
	case sc.quota.claim(1) > 0:
		c.capacity++
		c.insert(t, value)
		s.weight.Store(c.weight)
	case c.weight > 0 && s.untilRebalance > 0: // the cache is full and no rebalance is due
		s.untilRebalance--
		c.insert(t, value)
	default:
		return false
	}

	if !s.inflight.Idle() {
		s.inflight.Invalidate(t.key)
	}
	s.changes++
	if invariants.Enabled {
		checkChange(sc, s)
	}
	return true
}
