package cache

import (
	"iter"
	"math"
	"time"

	"github.com/distkit/distkit/lru/internal/coder"
)

// record is an entry on its way into an image or another cache.
type record[K comparable, V any] struct {
	key   K
	value V
	recordMeta
}

type recordMeta struct {
	Lifetime
	life   time.Duration // that a hit restarts
	note   uint64        // of the policy, if noted
	hash   uint32        // only from a cache that keeps hashes
	weight uint32
	list   uint32 // the position of its list in iterations
	noted  bool
}

// Lifetime is that of a copied entry.
type Lifetime struct {
	Deadline int64
	Own      bool // see EntryMeta
}

// records yields the entries that have not expired at instant now, in the order of All. They share
// one record.
func (c *Cache[K, V]) records(now int64) iter.Seq[*record[K, V]] {
	return func(yield func(*record[K, V]) bool) {
		if p, ok := c.evictor.(*adaptive); ok {
			p.settle()
		}
		var r record[K, V]
		c.walk(false, func(i uint32) bool {
			if c.dead(i, now) {
				return true
			}
			n := c.nodes.At(i)
			r.key, r.value = n.key, n.value
			c.describe(i, &r.recordMeta)
			return yield(&r)
		})
	}
}

// describe fills in m for entry i, at which the innermost iteration is.
func (c *core) describe(i uint32, m *recordMeta) {
	m.Deadline, m.weight, m.list, m.note = Never, uint32(c.weightOf(i)), c.cursors.list, 0
	if c.keepsHashes {
		m.hash = *c.hashes.At(i)
	}
	m.noted = c.evictor != nil && m.weight > 0
	if m.noted {
		m.note = c.evictor.note(i)
	} else if m.weight == 0 { // these come last
		m.list = c.heads
	}
	if c.life.wheel != nil {
		m.Lifetime = (Lifetime{c.life.wheel.Deadline(i), c.life.isOwn(i)})
		if c.life.sliding {
			m.life = time.Duration(*c.life.restarts.At(i))
		}
	}
}

// addedAtOnce is the number of records in a batch. The processor reads the memory that they need at
// the same time, but cannot do that for many more.
const addedAtOnce = 32

// addAll adds each record to the cache that into returns for it, which also sets its hash. If these
// come from an image, it returns the first error. It evicts nothing.
func addAll[K comparable, V any](records iter.Seq[*record[K, V]], now int64, fromImage bool, into func(*record[K, V]) *Cache[K, V]) (err error) {
	batch, caches, added := make([]record[K, V], 0, addedAtOnce), [addedAtOnce]*Cache[K, V]{}, 0
	flush := func() bool {
		for k := range batch {
			caches[k] = into(&batch[k])
			caches[k].prefetch(batch[k].hash, batch[k].key)
		}
		for k := range batch {
			if fault := caches[k].add(&batch[k], now, added+k); fault != nil && fromImage {
				err = fault
				return false
			}
		}
		batch, added = batch[:0], added+len(batch)
		return true
	}
	for r := range records {
		if batch = append(batch, *r); len(batch) == addedAtOnce && !flush() {
			return err
		}
	}
	flush()
	return err
}

// prefetch reads the memory that an insertion of key reads. If this is done for several keys before they
// are inserted, the processor waits for all of them at once.
func (c *Cache[K, V]) prefetch(hash uint32, key K) {
	c.find(hash, key)
	if p, ok := c.evictor.(*adaptive); ok {
		p.sketch.Estimate(uint64(hash))
	}
}

// add inserts r, which is number at, as the newest entry of a cache that has no readers yet. It leaves
// out r if that has expired or is too heavy. It returns an error if no single cache can have had r
// after the records before it, but leaves c intact.
func (c *Cache[K, V]) add(r *record[K, V], now int64, at int) (err error) {
	if c.find(r.hash, r.key) != none {
		return coder.Corrupt("key of entry %d occurs twice", at)
	}
	if r.Deadline <= now || uint64(r.weight) > c.capacity || c.crowded() {
		return nil
	}
	i := c.reserve(r.weight)
	c.store(i, r.key, &r.value)
	c.addToIndex(i, r.hash)
	if !r.noted || r.weight == 0 {
		c.enter(i)
	} else if !c.evictor.restore(i, r.note) {
		err = coder.Corrupt("%v does not allow note %d in entry %d", c.policy, r.note, at)
	}
	if r.Deadline != Never && c.life.wheel == nil {
		c.startTiming(now)
	}
	if c.life.wheel != nil {
		c.life.schedule(i, r.Deadline, r.life, r.Own)
	}
	return err
}

// fill inserts n records of caches with the same hash and policy into c, which is empty and has no
// callback. It evicts those that do not fit.
func (c *Cache[K, V]) fill(records iter.Seq[*record[K, V]], n int, now int64) {
	capacity := uint64(c.Cap())
	c.capacity = math.MaxUint64 // an entry may have moved from shard to shard meanwhile
	c.expect(n)
	_ = addAll(records, now, false, func(r *record[K, V]) *Cache[K, V] {
		if !c.keepsHashes {
			r.hash = c.Place(r.key)
		}
		return c
	})
	c.resize(now, capacity)
}

// pointersTo yields the elements of all slices.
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
