package cache

import (
	"iter"
	"math"
	"time"

	"github.com/distkit/distkit/lru/internal/coder"
)

// record is a copy of an entry that is being transferred to or from a snapshot, or between caches.
type record[K comparable, V any] struct {
	key   K
	value V
	recordMeta
}

// recordMeta is the non-generic part of a record.
type recordMeta struct {
	Expiration
	slidingTTL  time.Duration // the TTL to restart on a hit
	policyState uint64        // result of encodeState; valid if hasState
	hash        uint32        // index hash; copied from the source cache only if it keeps hashes
	weight      uint32
	list        uint32 // sort key that puts the entry's list in iteration order
	hasState    bool
}

// Expiration describes when a copied entry expires.
type Expiration struct {
	Deadline    int64
	ExplicitTTL bool // see EntryMeta.ExplicitTTL
}

// records yields the entries that are unexpired at now, in the same order as All. The yielded
// record is reused between iterations.
func (c *Cache[K, V]) records(now int64) iter.Seq[*record[K, V]] {
	return func(yield func(*record[K, V]) bool) {
		c.flushHits()
		var r record[K, V]
		c.walk(Forward, func(i uint32) bool {
			if c.isExpired(i, now) {
				return true
			}
			n := c.nodes.At(i)
			r.key = n.key
			r.value = n.value
			c.fillRecordMeta(i, &r.recordMeta)
			return yield(&r)
		})
	}
}

// fillRecordMeta fills in m for entry i. It must be called from within walk, whose cursor
// identifies the entry's list.
func (c *core) fillRecordMeta(i uint32, m *recordMeta) {
	m.Deadline = Never
	m.weight = uint32(c.weightOf(i))
	m.list = c.cursors.list
	m.policyState = 0
	if c.keepsHashes {
		m.hash = *c.hashes.At(i)
	}
	m.hasState = c.evictor != nil && m.weight > 0
	if m.hasState {
		m.policyState = c.evictor.encodeState(i)
	} else if m.weight == 0 { // pinned entries come last
		m.list = c.heads
	}
	if c.ttls.wheel != nil {
		m.Expiration = Expiration{Deadline: c.ttls.wheel.Deadline(i), ExplicitTTL: c.ttls.hasExplicitTTL(i)}
		if c.ttls.sliding {
			m.slidingTTL = time.Duration(*c.ttls.slidingTTLs.At(i))
		}
	}
}

// addBatchSize is the number of records that addAll prefetches together. The CPU cannot overlap
// many more memory loads than this.
const addBatchSize = 32

// Values for the strict parameter of addAll.
const (
	fromEncoding = true  // the records may be corrupt
	fromCache    = false // duplicates are possible if a key moved while the shards were being copied
)

// addAll adds each record to the cache returned by the into function, which must also set the
// record's hash. Nothing is evicted. If strict is true, addAll stops at the first error from add
// and returns it; otherwise it ignores errors.
func addAll[K comparable, V any](records iter.Seq[*record[K, V]], now int64, strict bool, into func(*record[K, V]) *Cache[K, V]) (err error) {
	batch := make([]record[K, V], 0, addBatchSize)
	var caches [addBatchSize]*Cache[K, V]
	added := 0
	flush := func() bool {
		for k := range batch {
			caches[k] = into(&batch[k])
			caches[k].prefetch(batch[k].hash, batch[k].key)
		}
		for k := range batch {
			if addErr := caches[k].add(&batch[k], now, added+k); addErr != nil && strict {
				err = addErr
				return false
			}
		}
		added += len(batch)
		batch = batch[:0]
		return true
	}

	for r := range records {
		batch = append(batch, *r)
		if len(batch) == addBatchSize && !flush() {
			return err
		}
	}
	flush()
	return err
}

// prefetch loads the memory that inserting key will read. Calling it for several keys before
// inserting them lets the CPU overlap the cache misses.
func (c *Cache[K, V]) prefetch(hash uint32, key K) {
	c.find(hash, key)
	c.prefetchSketch(hash)
}

// add inserts a record as the newest entry, skipping it if it has expired or cannot fit. The cache
// must not have readers yet. If the key is a duplicate or the policy state is invalid, add returns
// an error but leaves the cache consistent. at is the record's position, for error messages.
func (c *Cache[K, V]) add(r *record[K, V], now int64, at int) (err error) {
	if c.find(r.hash, r.key) != none {
		return coder.Corrupt("entry %d has a duplicate key", at)
	}
	if r.Deadline <= now || uint64(r.weight) > c.capacity || c.outOfNodes() {
		return nil
	}

	i := c.allocNode(r.weight)
	c.store(i, r.key, &r.value)
	c.addToIndex(i, r.hash)
	if !r.hasState || r.weight == 0 {
		c.addToList(i)
	} else if !c.evictor.restore(i, r.policyState) {
		err = coder.Corrupt("%v does not allow policy state %d in entry %d", c.policy, r.policyState, at)
	}

	if (r.Deadline != Never || r.ExplicitTTL) && c.ttls.wheel == nil {
		c.initWheel(now)
	}
	if c.ttls.wheel != nil {
		c.ttls.schedule(i, r.Deadline, r.slidingTTL, r.ExplicitTTL)
	}
	return err
}

// fill inserts n records into an empty cache that has no callback, then evicts any excess. The
// records must come from caches with the same hasher and policy.
func (c *Cache[K, V]) fill(records iter.Seq[*record[K, V]], n int, now int64) {
	capacity := uint64(c.Cap())
	c.capacity = math.MaxUint64 // shards are copied at different times, so the total may exceed the capacity
	c.preallocate(n)
	_ = addAll(records, now, fromCache, func(r *record[K, V]) *Cache[K, V] {
		if !c.keepsHashes {
			r.hash = c.IndexHash(r.key)
		}
		return c
	})
	c.resize(now, capacity)
}

// pointersTo yields a pointer to each element of each slice.
func pointersTo[E any](slices ...[]E) iter.Seq[*E] {
	return func(yield func(*E) bool) {
		for _, s := range slices {
			for k := range s {
				if !yield(&s[k]) {
					return
				}
			}
		}
	}
}
