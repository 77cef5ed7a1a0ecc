package cache

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
)

// quota is the capacity that the shards of a Concurrent share. Each shard has claimed as much
// of it as its entries weigh. The sum of the claims never exceeds the limit, and is never
// less than the weight of all entries.
type quota struct {
	limit, used atomic.Uint64

	// gathering is locked while a goroutine collects quota from several shards. Two
	// goroutines that do this at once could each wait for quota that the other one holds.
	gathering sync.Mutex
}

// claim takes up to n and returns the amount that it took.
func (q *quota) claim(n uint64) uint64 {
	for {
		used, limit := q.used.Load(), q.limit.Load()
		if used >= limit {
			return 0
		}
		n := min(n, limit-used)
		if q.used.CompareAndSwap(used, used+n) {
			return n
		}
	}
}

// spent lets a shard of a full cache skip claim, and with it a write to its own capacity.
func (q *quota) spent() bool { return q.used.Load() >= q.limit.Load() }

func (q *quota) give(n uint64) { q.used.Add(-n) }

// A shard that needs room lets another shard evict once in this many times. That costs
// hits, because then the policy does not compare the new entry with the evicted one.
const elsewhere = 64

const attempts = 8 // to choose that shard

// lockFor locks the shard of t, whose key has the hash h, prepares t, and gets the quota for its
// weight. If the quota of the shard is still too small afterwards, the shard must evict entries of
// its own.
func (e *Sharded[K, V]) lockFor(h uint64, t *target[K]) *shard[K, V] {
	h = e.hash.mixed(h)
	s := e.of(h)
	t.hash = uint32(h)
	if t.Life != 0 {
		e.expectExpiry()
		t.now.read(&e.clock)
	}
	s.mu.Lock()
	for tried := false; ; tried = true {
		c := s.cache // which ReadFrom may change when s is unlocked
		c.prepare(t)
		t.fits = uint64(t.Weight) <= e.quota.limit.Load() && (t.node != none || !c.crowded())
		if !t.fits {
			return s
		}
		others := c.weight
		if t.node != none {
			others -= c.weightOf(t.node)
		}
		needed := others + uint64(t.Weight)
		if needed > c.capacity && !e.quota.spent() {
			c.capacity += e.quota.claim(needed - c.capacity)
		}
		switch {
		case needed <= c.capacity:
			return s
		case others < needed-c.capacity:
			e.collectQuota(s, &t.now, needed-c.weight)
		case tried:
			return s
		case s.turns > 0:
			s.turns--
			return s
		case !e.rebalance(s, &t.now):
			return s
		}
	}
}

// rebalance adapts the policy of s to the size of s, and lets another shard evict an entry in
// favor of s. The probability of each shard is proportional to its weight, as if one of all entries
// were drawn. It reports whether it has unlocked s meanwhile.
func (e *Sharded[K, V]) rebalance(s *shard[K, V], m *Time) bool {
	c, mean := s.cache, e.quota.used.Load()>>(64-e.shift)
	s.turns = elsewhere - 1
	switch {
	case len(e.shards) == 1:
		return false
	case c.weight < mean/2: // its keys came late
		s.turns = 1
	case c.weight < mean-mean/8:
		s.turns = elsewhere/4 - 1
	}
	if c.weight > c.share+c.share/4+1 || c.weight < c.share-c.share/4 {
		c.fit(c.weight)
	}
	for range attempts {
		other := &e.shards[rand.Uint64()&uint64(len(e.shards)-1)]
		if rand.Uint64N(2*mean+2) >= other.weight.Load() {
			continue
		}
		if other == s {
			return false
		}
		left := e.unlockForRebalance(s)
		n, gone := e.evictFrom(other, m, 1)
		e.relockAfterRebalance(s, n, append(left, gone...))
		return true
	}
	return false
}

// unlockForRebalance unlocks s during a change, and returns the evictions that are not
// reported yet. It gives unused quota of s back, because others may need it.
func (e *Sharded[K, V]) unlockForRebalance(s *shard[K, V]) (left []eviction[K, V]) {
	e.releaseQuota(s)
	left, s.cache.left = s.cache.left, nil
	s.mu.Unlock()
	return left
}

// relockAfterRebalance locks s again, and adds n to its quota, and evictions to its report.
func (e *Sharded[K, V]) relockAfterRebalance(s *shard[K, V], n uint64, left []eviction[K, V]) {
	s.mu.Lock()
	s.cache.capacity += n
	if len(left) > 0 {
		s.cache.left = append(left, s.cache.left...)
	}
}

// evictFrom lets s evict until it has given up a weight of n, or all it has. It returns that
// weight, which the caller now owns, and the evictions to report.
func (e *Sharded[K, V]) evictFrom(s *shard[K, V], m *Time, n uint64) (taken uint64, left []eviction[K, V]) {
	s.mu.Lock()
	c := s.cache
	if c.life.wheel != nil {
		m.read(&e.clock)
	}
	if n = min(n, c.weight); n > 0 {
		c.makeRoom(m.at, n, none)
		taken, c.capacity = c.capacity-c.weight, c.weight
	}
	return taken, e.unlockForRebalance(s)
}

// collectQuota collects a quota of n for s: first free quota, and then from one shard after
// another, which evict entries for it. It may get less if the others have nothing left. Then
// s can evict the rest itself, or another goroutine is about to.
func (e *Sharded[K, V]) collectQuota(s *shard[K, V], m *Time, n uint64) {
	left := e.unlockForRebalance(s)
	e.quota.gathering.Lock()
	defer e.quota.gathering.Unlock()
	got := e.quota.claim(n)
	first := rand.Uint64()
	for k := range uint64(len(e.shards)) {
		other := &e.shards[(first+k)&uint64(len(e.shards)-1)]
		if got >= n {
			break
		}
		if other != s {
			more, gone := e.evictFrom(other, m, n-got)
			got += more
			left = append(left, gone...)
		}
	}
	e.relockAfterRebalance(s, got, left)
}

// Resize changes the capacity. Cap returns a smaller one only when no shard exceeds it any
// more.
func (e *Sharded[K, V]) Resize(capacity int) error {
	if err := CheckCapacity(capacity); err != nil {
		return err
	}
	e.quota.gathering.Lock()
	to := uint64(capacity)
	if to > e.capacity.Load() {
		e.capacity.Store(to)
	}
	to = e.usable(to)
	e.quota.limit.Store(to)
	for i := range e.shards {
		// Quota is claimed only with the shard locked. So after this loop, every claim has
		// seen the new limit.
		s := &e.shards[i]
		s.mu.Lock()
		s.cache.fit(e.share())
		s.mu.Unlock()
	}
	var left []eviction[K, V]
	var m Time
	for {
		used := e.quota.used.Load()
		if used <= to {
			break
		}
		for i := range e.shards {
			s := &e.shards[i]
			excess := e.quota.used.Load()
			if excess <= to {
				break
			}
			// Each gives up a part in proportion to its weight, so that none loses
			// all entries.
			excess -= to
			part := float64(excess) * float64(s.weight.Load()) / float64(used)
			n, gone := e.evictFrom(s, &m, min(excess, uint64(part)+1))
			e.quota.give(n)
			left = append(left, gone...)
		}
	}
	e.capacity.Store(uint64(capacity))
	e.quota.gathering.Unlock()
	e.report(left)
	return nil
}
