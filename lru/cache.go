package lru

import (
	"cmp"
	"errors"
	"iter"
	"reflect"
	"time"

	"github.com/distkit/distkit/internal/invariants"
	"github.com/distkit/distkit/lru/internal/clock"
	"github.com/distkit/distkit/lru/internal/paged"
)

// Cache is a bounded map with O(1) operations. When it is full, its Policy chooses the entry
// to evict. Its size never exceeds the capacity, not even for a moment. At full size it
// allocates nothing more. It takes 16 bytes per entry in addition to key and value (20 if
// the keys are not integers), in few large heap objects.
//
// Get and Set count as accesses; Peek, Contains and iterations do not. If one hash serves
// several look-ups, use Hash with GetHashed and SetHashed.
//
// A Cache is not safe for concurrent use. Only Peek, Contains, Len, Cap, Weight and Stats may
// run concurrently with each other.
//
// The zero Cache is empty: queries find nothing, and changes panic.
type Cache[K comparable, V any] struct {
	core
	nodes    paged.Array[node[K, V]]
	hash     hasher[K]
	weigher  func(K, V) uint32
	expiry   func(K, V) time.Duration // WithExpiry
	lockFree *lockFreeState[K, V]     // of a shard that is read without its lock, else nil

	checks   invariants.Sampler
	onEvict  func(K, V, Reason)
	left     []eviction[K, V]
	reported int // how many of left are reported
	renewals *renewal[K]
}

// New returns an empty cache for at most capacity entries, or with WithWeigher for
// entries of at most that total weight. capacity is at least 1. The cache allocates
// memory only for entries that it has, so math.MaxInt is a valid capacity too: then
// memory is the only limit, up to about 2^32 entries. Options: WithPolicy, WithWeigher,
// WithTTL, WithExpiry, WithSliding, WithJitter, WithOnEvict, WithHasher, WithStats,
// WithCoarseClock.
func New[K comparable, V any](capacity int, opts ...Option) (*Cache[K, V], error) {
	o, err := newConfig(opts)
	if err != nil {
		return nil, err
	}
	if o.shards != 0 {
		return nil, errors.New("lru: WithShards is for NewConcurrent, not for New")
	}
	if o.loadTimeout != 0 {
		return nil, errors.New("lru: WithLoadTimeout is for NewConcurrent, not for New")
	}
	c, err := newCache[K, V](o)
	if err != nil {
		return nil, err
	}
	if err := checkCapacity(capacity); err != nil {
		return nil, err
	}
	c.setCapacity(uint64(capacity))
	c.begin()
	return c, nil
}

// newCache returns a cache without a capacity. The caller sets one and calls begin.
func newCache[K comparable, V any](o config) (*Cache[K, V], error) {
	c := &Cache[K, V]{core: core{counting: o.stats, policy: o.policy, newPolicy: o.newPolicy, queue: queueOf(o.policy)}}
	c.heads = o.policy.heads()
	var custom func(K) uint64
	err := cmp.Or(typed(&c.weigher, o.weigher, "WithWeigher"), typed(&c.onEvict, o.onEvict, "WithOnEvict"),
		typed(&custom, o.hashing, "WithHasher"), typed(&c.expiry, o.expiry, "WithExpiry"))
	if err != nil {
		return nil, err
	}
	c.life.usual, c.life.byValue, c.life.jitter, c.life.sliding = o.ttl, c.expiry != nil, o.jitter, o.sliding
	c.life.clock = clock.New(o.coarse)
	c.hash, c.fixedHash = newHasher(custom), custom != nil
	if !c.hash.repeatable() {
		c.keepsHashes = true
	}
	c.weighted = c.weigher != nil
	c.nodeSize = uint32(reflect.TypeFor[node[K, V]]().Size())
	return c, nil
}

// begin makes c empty. It allocates new slices, so a copy of c stays as it is.
func (c *Cache[K, V]) begin() {
	c.renewNodes()
	c.core.begin(c)
	c.publish()
}

// hashOf returns the hash of the key of entry i.
func (c *Cache[K, V]) hashOf(i uint32) uint32 {
	if c.keepsHashes {
		return *c.hashes.At(i)
	}
	return c.hash.short(c.hash.sum(c.nodes.At(i).key))
}

func (c *Cache[K, V]) hashesOf(entries [groupSize]uint32, n int) (hashes [groupSize]uint32) {
	for k, i := range entries[:n] {
		hashes[k] = c.hash.short(c.hash.sum(c.nodes.At(i).key))
	}
	return hashes
}

// Hash returns the hash of key for GetHashed and SetHashed: the result of WithHasher's
// function, or a hash under a secret of c.
func (c *Cache[K, V]) Hash(key K) uint64 { return c.hash.sum(key) }

// find returns the number of the node of key, or none. It ignores lifetimes.
func (c *Cache[K, V]) find(hash uint32, key K) uint32 {
	i, _ := c.search(hash, key)
	return i
}

// search returns the number of the node of key and the node, or none.
func (c *Cache[K, V]) search(hash uint32, key K) (uint32, *node[K, V]) {
	groups, nodes := c.table.Block, c.nodes.Block
	if len(groups) == 0 || len(nodes) == 0 || c.table.old != nil {
		return c.searchInPages(hash, key)
	}
	spread := c.table.spread(hash)
	for at := startOf(len(groups), spread); ; at = nextOf(len(groups), at) {
		g := &groups[at]
		for m := g.match(tag(spread)); m != 0; m &= m - 1 {
			i := g.nodes[slot(m)]
			if n := &nodes[i]; n.key == key {
				return i, n
			}
		}
		if g.empties() != 0 {
			return none, nil
		}
	}
}

// searchInPages does the same for a cache in pages, or during a rebuild of the table.
func (c *Cache[K, V]) searchInPages(hash uint32, key K) (uint32, *node[K, V]) {
	if c.table.count == 0 {
		return none, nil
	}
	for array := &c.table.groups; array != nil; array = array.old {
		spread := array.spread(hash)
		for at := array.start(spread); ; at = array.next(at) {
			g := array.At(at)
			for m := g.match(tag(spread)); m != 0; m &= m - 1 {
				i := g.nodes[slot(m)]
				if n := c.nodes.At(i); n.key == key {
					return i, n
				}
			}
			if g.empties() != 0 {
				break
			}
		}
	}
	return none, nil
}

// Get returns the value of key, and true if there is one. It counts as an access.
func (c *Cache[K, V]) Get(key K) (V, bool) { return c.GetHashed(c.hash.sum(key), key) }

// GetHashed is like Get, for a key with the hash h, which must be c.Hash(key).
func (c *Cache[K, V]) GetHashed(h uint64, key K) (value V, ok bool) {
	if invariants.Enabled {
		defer c.checkInvariants()
	}
	hash := c.hash.short(h)
	i, n := c.search(hash, key)
	if c.watched && (i == none || c.life.wheel == nil || !c.life.clock.InUse(c.life.wheel.Quiet.Load())) && !c.knownAlive(i) {
		return c.gotWatched(c.liveOrExpire(i), hash)
	}
	if i == none {
		return value, false
	}
	if c.renews {
		c.renewHit(i, n)
	} else {
		c.access(i, hash)
	}
	return n.value, true
}

// renewHit makes n, which is node i, the newest of list recent. slab.touch does the same for nodes of
// any size, and takes longer. Hits under LRU spend most of their time here.
func (c *Cache[K, V]) renewHit(i uint32, n *node[K, V]) {
	nodes := c.nodes.Block
	if len(nodes) == 0 {
		c.renewHitInPages(i, n)
		return
	}
	newest := nodes[recent].older
	if newest == i {
		return
	}
	l := n.link
	nodes[l.older].newer = l.newer
	nodes[l.newer].older = l.older
	if c.cursors != nil {
		c.cursors.leave(i, l.older, l.newer)
	}
	n.link = link{newest, recent}
	nodes[newest].newer = i
	nodes[recent].older = i
}

// renewHitInPages does the same if the nodes are in pages.
func (c *Cache[K, V]) renewHitInPages(i uint32, n *node[K, V]) {
	pages := c.nodes.Pages
	head := paged.InPage[node[K, V]](pages, recent)
	newest := head.older
	if newest == i {
		return
	}
	l := n.link
	paged.InPage[node[K, V]](pages, l.older).newer = l.newer
	paged.InPage[node[K, V]](pages, l.newer).older = l.older
	if c.cursors != nil {
		c.cursors.leave(i, l.older, l.newer)
	}
	n.link = link{newest, recent}
	paged.InPage[node[K, V]](pages, newest).newer = i
	head.older = i
}

// gotWatched answers a Get that found i, which has not expired, or none.
func (c *Cache[K, V]) gotWatched(i, hash uint32) (value V, ok bool) {
	if c.counting {
		c.count(i)
	}
	if i != none {
		n := c.nodes.At(i)
		if c.renews {
			c.renewHit(i, n)
		} else {
			c.access(i, hash)
		}
		value, ok = n.value, true
	}
	if len(c.left) > 0 { // expired entries
		c.report()
	}
	return value, ok
}

// Peek returns the value of key, and true if there is one. It does not count as an
// access: it changes neither the order of eviction nor the counts of Stats.
func (c *Cache[K, V]) Peek(key K) (value V, ok bool) {
	if i := c.find(c.hash.short(c.hash.sum(key)), key); i != none && !c.deadYet(i) {
		return c.nodes.At(i).value, true
	}
	return value, false
}

// Contains reports whether there is a value of key. It does not count as an access.
func (c *Cache[K, V]) Contains(key K) bool {
	i := c.find(c.hash.short(c.hash.sum(key)), key)
	return i != none && !c.deadYet(i)
}

// Len returns the number of entries.
func (c *Cache[K, V]) Len() int { return c.table.live }

// Cap returns the capacity, in entries or with WithWeigher in weight.
func (c *Cache[K, V]) Cap() int { return int(max(c.capacity, c.asked)) }

// Weight returns the total weight of the entries. Without WithWeigher that is their
// number.
func (c *Cache[K, V]) Weight() uint64 { return c.weight }

// Resize changes the capacity and evicts entries until the others fit. The memory that they
// no longer need is kept for later entries until Clear.
func (c *Cache[K, V]) Resize(capacity int) error {
	if invariants.Enabled {
		defer c.checkInvariants()
	}
	if c.capacity == 0 {
		panic(zeroCache)
	}
	if err := checkCapacity(capacity); err != nil {
		return err
	}
	c.setCapacity(uint64(capacity))
	if c.chooser != nil {
		c.chooser.resize(c.capacity)
	}
	now := int64(0)
	if c.life.wheel != nil {
		now = c.life.clock.Now()
	}
	c.makeRoom(now, 0, none)
	c.report()
	return nil
}

// StringKeyed is a *Cache[string, V] or a *Concurrent[string, V].
type StringKeyed[V any] interface {
	Get(key string) (V, bool)
	getBytes(key []byte) (V, bool)
}

// GetBytes returns c.Get(string(key)), but allocates no string. A function of WithHasher
// must not keep the key that it gets from GetBytes.
func GetBytes[V any](c StringKeyed[V], key []byte) (V, bool) { return c.getBytes(key) }

func (c *Cache[K, V]) getBytes(key []byte) (V, bool) { return c.Get(viewed[K](key)) }

// cursor is an iteration in progress. If its next entry leaves the list, the slab moves the
// cursor.
type cursor struct {
	at, list uint32
	backward bool
	outer    *cursor
}

// leave moves c, and the iterations around it, away from node i.
func (c *cursor) leave(i, older, newer uint32) {
	for ; c != nil; c = c.outer {
		switch {
		case c.at != i:
		case c.backward:
			c.at = older
		default:
			c.at = newer
		}
	}
}

// All yields the entries, oldest first. LRU and MRU order them by the last access, LFU by
// hits and then by the last access, and the others by insertion; S3FIFO's small queue comes
// before its main one. Entries of weight 0 come last, and expired ones are left out. It does
// not count as an access. The loop may change the cache. An entry that the loop sets or gets
// may become newer and be visited again, but the loop has at most as many iterations as
// there were entries.
func (c *Cache[K, V]) All() iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		c.walk(false, c.living(func(i uint32) bool { return yield(c.nodes.At(i).key, c.nodes.At(i).value) }))
	}
}

// Backward yields the entries in the reverse order of All.
func (c *Cache[K, V]) Backward() iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		c.walk(true, c.living(func(i uint32) bool { return yield(c.nodes.At(i).key, c.nodes.At(i).value) }))
	}
}

// living returns a function that calls visit for each entry, unless it had expired
// when the iteration began.
func (c *core) living(visit func(i uint32) bool) func(i uint32) bool {
	if c.life.wheel == nil {
		return visit
	}
	now := c.life.clock.Now()
	return func(i uint32) bool { return c.dead(i, now) || visit(i) }
}

func (c *core) walk(backward bool, visit func(i uint32) bool) {
	if c.table.live == 0 {
		return
	}
	cur := &cursor{backward: backward, outer: c.cursors}
	c.cursors = cur
	defer c.forget(cur)

	turns := c.table.live
	for at := range c.heads {
		list := c.inOrder(at)
		if backward {
			list = c.inOrder(c.heads - 1 - at)
		}
		cur.list, cur.at = list, list
		cur.step(c.at(list).older, c.at(list).newer)
		for ; turns > 0 && cur.at != list; turns-- {
			i := cur.at
			cur.step(c.at(i).older, c.at(i).newer)
			if !visit(i) {
				return
			}
		}
	}
}

func (c *cursor) step(older, newer uint32) {
	if c.at = newer; c.backward {
		c.at = older
	}
}

// forget removes an iteration. It is the innermost one, unless the caller ended loops in
// another order with iter.Pull.
func (c *core) forget(done *cursor) {
	for p := &c.cursors; *p != nil; p = &(*p).outer {
		if *p == done {
			*p = done.outer
			return
		}
	}
}
