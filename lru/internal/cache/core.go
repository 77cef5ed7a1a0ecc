package cache

import (
	"math"

	"github.com/distkit/distkit/internal/cpu"
	"github.com/distkit/distkit/lru/internal/timerwheel"
)

// core is a Cache without keys and values. It refers to entries by the numbers of their
// nodes, makes room for them, and lets the policy choose which one to evict. It has no type
// parameters, so a program contains it once, however many types of caches it has.
type core struct {
	slab

	// The fields that each insertion writes are adjacent, so that few cache lines move between processors.
	table  table
	weight uint64 // total weight of the entries
	stats  Stats

	ttls    ttlState
	evictor evictionPolicy // nil under LRU, MRU, FIFO and LIFO, for which queue is enough

	Choice
	queue     queue
	counting  bool // set by WithStats: hits and misses are counted
	inShard   bool // set by Sharded, which reports evictions and checks invariants when it unlocks
	fixedHash bool // set by WithHasher: the user's function hashes the keys
	renews    bool // set by begin: a hit only makes its entry the newest of list recent
	watched   bool // set with counting or by the first TTL: a Get has more to do than the hit

	capacity uint64 // 0 in a zero Cache
	asked    uint64 // the user's capacity if that exceeds maxEntries, and otherwise 0
	share    uint64 // in a shard, its expected part of the whole capacity
}

// begin makes c empty. It allocates new slices, so a copy of c stays as it is.
func (c *core) begin(h holder) {
	c.holder = h
	c.slab.reset()

	var stats *Stats
	if c.counting {
		stats = &c.stats
	}
	c.evictor = nil
	if c.newPolicy != nil {
		c.evictor = c.newPolicy(c.policy, &c.slab, stats)
	}
	if c.evictor != nil {
		c.evictor.resize(c.capacity)
	}

	c.renews = c.queue.moves && !c.weighted
	c.cursors = nil
	c.clear()
}

// clear drops the table, the deadlines and the weight.
func (c *core) clear() {
	c.table = table{shared: c.hitMarks != nil}
	c.ttls.wheel = nil
	c.ttls.timedNodes = nil
	c.watched = c.counting
	c.weight = 0
}

// empty removes all entries.
func (c *core) empty() {
	for cur := c.cursors; cur != nil; cur = cur.outer {
		cur.at = cur.list
	}
	c.slab.reset()
	if c.evictor != nil {
		c.evictor.reset()
	}
	c.clear()
}

// limit returns the largest number of entries to allocate nodes for. A shard may get any part
// of the whole capacity, so its limit is a little more than the entries that it holds or expects.
func (c *core) limit() uint64 {
	switch {
	case c.weighted:
		return c.maxEntries()
	case c.share > 0:
		n := max(c.share, uint64(c.table.live))
		return min(n+n/32+1, c.maxEntries())
	}
	return min(c.capacity, c.maxEntries())
}

// maxEntries returns the number of entries that the 32-bit numbers of nodes and
// timers allow.
func (c *core) maxEntries() uint64 {
	return math.MaxUint32 + 1 - uint64(c.heads) - timerwheel.Heads
}

func (c *core) setCapacity(capacity uint64) {
	c.capacity = capacity
	c.asked = 0
	if limit := c.maxEntries(); !c.weighted && capacity > limit {
		c.capacity = limit
		c.asked = capacity
	}
}

// resize changes the capacity, and evicts the entries that do not fit.
func (c *core) resize(now int64, capacity uint64) {
	c.setCapacity(capacity)
	if c.evictor != nil {
		c.evictor.resize(c.capacity)
	}
	c.makeRoom(now, 0, none)
}

// crowded reports whether all numbers of nodes are in use although the capacity is
// not reached.
func (c *core) crowded() bool {
	return uint64(c.table.live) == c.maxEntries() && uint64(c.table.live) != c.capacity
}

// access informs the policy that a Get has found entry i, whose key has the given hash.
func (c *core) access(i, hash uint32) {
	switch {
	case c.evictor == nil:
		c.renew(i)
	case !c.isPinned(i):
		c.evictor.hit(i, hash)
	}
}

// renew makes i the newest of its list if the queue is in the order of accesses.
func (c *core) renew(i uint32) {
	switch {
	case !c.queue.moves:
	case c.isPinned(i):
		c.touch(pinned, i)
	default:
		c.touch(recent, i)
	}
}

// reconsider sets the weight of entry i, which has a new value, to w, and informs the policy.
func (c *core) reconsider(now int64, i, hash, w uint32) {
	if c.weighted && *c.weights.At(i) != w {
		c.reweigh(now, i, hash, w)
	} else if c.evictor == nil {
		c.renew(i)
	} else if !c.isPinned(i) {
		c.evictor.set(i, hash)
	}
}

// reweigh changes the weight of entry i, which has a new value, and evicts other entries if c has
// become too heavy. An entry that is no longer pinned enters as the newest.
func (c *core) reweigh(now int64, i, hash, w uint32) {
	by := uint64(w) - c.weightOf(i) // modulo 2^64
	c.weight += by
	switch {
	case c.isPinned(i), w == 0:
		c.leave(i)
		*c.weights.At(i) = w
		c.enter(i)
	case c.evictor == nil:
		*c.weights.At(i) = w
		c.renew(i)
	default:
		*c.weights.At(i) = w
		c.evictor.reweigh(i, by)
		c.evictor.set(i, hash)
	}
	c.makeRoom(now, 0, i)
}

// makeRoom removes expired entries, and then evicts entries other than keep, until an
// additional weight of w fits. Pinned entries weigh nothing, so as long as c is too heavy
// there is an entry to evict.
func (c *core) makeRoom(now int64, w uint64, keep uint32) {
	if c.weight+w > c.capacity && c.ttls.wheel != nil {
		c.ttls.wheel.Move(now)
		for budget := noLimit; c.weight+w > c.capacity; {
			i, ok := c.ttls.wheel.Take(&budget)
			if !ok {
				break
			}
			c.expire(i)
		}
	}
	for c.weight+w > c.capacity {
		c.holder.drop(c.evict(keep, w), Capacity)
	}
}

// evict chooses an entry other than keep by the policy, and takes it out of its list.
func (c *core) evict(keep uint32, arriving uint64) (i uint32) {
	c.stats.Evictions++
	if c.evictor != nil {
		return c.evictor.evict(keep, arriving)
	}
	i = c.next(c.queue, keep)
	c.unlink(i)
	return i
}

// recycle is like evict and then enter, for a new entry of the same weight in the same node.
func (c *core) recycle() (i uint32) {
	c.stats.Evictions++
	if c.evictor != nil {
		i = c.evictor.recycle()
	} else {
		i = c.next(c.queue, none)
		c.touch(recent, i)
	}
	// Under most policies the oldest entry is evicted next. That eviction writes the entry's index group
	// and the link of the second oldest entry, and both are seldom in the processor's cache.
	if t := &c.table; c.inShard && t.live >= amplePerShard {
		oldest := c.head[recent].newer
		hash := t.spread(c.hashOf(oldest))
		cpu.Prefetch(&t.At(t.start(hash)).control[0])
		prefetchLink(c.at(c.at(oldest).newer))
	}
	return i
}

// remove removes entry i.
func (c *core) remove(i uint32, why Reason) {
	c.leave(i)
	c.holder.drop(i, why)
}

// enter makes i the newest entry of a list.
func (c *core) enter(i uint32) {
	// Forget the hits from the node's previous entry, or from the time when the entry was pinned.
	c.takeMarks(i)
	switch {
	case c.isPinned(i):
		c.append(pinned, i)
	case c.evictor != nil:
		c.evictor.insert(i)
	default:
		c.append(recent, i)
	}
}

// leave takes i out of its list.
func (c *core) leave(i uint32) {
	if c.evictor != nil && !c.isPinned(i) {
		c.evictor.remove(i)
	} else {
		c.unlink(i)
	}
}

// reserve returns a node for a new entry of weight w. The node is in no list and not in the table.
func (c *core) reserve(w uint32) uint32 {
	c.fitTable()
	if c.full() {
		c.growTo(c.nextSize(c.limit()))
	}
	i := c.take()
	c.weight += uint64(w)
	if c.weighted {
		*c.weights.At(i) = w
	}
	return i
}

// expect makes room for n entries in an empty cache, which is faster than growing step by step.
func (c *core) expect(n int) {
	if n > 0 {
		c.table.Grow(groupsFor(uint64(n)))
		c.growTo(n + int(c.heads))
	}
}

// growTo makes room for nodes below n in all arrays.
func (c *core) growTo(n int) {
	c.holder.extend(n)
	c.growDetails(n)
	if c.evictor != nil {
		c.evictor.grow(n)
	}
	if c.ttls.wheel != nil {
		c.ttls.wheel.Grow(n)
		if c.ttls.sliding {
			c.ttls.restarts.Grow(n)
		}
	}
	c.holder.publish()
}

// addToIndex puts node i into the table. From then on lock-free readers find it, so its key, value
// and deadline must be set.
func (c *core) addToIndex(i, hash uint32) {
	if c.keepsHashes {
		*c.hashes.At(i) = hash
	}
	if far := c.table.insert(hash, i); far {
		c.relieve()
	}
}

// removeFromIndex takes node i, which is in no list, out of the table and gives it back.
func (c *core) removeFromIndex(i, hash uint32) {
	c.table.remove(hash, i)
	c.put(i)
	if c.ttls.wheel != nil {
		c.ttls.wheel.Remove(i)
	}
	c.weight -= c.weightOf(i)
}
