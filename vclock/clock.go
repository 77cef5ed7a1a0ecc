package vclock

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"iter"
	"slices"
	"strconv"

	"github.com/distkit/distkit/internal/codec"
)

// Dot identifies one event: the N-th event of the actor ID. Counting starts at 1, and a dot with
// N = 0 identifies no event.
type Dot struct {
	ID string
	N  uint64
}

// Clock is a vector clock, or version vector. For each actor, it contains the number of
// events that it has seen. A missing actor counts as zero, and zero counters are never
// stored.
//
// A Clock is an immutable value, stored as its canonical encoding in one string. So clocks can be
// compared with == and used as map keys, and copying or encoding one is cheap. The zero Clock has
// seen nothing and is ready for use. Methods that change something return the changed clock:
//
//	c = c.Tick("a").Merge(other)
//
// Operations take time in proportion to the number of entries, and allocate at most once. See
// Mattern, "Virtual time and global states of distributed systems", 1989, and Parker et al.,
// "Detection of mutual inconsistency in distributed systems", 1983.
type Clock struct{ enc string }

// Limits of what can be encoded and decoded.
const (
	maxID      = 1024     // bytes of an id
	maxCounter = 1 << 62  // leaves enough ticks to every receiver of the counter
	maxClock   = 64 << 10 // bytes of all entries
)

// Make returns the clock with the given counters, in any order. It ignores dots with N = 0. It
// returns an error if an id occurs twice or is longer than 1024 bytes, if a counter is above
// 2^62, or if the clock would be larger than 64 KiB.
func Make(dots ...Dot) (Clock, error) {
	sorted := slices.DeleteFunc(slices.Clone(dots), func(d Dot) bool { return d.N == 0 })
	slices.SortFunc(sorted, func(a, b Dot) int { return cmp.Compare(a.ID, b.ID) })
	size := 0
	for i, d := range sorted {
		switch {
		case i > 0 && sorted[i-1].ID == d.ID:
			return Clock{}, fmt.Errorf("vclock: id %s occurs twice, want once", brief(d.ID))
		case len(d.ID) > maxID:
			return Clock{}, fmt.Errorf("vclock: id %s has %d bytes, want at most %d", brief(d.ID), len(d.ID), maxID)
		case d.N > maxCounter:
			return Clock{}, fmt.Errorf("vclock: counter of %s is %d, want at most 2^62", brief(d.ID), d.N)
		}
		size += entryLen(d.ID, d.N)
	}
	if size > maxClock {
		return Clock{}, fmt.Errorf("vclock: clock has %d bytes, want at most %d", size, maxClock)
	}
	if size == 0 {
		return Clock{}, nil
	}
	b := make([]byte, 0, size)
	for _, d := range sorted {
		b = appendEntry(b, d.ID, d.N)
	}
	return seal(b), nil
}

// Get returns the counter of id, or 0 if there is none.
func (c Clock) Get(id string) uint64 {
	mid, ok := find(c.enc, id)
	if !ok {
		return 0
	}
	n, _ := uvarint(c.enc, mid)
	return n
}

// Contains reports whether the clock has seen the event d. It returns true if d.N is 0.
func (c Clock) Contains(d Dot) bool { return c.Get(d.ID) >= d.N }

// Len returns the number of actors in the clock.
func (c Clock) Len() int {
	n := 0
	for i := 0; i < len(c.enc); n++ {
		_, _, i = entryAt(c.enc, i)
	}
	return n
}

// All yields the ids and their counters, in ascending order of the bytes of the ids. It allocates
// nothing, and the ids share the memory of the clock.
func (c Clock) All() iter.Seq2[string, uint64] {
	return func(yield func(string, uint64) bool) {
		for i := 0; i < len(c.enc); {
			id, n, end := entryAt(c.enc, i)
			if !yield(id, n) {
				return
			}
			i = end
		}
	}
}

// Tick returns the clock after one more event of id. It increments the counter of id, which
// starts at 1. Only one writer at a time may tick an id; see [NewActor]. An id longer than 1024
// bytes can be ticked, but the clock cannot be encoded.
func (c Clock) Tick(id string) Clock {
	if mid, ok := find(c.enc, id); ok {
		n, end := uvarint(c.enc, mid)
		return c.bump(mid, end, n+1)
	}
	i := 0 // position for the new entry
	for i < len(c.enc) {
		have, _, end := entryAt(c.enc, i)
		if have > id {
			break
		}
		i = end
	}
	b := append(make([]byte, 0, len(c.enc)+entryLen(id, 1)), c.enc[:i]...)
	b = appendEntry(b, id, 1)
	return seal(append(b, c.enc[i:]...))
}

// bump returns the clock with n as the counter at enc[mid:end].
func (c Clock) bump(mid, end int, n uint64) Clock {
	if codec.UvarintLen(n) == end-mid {
		b := []byte(c.enc)
		binary.PutUvarint(b[mid:], n)
		return seal(b)
	}
	b := append(make([]byte, 0, len(c.enc)+1), c.enc[:mid]...)
	b = binary.AppendUvarint(b, n)
	return seal(append(b, c.enc[end:]...))
}

// Without returns the clock without the entries of ids. It is the only way to make a clock
// smaller.
//
// It is safe only if the actor will never return and every replica has seen its last event. That
// is the case if its counter is at most that of the [Clock.Meet] of the clocks of all replicas.
//
// Never remove an entry earlier because it is old or the clock is large. Values that were
// overwritten long ago would become siblings again, and two nodes that remove different entries
// would send each other such values forever.
func (c Clock) Without(ids ...string) Clock {
	removed := func(id string) bool { return slices.Contains(ids, id) }
	if len(ids) > 8 {
		sorted := slices.Sorted(slices.Values(ids))
		removed = func(id string) bool {
			_, found := slices.BinarySearch(sorted, id)
			return found
		}
	}
	size := len(c.enc)
	for i := 0; i < len(c.enc); {
		id, _, end := entryAt(c.enc, i)
		if removed(id) {
			size -= end - i
		}
		i = end
	}
	switch size {
	case len(c.enc):
		return c
	case 0:
		return Clock{}
	}
	b := make([]byte, 0, size)
	for i := 0; i < len(c.enc); {
		id, _, end := entryAt(c.enc, i)
		if !removed(id) {
			b = append(b, c.enc[i:end]...)
		}
		i = end
	}
	return seal(b)
}

// String returns the clock in the notation of ShiViz, such as {"a":1, "b":2}, ascending by id. It
// is JSON if the ids are UTF-8. Other bytes are written as \x escapes.
func (c Clock) String() string { return string(c.appendObject(nil, ", ")) }

// brief quotes an id for an error message and shortens a long one.
func brief(id string) string {
	if len(id) > 40 {
		return strconv.Quote(id[:40]) + "..."
	}
	return strconv.Quote(id)
}
