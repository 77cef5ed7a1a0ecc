package cache

import (
	"math/bits"
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/distkit/distkit/internal/invariants"
	"github.com/distkit/distkit/lru/internal/clock"
	"github.com/distkit/distkit/lru/internal/inflight"
)

// Sharded is a cache for any number of goroutines. It must not be copied after Init.
type Sharded[K comparable, V any] struct {
	shards        []shard[K, V]
	shift         uint // from 64 bits of hash to the number of a shard
	template      *Cache[K, V]
	hash          hasher[K]
	clock         clock.Clock
	onEvict       func(K, V, Reason)
	runCallbacks  func(report func(at *atomic.Pointer[K])) // see Config
	lockFreeReads bool                                     // look-ups need no lock
	sweepAt       atomic.Int64                             // when a Get must look for expired entries
	expires       atomic.Bool                              // entries may have lifetimes
	swept         atomic.Uint32

	_        [64]byte      // every Get reads the fields above, and changes write those below
	capacity atomic.Uint64 // the result of Cap
	entries  atomic.Int64  // number of entries; only with a weigher, else quota.used is that number
	quota    quota
	batches  sync.Pool // of *evictionBatch[K, V]
}

// shard has a part of the keys, in a cache of its own. The capacity of that cache is the
// quota that its entries use. One more entry needs more quota, or an eviction.
type shard[K comparable, V any] struct {
	view         atomic.Pointer[view[K, V]] // of cache, for readers without the lock
	_            [120]byte
	hits, misses atomic.Uint64 // of reads without the lock
	_            [112]byte

	mu       sync.Mutex
	cache    *Cache[K, V]
	inflight inflight.Group[K, V]
	changes  uint64        // counts the changes of cache
	counted  int           // entries of cache that Sharded.entries counts
	turns    uint8         // evictions before the next rebalance
	weight   atomic.Uint64 // of cache, for readers without the lock
	_        [64]byte      // no two shards in one pair of cache lines
}

const (
	MaxShards     = 1 << 16 // for WithShards
	mostByDefault = 1 << 10
	fewest        = 64 // entries per shard, unless WithShards gives the number of shards
	// Shards of this size cost no hits, so there are up to four times as many, for fewer waits for a lock.
	ample = 2048
	// A shard is locked while its memory doubles. With more entries than this, that would take
	// longer than a few milliseconds.
	mostPerShard = 1 << 16
	mostForSize  = 1 << 12
	// Programs pass such a large capacity if they want no limit. They have far fewer entries, and need
	// no additional shards.
	unlimited = 1 << 32
)

// Init makes e an empty cache.
func (e *Sharded[K, V]) Init(config Config[K, V]) {
	capacity, shards := uint64(config.Capacity), config.Shards
	if shards == 0 {
		shards = defaultShards(capacity, config.Weigher != nil)
	}
	t := new(Cache[K, V])
	t.configure(config)
	t.layout, e.lockFreeReads = layoutOf[K, V]()
	e.lockFreeReads = e.lockFreeReads && t.policy.mostMarks() > 0 && !config.Sliding
	e.shards, e.shift = make([]shard[K, V], shards), uint(64-bits.Len(uint(shards-1)))
	e.template, e.hash, e.clock, e.onEvict, e.runCallbacks = t, t.hash, t.life.clock, t.onEvict, config.RunCallbacks
	e.batches.New = func() any { return new(evictionBatch[K, V]) }
	e.capacity.Store(capacity)
	e.quota.limit.Store(e.usable(capacity))
	e.expires.Store(t.life.timed())
	votes := newVotes(shards)
	for i := range e.shards {
		e.shards[i].attach(e.part(seat{votes, uint64(i)}))
	}
}

// Clock, Counting and HasCallback tell package loading how e is configured.
func (e *Sharded[K, V]) Clock() Clock      { return e.clock }
func (e *Sharded[K, V]) Counting() bool    { return e.template.counting }
func (e *Sharded[K, V]) HasCallback() bool { return e.onEvict != nil }

// defaultShards returns a power of two. weighted means that the capacity is not a number of
// entries.
func defaultShards(capacity uint64, weighted bool) int {
	n := min(4*runtime.GOMAXPROCS(0), mostByDefault)
	shards := uint64(1) << bits.Len(uint(n-1))
	for shards > 1 && capacity/shards < fewest {
		shards /= 2
	}
	for most := min(4*shards, mostByDefault); !weighted && shards < most && capacity/shards >= 2*ample; {
		shards *= 2
	}
	for !weighted && capacity < unlimited && shards < mostForSize && capacity/shards > mostPerShard {
		shards *= 2
	}
	return int(shards)
}

// share returns the part of the capacity that each shard has if all are equal.
func (e *Sharded[K, V]) share() uint64 {
	return max(1, e.quota.limit.Load()/uint64(len(e.shards)))
}

// part returns an empty cache for a shard that has no quota yet. All caches that are in use at the
// same time share the votes of their seats.
func (e *Sharded[K, V]) part(at seat) *Cache[K, V] {
	p, share := *e.template, e.share()
	if e.lockFreeReads {
		p.hitMarks = newHitMarks(p.policy)
	}
	p.capacity, p.seat = share, at
	p.begin()
	p.capacity, p.share, p.inShard = 0, share, true
	return &p
}

// fit adapts the policy of a shard to the size that the shard is likely to have.
func (c *core) fit(share uint64) {
	c.share = share
	if c.evictor != nil {
		c.evictor.resize(share)
	}
}

// of returns the shard of a mixed hash.
func (e *Sharded[K, V]) of(mixed uint64) *shard[K, V] {
	return &e.shards[mixed>>(e.shift&63)&uint64(len(e.shards)-1)]
}

// locate returns the shard of a key, and the hash by which its table finds the key.
func (e *Sharded[K, V]) locate(h uint64) (s *shard[K, V], hash uint32) {
	x := e.hash.mixed(h)
	return e.of(x), uint32(x)
}

// evictionBatch holds evictions while they are reported.
type evictionBatch[K comparable, V any] struct{ left []eviction[K, V] }

// Evictions holds the entries that a change has removed, until they are reported.
type Evictions[K comparable, V any] struct {
	cache *Sharded[K, V]
	from  *shard[K, V]
	batch *evictionBatch[K, V]
}

// Empty reports whether there is nothing to report.
func (v Evictions[K, V]) Empty() bool { return v.batch == nil || len(v.batch.left) == 0 }

// Report calls the function of WithOnEvict for each entry. No lock may be held.
func (v Evictions[K, V]) Report() {
	switch e := v.cache; {
	case v.Empty():
	case e.runCallbacks == nil:
		e.reportEach(v.from, v.batch, nil)
	default:
		e.runCallbacks(func(at *atomic.Pointer[K]) { e.reportEach(v.from, v.batch, at) })
	}
}

// report reports the entries that a change of several shards has removed.
func (e *Sharded[K, V]) report(left []eviction[K, V]) {
	Evictions[K, V]{e, &e.shards[0], &evictionBatch[K, V]{left}}.Report()
}

// unlock ends a change of s, and reports the removed entries.
func (e *Sharded[K, V]) unlock(s *shard[K, V]) {
	if left := e.release(s); left != nil {
		Evictions[K, V]{e, s, left}.Report()
	}
}

// release is unlock without the report.
func (e *Sharded[K, V]) release(s *shard[K, V]) *evictionBatch[K, V] {
	e.releaseQuota(s)
	c := s.cache
	if len(c.left) == 0 {
		s.mu.Unlock()
		return nil
	}
	b := e.batches.Get().(*evictionBatch[K, V])
	b.left, c.left = c.left, b.left
	s.mu.Unlock()
	return b
}

// releaseQuota gives back the quota that s does not need after a change, and updates its
// counts.
func (e *Sharded[K, V]) releaseQuota(s *shard[K, V]) {
	c := s.cache
	s.changes++
	if c.capacity > c.weight {
		e.quota.give(c.capacity - c.weight)
		c.capacity = c.weight
	}
	if s.weight.Load() != c.weight {
		s.weight.Store(c.weight)
	}
	if c.weigher != nil && s.counted != c.Len() {
		e.entries.Add(int64(c.Len() - s.counted))
		s.counted = c.Len()
	}
	if invariants.Enabled {
		e.checkChange(s)
	}
}

// reportEach calls the function, and stores the key before each call in at if that is not
// nil. If the function panics, the next change of s reports the rest.
func (e *Sharded[K, V]) reportEach(s *shard[K, V], b *evictionBatch[K, V], at *atomic.Pointer[K]) {
	done := 0
	defer func() {
		if done < len(b.left) {
			s.mu.Lock()
			s.cache.left = append(b.left[done:len(b.left):len(b.left)], s.cache.left...)
			s.mu.Unlock()
		} else if cap(b.left) <= keptEvictions {
			clear(b.left)
			b.left = b.left[:0]
			e.batches.Put(b)
		}
	}()
	for done < len(b.left) {
		d := b.left[done]
		done++
		if at != nil {
			key := d.key // so that d stays on the stack if at is nil
			at.Store(&key)
		}
		e.onEvict(d.key, d.value, d.why)
	}
}

func (e *Sharded[K, V]) Cap() int       { return int(e.capacity.Load()) }
func (e *Sharded[K, V]) Weight() uint64 { return e.quota.used.Load() }

func (e *Sharded[K, V]) Len() int {
	if e.template.weigher != nil {
		return int(e.entries.Load())
	}
	return int(e.quota.used.Load())
}

// Stats adds up the counts of all shards.
func (e *Sharded[K, V]) Stats() (sum Stats) {
	for i := range e.shards {
		s := &e.shards[i]
		s.mu.Lock()
		if p, ok := s.cache.evictor.(*adaptive); ok {
			p.drainReadBuffer()
		}
		sum.add(s.cache.stats)
		s.mu.Unlock()
		sum.Hits += s.hits.Load()
		sum.Misses += s.misses.Load()
	}
	return sum
}

// usable returns the part of a capacity that entries can take.
func (e *Sharded[K, V]) usable(capacity uint64) uint64 {
	if e.template.weigher != nil {
		return capacity
	}
	return min(capacity, uint64(len(e.shards))*e.template.maxEntries())
}
