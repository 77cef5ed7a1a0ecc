package cms

import (
	"cmp"
	"iter"
	"slices"

	"github.com/distkit/distkit/internal/invariants"
	"github.com/distkit/distkit/internal/nocopy"
)

// TopK finds the k keys that were added most often. Items returns them with their
// counts.
//
// All bounds are certain. The true count of an item is between Count-Error and Count.
// Every key that was added more often than [TopK.MinCount] is among the items. Nothing
// is random. You can merge the TopKs of several streams, and the bounds of the result
// are certain too. NewTopK(100) takes 16 KiB of counters and about 7 KiB of slots. Of a
// million keys with a Zipf exponent of 1.1, it finds all of the 100 most frequent ones.
//
// A TopK is an augmented sketch (Roy, Khan and Alonso, SIGMOD 2016): k slots with keys
// and counts, and a conservative sketch of four rows for all other keys. Adding a
// frequent key takes one lookup in a small table. Adding another key costs as much as
// in a [Sketch], whatever its weight. Counters grow to 64 bits if necessary. Keys are
// identified by their hashes, and only those that become items are copied.
//
// Any number of goroutines may call Count, Contains, Items and MinCount while none
// changes the TopK. To count in many goroutines, use a TopK with a mutex for each
// shard, and merge them for a query. The zero TopK is empty, and you can decode into
// it. Adding to it panics: use [NewTopK].
type TopK struct {
	nocopy.Guard // makes encoders refuse a copy
	topK
}

// topK holds the fields of a TopK.
type topK struct {
	past history // first, because it takes no memory there
	countSlots
	tail  tail
	rest  uint64 // upper bound for the keys without a slot
	total uint64
	keyed
}

// Item is a key with its count. The true count is between Count-Error and Count.
type Item struct {
	Key          string
	Count, Error uint64
}

// maxK limits the slots, and maxCounters the counters in a row.
const (
	maxK        = 1 << 24
	maxCounters = 1 << 32
)

// WithCounters sets the number of counters in each of the four rows for the keys that are
// not items, n >= 1. The default is max(1024, 8k). It applies to TopK and Trending. More
// counters reduce the errors if many keys are similarly frequent: see [CountersFor]. A
// counter takes 4 bytes in a TopK and 8 in a Trending.
func WithCounters(n int) Option {
	return func(c *config) {
		c.counters = n
		c.Note(optCounters)
		if n < 1 || uint64(n) > maxCounters {
			c.Fail("counters of WithCounters are %d, want 1 to 2^32", n)
		}
	}
}

// NewTopK returns an empty TopK for k items, 1 to 2^24. The options WithCounters and
// WithSecret apply.
func NewTopK(k int, opts ...Option) (*TopK, error) {
	c, err := newConfig("NewTopK", optCounters|optSecret, opts)
	if err != nil {
		return nil, err
	}
	width, err := tailWidth(k, c, narrowBytes)
	if err != nil {
		return nil, err
	}
	return &TopK{topK: topK{countSlots: newSlots[uint64](k), tail: newTail(width), keyed: c.keyed}}, nil
}

// tailWidth checks k and returns the number of counters in a row.
func tailWidth(k int, c config, counterBytes uint64) (uint64, error) {
	if err := checkK(k); err != nil {
		return 0, err
	}
	width := uint64(max(minCounters, 8*k))
	if c.Has(optCounters) {
		width = uint64(c.counters)
	}
	return width, checkSize(width, tailDepth, counterBytes)
}

// Add counts key once and returns an upper bound of its new count.
func (t *TopK) Add(key []byte) uint64 { return addTop(t, t.Hash(key), key, 1) }

// AddString is like Add for a string key.
func (t *TopK) AddString(key string) uint64 { return addTop(t, t.HashString(key), key, 1) }

// AddHash is like Add for a key with the hash h: distkit.Hash(key), or any other 64-bit
// value that differs for different keys. It uses key only if key becomes an item, and
// then copies it.
//
// Always use the same form for a key: AddHash(42, key) and Add(key) count two different
// keys.
func (t *TopK) AddHash(h uint64, key []byte) uint64 { return addTop(t, h, key, 1) }

// AddN counts key n times and returns an upper bound of its new count. It takes as long
// as Add.
func (t *TopK) AddN(key []byte, n uint64) uint64 { return addTop(t, t.Hash(key), key, n) }

// AddStringN is like AddN for a string key.
func (t *TopK) AddStringN(key string, n uint64) uint64 { return addTop(t, t.HashString(key), key, n) }

// AddHashN is like AddN for a key with the hash h. See AddHash for h.
func (t *TopK) AddHashN(h uint64, key []byte, n uint64) uint64 { return addTop(t, h, key, n) }

func addTop[K string | []byte](t *TopK, h uint64, key K, n uint64) uint64 {
	if invariants.Enabled {
		defer t.checkChange(h, n)
	}
	if t.k == 0 {
		panic("cms: Add to a zero TopK, make one with NewTopK")
	}
	t.total = plus(t.total, n)
	if s := t.find(h); s != nil {
		s.count = plus(s.count, n)
		return s.count
	}
	if n == 0 {
		return t.CountHash(h)
	}
	if !t.full() {
		t.insert(slot[uint64]{h, string(key), n, 0})
		return n
	}
	x, g := spread(h)
	count := plus(min(t.tail.lowest(x, g), t.rest), n)
	if count <= t.smallest() {
		t.decline(x, g, count)
		return count
	}
	evicted := t.replace(slot[uint64]{h, string(key), count, count - n})
	x, g = spread(evicted.hash)
	t.decline(x, g, evicted.count)
	return count
}

// decline counts a key without a slot, up to count.
func (t *TopK) decline(x, g, count uint64) {
	t.tail.raise(x, g, count)
	t.rest = max(t.rest, count)
}

// Count returns an upper bound of how often key was added.
func (t *TopK) Count(key []byte) uint64 { return t.CountHash(t.Hash(key)) }

// CountString is like Count for a string key.
func (t *TopK) CountString(key string) uint64 { return t.CountHash(t.HashString(key)) }

// CountHash is like Count for a key with the hash h. See AddHash for h.
func (t *TopK) CountHash(h uint64) uint64 {
	if s := t.find(h); s != nil {
		return s.count
	}
	if t.rest == 0 {
		return 0
	}
	x, g := spread(h)
	return min(t.tail.lowest(x, g), t.rest)
}

// Contains reports whether key is among the items.
func (t *TopK) Contains(key []byte) bool { return t.find(t.Hash(key)) != nil }

// ContainsString is like Contains for a string key.
func (t *TopK) ContainsString(key string) bool { return t.find(t.HashString(key)) != nil }

// ContainsHash is like Contains for a key with the hash h. See AddHash for h.
func (t *TopK) ContainsHash(h uint64) bool { return t.find(h) != nil }

// Items yields the items, at most k, the largest count first and equal counts by key.
// It sorts a copy, so you may change t during the loop.
func (t *TopK) Items() iter.Seq[Item] {
	items := make([]Item, len(t.slots))
	for i, s := range t.slots {
		items[i] = Item{s.key, s.count, s.err}
	}
	slices.SortFunc(items, func(a, b Item) int {
		return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Key, b.Key))
	})
	return slices.Values(items)
}

// MinCount returns an upper bound of the counts of all keys that are not among the
// items. So every key that was added more often is an item. It is 0 until t has seen
// more than k keys. Unless TopKs were merged, it is at most the smallest count of an
// item.
func (t *TopK) MinCount() uint64 { return t.rest }

// Total returns the number of additions of all keys, at most 2^64-1.
func (t *TopK) Total() uint64 { return t.total }

// K returns the maximum number of items.
func (t *TopK) K() int { return t.k }

// Clone returns an independent copy of t.
func (t *TopK) Clone() *TopK {
	c := &TopK{topK: t.topK}
	c.countSlots = t.clone()
	c.tail = t.tail.clone()
	return c
}

// Equal reports whether t and other have the same size, secret, items and counts.
func (t *TopK) Equal(other *TopK) bool {
	return other != nil && t.k == other.k && t.keys.Same(other.keys) && t.rest == other.rest && t.total == other.total &&
		t.tail.equal(&other.tail) && slices.Equal(t.sorted(), other.sorted())
}

// Reset removes all keys. t keeps its size and secret.
func (t *TopK) Reset() {
	t.reset()
	t.tail.reset()
	t.past = history{}
	t.rest = 0
	t.total = 0
}

// SizeBytes returns the size of counters, slots and keys in bytes.
func (t *TopK) SizeBytes() int {
	return 4*cap(t.tail.narrow) + 8*cap(t.tail.wide) + t.slotBytes()
}
