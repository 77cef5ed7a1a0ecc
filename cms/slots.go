package cms

import (
	"cmp"
	"math/bits"
	"slices"
	"strings"

	"github.com/distkit/distkit/internal/hash64"
)

// A slot tracks one of the top k keys. The key's true count is in [count-err, count].
type slot[V uint64 | float64] struct {
	hash       uint64
	key        string
	count, err V
}

// cloneKey returns a copy of key to store in a slot. Even a string needs one, since it may point
// into a large document or a reused buffer.
func cloneKey[K string | []byte](key K) string {
	if s, ok := any(key).(string); ok {
		return strings.Clone(s)
	}
	return string(key)
}

// slots tracks the top k keys individually, while a [tail] sketch counts all others (Roy, Khan and
// Alonso 2016). An open-addressing hash index finds a key's slot, and a min-heap finds the slot to
// evict.
//
// The heap is updated lazily, so that incrementing a top key does not touch it. An entry's count
// may lag behind its slot's, and is refreshed only when the entry reaches the root.
type slots[V uint64 | float64] struct {
	k     int // maximum number of slots
	slots []slot[V]
	heap  []heapEntry[V]
	index []uint32 // slot number + 1, or 0 if empty
}

// TopK and Trending embed slots through these aliases, which keeps the type out of the generated
// documentation.
type (
	countSlots  = slots[uint64]
	weightSlots = slots[float64]
)

// A heapEntry refers to a slot. Entries are ordered by count and then by hash, so that the choice
// of slot to evict does not depend on insertion order.
type heapEntry[V uint64 | float64] struct {
	count V
	hash  uint64
	slot  uint32
}

func (e *heapEntry[V]) less(f *heapEntry[V]) bool {
	return e.count < f.count || e.count == f.count && e.hash < f.hash
}

func newSlots[V uint64 | float64](k int) slots[V] { return newSlotsWithCapacity[V](k, k) }

// newSlotsWithCapacity returns an empty set of at most k slots, with memory preallocated for n.
// insert grows it as needed.
func newSlotsWithCapacity[V uint64 | float64](n, k int) slots[V] {
	return slots[V]{
		k: k, slots: make([]slot[V], 0, n), heap: make([]heapEntry[V], 0, n),
		index: make([]uint32, indexLen(n)),
	}
}

// indexLen returns the smallest power-of-two index size that keeps the load factor at or below 50%
// for n keys.
func indexLen(n int) int { return 1 << bits.Len(uint(max(2*n-1, 1))) }

// home returns the index position at which probing for h starts. It uses the low bits of the mixed
// hash, because the high bits select cells.
func (s *slots[V]) home(h uint64) uint64 {
	return hash64.Mix(h, hash64.SaltCMS) & uint64(len(s.index)-1)
}

// find returns the slot for the key with hash h, or nil if there is none.
func (s *slots[V]) find(h uint64) *slot[V] {
	if len(s.slots) == 0 {
		return nil
	}
	mask := uint64(len(s.index) - 1)
	for i, last := s.home(h), s.home(h)+mask; i <= last; i++ {
		n := s.index[i&mask]
		if n == 0 {
			return nil
		}
		if t := &s.slots[n-1]; t.hash == h {
			return t
		}
	}
	panic(corruptMessage)
}

// corruptMessage is the panic message for a probe that wraps around the whole index. This happens
// only after misuse, and would otherwise loop forever.
const corruptMessage = "cms: sketch is corrupt: it was copied by value or modified concurrently"

func (s *slots[V]) full() bool { return len(s.slots) == s.k }

// insert adds a slot for a new key. The caller must check that s is not full.
func (s *slots[V]) insert(t slot[V]) {
	n := uint32(len(s.slots))
	s.slots = append(s.slots, t)
	if 2*len(s.slots) > len(s.index) {
		s.index = make([]uint32, 2*len(s.index))
		for i := range s.slots[:n] {
			s.link(s.slots[i].hash, uint32(i))
		}
	}
	s.link(t.hash, n)
	s.heap = append(s.heap, heapEntry[V]{t.count, t.hash, n})
	for i := len(s.heap) - 1; i > 0 && s.heap[i].less(&s.heap[(i-1)/2]); i = (i - 1) / 2 {
		s.heap[i], s.heap[(i-1)/2] = s.heap[(i-1)/2], s.heap[i]
	}
}

// minCount returns the smallest count and moves its entry to the root of the heap, refreshing stale
// entries along the way. s must be full, and k must be at least 1.
func (s *slots[V]) minCount() V {
	for {
		top := &s.heap[0]
		now := s.slots[top.slot].count
		if top.count == now {
			return now
		}
		top.count = now
		s.siftDown(0)
	}
}

// replace evicts the slot with the smallest count, stores t in its place, and returns the evicted
// slot. The caller must call minCount first to refresh the root of the heap.
func (s *slots[V]) replace(t slot[V]) (evicted slot[V]) {
	n := s.heap[0].slot
	evicted = s.slots[n]
	s.unlink(evicted.hash)
	s.slots[n] = t
	s.link(t.hash, n)
	s.heap[0].count, s.heap[0].hash = t.count, t.hash
	s.siftDown(0)
	return evicted
}

// siftDown restores the heap order below entry i.
func (s *slots[V]) siftDown(i int) {
	h := s.heap
	for {
		child := 2*i + 1
		if child >= len(h) {
			return
		}
		if child+1 < len(h) && h[child+1].less(&h[child]) {
			child++
		}
		if !h[child].less(&h[i]) {
			return
		}
		h[i], h[child] = h[child], h[i]
		i = child
	}
}

// link adds an index entry that maps hash h to slot n.
func (s *slots[V]) link(h uint64, n uint32) {
	mask := uint64(len(s.index) - 1)
	i, last := s.home(h), s.home(h)+mask
	for s.index[i&mask] != 0 {
		i++
		if i > last {
			panic(corruptMessage)
		}
	}
	s.index[i&mask] = n + 1
}

// unlink removes h, which must be present, from the index. It shifts later entries back into the
// gap so that probes can still reach them (Knuth, volume 3, algorithm 6.4R).
func (s *slots[V]) unlink(h uint64) {
	mask := uint64(len(s.index) - 1)
	i := s.home(h)
	for last := i + mask; s.slots[s.index[i&mask]-1].hash != h; {
		i++
		if i > last {
			panic(corruptMessage)
		}
	}
	i &= mask
	for j := (i + 1) & mask; s.index[j] != 0; j = (j + 1) & mask {
		if j == i {
			panic(corruptMessage)
		}
		from := s.home(s.slots[s.index[j]-1].hash)
		if (j-from)&mask >= (j-i)&mask { // entry j's home is at or before the gap
			s.index[i] = s.index[j]
			i = j
		}
	}
	s.index[i] = 0
}

// sorted returns a copy of the slots in the order of sortSlots.
func (s *slots[V]) sorted() []slot[V] {
	out := slices.Clone(s.slots)
	sortSlots(out)
	return out
}

// sortSlots sorts slots by descending count, breaking ties by ascending hash.
func sortSlots[V uint64 | float64](s []slot[V]) {
	slices.SortFunc(s, func(a, b slot[V]) int {
		return cmp.Or(cmp.Compare(b.count, a.count), cmp.Compare(a.hash, b.hash))
	})
}

// slotBefore reports whether a precedes b in the order of sortSlots.
func slotBefore[V uint64 | float64](a, b *slot[V]) bool {
	return a.count > b.count || a.count == b.count && a.hash < b.hash
}

// clone returns an independent copy of s.
func (s *slots[V]) clone() slots[V] {
	return slots[V]{s.k, slices.Clone(s.slots), slices.Clone(s.heap), slices.Clone(s.index)}
}

// mapCounts applies f to every count and error. f must be nondecreasing.
func (s *slots[V]) mapCounts(f func(V) V) {
	for i := range s.slots {
		t := &s.slots[i]
		t.count, t.err = f(t.count), f(t.err)
	}
	// Rebuild the heap, because f may have created ties, which are ordered by hash.
	for i := range s.heap {
		s.heap[i].count = s.slots[s.heap[i].slot].count
	}
	for i := len(s.heap)/2 - 1; i >= 0; i-- {
		s.siftDown(i)
	}
}

func (s *slots[V]) reset() {
	clear(s.slots) // release the keys
	clear(s.index)
	s.slots, s.heap = s.slots[:0], s.heap[:0]
}

// mergeSlots returns a combined slot for every key that has a slot in a or b, in descending count
// order. It sums each key's upper bounds and lower bounds separately. If a key has no slot in a,
// its upper bound there comes from boundA and its lower bound is 0; likewise for b and boundB.
func mergeSlots[V uint64 | float64](a, b *slots[V], boundA, boundB func(h uint64) V, add func(a, b V) V) []slot[V] {
	out := make([]slot[V], 0, len(a.slots)+len(b.slots))
	for _, s := range a.slots {
		upper := add(s.count, boundB(s.hash))
		lower := s.count - s.err
		if t := b.find(s.hash); t != nil {
			s.key = min(s.key, t.key)
			lower = add(lower, t.count-t.err)
		}
		out = append(out, slot[V]{s.hash, s.key, upper, upper - lower})
	}
	for _, t := range b.slots {
		if a.find(t.hash) == nil {
			upper := add(t.count, boundA(t.hash))
			out = append(out, slot[V]{t.hash, t.key, upper, upper - (t.count - t.err)})
		}
	}
	sortSlots(out)
	return out
}

// slotMemory returns the size in bytes of the given numbers of slots, heap entries and index
// entries, excluding keys.
func slotMemory(slots, entries, index int) int {
	const slotSize, entrySize = 8 + 2*bits.UintSize/8 + 16, 24
	return slotSize*slots + entrySize*entries + 4*index
}

// slotBytes returns the size of s in bytes, including keys.
func (s *slots[V]) slotBytes() int {
	n := slotMemory(cap(s.slots), cap(s.heap), cap(s.index))
	for i := range s.slots {
		n += len(s.slots[i].key)
	}
	return n
}
