package keytable

import (
	"sort"
	"sync/atomic"
)

// All returns a copy of every entry's states, sorted by hash. It locks one table at a time, and
// must not be called while Rewrite has converted only part of the map.
func (m *Map[L, V]) All() Entries[struct{}] {
	all := MakeEntries[struct{}](m.Table(0).stride-1, m.Len())
	states := make([]int64, all.Width)
	for from := uint64(0); ; {
		start := all.Len()
		t := m.withTable(from, func(t *Table[L, V]) {
			for i := range t.size() {
				// Skip hashes below from, in case this table was merged with one that is already
				// copied.
				if h := t.hash(i); h >= max(1, from) && t.slot(i).read(states) != deleted {
					all.Append(h, states...)
				}
			}
		})
		part := all.slice(start, all.Len())
		sort.Sort(&part)
		from = t.last() + 1
		if from == 0 {
			return all
		}
	}
}

// EachValue calls f with every entry's hash and value, in ascending hash order. It copies one table
// at a time, which blocks insertions into that table, and calls f with no lock held.
func EachValue[V any](m *Map[Expiry, V], f func(h uint64, value V)) {
	var part Entries[V]
	for from := uint64(0); ; {
		part = part.slice(0, 0)
		t := m.withTable(from, func(t *Table[Expiry, V]) {
			for i := range t.size() {
				h := t.hash(i)
				if h < max(1, from) { // an empty slot, or a key that was copied before a merge
					continue
				}
				if end := t.slot(i).mark(busy); end != deleted {
					value := t.values[i]
					atomic.StoreInt64(&t.slot(i)[0], end)
					part.AppendValue(h, value)
				}
			}
		})
		sort.Sort(&part)
		for i, value := range part.values {
			f(part.Hash(i), value)
		}
		from = t.last() + 1
		if from == 0 {
			return
		}
	}
}
