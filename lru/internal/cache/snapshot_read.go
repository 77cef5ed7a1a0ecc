package cache

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"iter"
	"math"
	"time"

	"github.com/distkit/distkit/internal/codec"
	"github.com/distkit/distkit/internal/invariants"
	"github.com/distkit/distkit/lru/internal/coder"
)

func (c *Cache[K, V]) ReadFromAged(r io.Reader, age time.Duration) (int64, error) {
	if invariants.Enabled {
		defer c.checkInvariants()
	}
	d, n, err := ReadImage[K, V](r, age, c.capacity == 0)
	if err == nil {
		err = c.restore(d)
	}
	return n, err
}

// ReadImage reads an image that was written age ago, and returns its length too. forZero means that
// the cache for it will be made by its Config.
func ReadImage[K comparable, V any](r io.Reader, age time.Duration, forZero bool) (*Image[K, V], int64, error) {
	if age < 0 {
		return nil, 0, fmt.Errorf("lru: age of an image is %v, want at least 0", age)
	}
	in, h, err := codec.NewReader(r, codec.Format{Kind: codec.LRUCache, Version: imageVersion, Flags: flagWeighted | flagTimed | flagSliding})
	if err != nil {
		return nil, in.Count(), err
	}
	payload, err := in.Bytes(nil)
	if err == nil {
		err = in.Close()
	}
	if err != nil {
		return nil, in.Count(), err
	}
	d, err := newImage[K, V](h, payload, forZero)
	if err != nil {
		return nil, in.Count(), err
	}
	d.age = age
	return d, in.Count(), nil
}

// Image is an image whose header is checked. The entries are still encoded.
type Image[K comparable, V any] struct {
	payload                 []byte // the entries
	policy                  Policy
	capacity, entries, pins uint64
	flags                   byte
	age                     time.Duration // of the image
	keys                    coder.Coder[K]
	values                  coder.Coder[V]
}

// Config returns that of a cache with the capacity and the policy of the image.
func (d *Image[K, V]) Config() Config[K, V] {
	return Config[K, V]{Options: Options{Capacity: int(d.capacity), Policy: Choice{d.policy, newPolicy}}}
}

// newImage checks the header of an image.
func newImage[K comparable, V any](h codec.Header, payload []byte, forZero bool) (*Image[K, V], error) {
	if err := h.Check(imageParams, 0); err != nil {
		return nil, err
	}
	p := h.Params
	d := &Image[K, V]{payload: payload, policy: Policy(p[paramPolicy]), capacity: p[paramCapacity], entries: p[paramEntries], pins: p[paramPinned], flags: h.Must}
	weighted := h.Must&flagWeighted != 0
	switch {
	case p[paramPolicy] >= uint64(len(policyNames)):
		return nil, coder.Corrupt("policy is %d, want less than %d", p[paramPolicy], len(policyNames))
	case d.capacity == 0:
		return nil, coder.Corrupt("capacity is 0")
	case d.entries > uint64(len(payload))/2: // a byte for key and value each
		return nil, coder.Corrupt("%d entries in %d bytes", d.entries, len(payload))
	case d.pins > d.entries || d.pins > 0 && !weighted:
		return nil, coder.Corrupt("%d pinned entries of %d", d.pins, d.entries)
	case !weighted && d.entries > d.capacity:
		return nil, coder.Corrupt("%d entries in a cache of %d", d.entries, d.capacity)
	case h.Must&flagSliding != 0 && h.Must&flagTimed == 0:
		return nil, coder.Corrupt("lifetimes without deadlines")
	case p[paramTypes]>>16 != 0:
		return nil, coder.Corrupt("types are %#x, want two bytes", p[paramTypes])
	case forZero && weighted:
		return nil, codec.Incompatible("lru", "image has weights, zero Cache has no weigher")
	case forZero && d.capacity > math.MaxInt:
		return nil, codec.Incompatible("lru", "image has a capacity of %d, which is more than an int of this machine holds", d.capacity)
	}
	var err error
	d.keys, err = coder.New[K]("type of keys")
	if err != nil {
		return nil, err
	}
	d.values, err = coder.New[V]("type of values")
	if err != nil {
		return nil, err
	}
	if keys, values := coder.TypeCode(p[paramTypes]), coder.TypeCode(p[paramTypes]>>8); keys != d.keys.Code || values != d.values.Code {
		return nil, codec.Incompatible("lru", "image is of %s to %s, cache of %s to %s", keys.Name(), values.Name(), d.keys.Code.Name(), d.values.Code.Name())
	}
	return d, nil
}

// restore makes the entries of c those of the image, or changes nothing.
func (c *Cache[K, V]) restore(d *Image[K, V]) error {
	before, done := *c, false
	defer func() {
		if !done { // a function of the user may have panicked
			*c = before
		}
	}()
	if c.capacity == 0 {
		c.Init(d.Config())
	}
	c.onEvict = nil
	now := c.life.clock.Now()
	if err := c.load(d, now); err != nil {
		return err
	}
	if d.entries > uint64(2*c.Len()+groupSize) { // most of them had no room
		c.repack(now)
	}
	c.stats, c.onEvict, c.cursors = before.stats, before.onEvict, before.cursors
	done = true
	c.replaced(&before)
	return nil
}

// repack frees memory that the entries do not need.
func (c *Cache[K, V]) repack(now int64) {
	records := make([]record[K, V], 0, c.Len())
	for r := range c.records(now) {
		records = append(records, *r)
	}
	c.begin()
	c.fill(pointersTo(records), len(records), now)
}

// replaced ends the iterations over the old entries and reports these.
func (c *Cache[K, V]) replaced(before *Cache[K, V]) {
	for cur := c.cursors; cur != nil; cur = cur.outer {
		cur.at = cur.list
	}
	if c.onEvict == nil || before.capacity == 0 {
		return
	}
	before.walk(false, func(i uint32) bool {
		n := before.nodes.At(i)
		c.left = append(c.left, eviction[K, V]{n.key, n.value, Cleared})
		return true
	})
	c.report()
}

// expansion limits the nodes that load allocates before it has read an entry: to so many times the
// bytes of the payload. That is enough for the entries of nearly all caches; for others the nodes
// grow later.
const expansion = 8

// room returns the number of nodes to allocate for the entries of d before they are read.
func (d *Image[K, V]) room(nodeSize uint32) int {
	return int(min(d.entries, expansion*uint64(len(d.payload))/uint64(nodeSize)))
}

// load replaces the entries with those of an image, and evicts entries that do not fit.
func (c *Cache[K, V]) load(d *Image[K, V], now int64) error {
	capacity := uint64(c.Cap())
	if c.weigher == nil {
		c.capacity = max(c.capacity, d.entries) // until all entries are loaded
	}
	c.begin()
	c.expect(d.room(c.nodeSize))
	var damage error
	err := addAll(d.records(c, now, &damage), now, true, func(r *record[K, V]) *Cache[K, V] {
		r.hash = c.Place(r.key)
		return c
	})
	if err := cmp.Or(err, damage); err != nil {
		return err
	}
	c.resize(now, capacity)
	return nil
}

// records yields the entries with the weights and the deadlines that c would give them, but without
// hashes. They share one record. If it cannot decode one, it stops and sets damage.
func (d *Image[K, V]) records(c *Cache[K, V], now int64, damage *error) iter.Seq[*record[K, V]] {
	return func(yield func(*record[K, V]) bool) {
		var r record[K, V]
		b := d.payload
		for at := range d.entries {
			var left time.Duration
			b, left, *damage = d.next(b, at, &r)
			if *damage != nil {
				return
			}
			r.weight = 1
			if c.weigher != nil {
				r.weight = c.weigher(r.key, r.value)
			}
			if d.flags&flagTimed == 0 {
				r.life = c.lifetimeOf(r.key, r.value, 0)
				left = time.Duration(deadline(0, r.life, c.life.jitter))
			}
			r.Deadline = Never
			if left != Never {
				r.Deadline = Later(now, max(0, left-d.age))
				r.Own = c.life.usual == 0 && !c.life.byValue // as isOwn returns it
			}
			r.noted = r.noted && d.policy == c.policy
			if !yield(&r) {
				return
			}
		}
		if len(b) > 0 {
			*damage = coder.Corrupt("%d bytes after the last entry", len(b))
		}
	}
}

// next takes entry number at from b. left is the time until its deadline, if the image has that.
func (d *Image[K, V]) next(b []byte, at uint64, r *record[K, V]) (rest []byte, left time.Duration, err error) {
	*r = record[K, V]{}
	if b, err = d.keys.Take(b, &r.key); err == nil {
		b, err = d.values.Take(b, &r.value)
	}
	if err == nil && d.flags&flagTimed != 0 {
		left, b, err = takeDuration(b, 1)
	}
	if err == nil && d.flags&flagSliding != 0 {
		r.life, b, err = takeDuration(b, 0)
	}
	r.noted = !d.policy.isQueue() && at < d.entries-d.pins
	if err == nil && r.noted {
		r.note, b, err = coder.TakeUvarint(b)
	}
	return b, left, err
}

func takeDuration(b []byte, least time.Duration) (time.Duration, []byte, error) {
	if len(b) < 8 {
		return 0, nil, coder.Corrupt("duration is truncated")
	}
	d := time.Duration(binary.LittleEndian.Uint64(b))
	if d < least {
		return 0, nil, coder.Corrupt("duration is %d ns, want at least %d", d, least)
	}
	return d, b[8:], nil
}
