package keytable

import "sync/atomic"

// directory lists the tables by the leading bits of their hashes, as in extendible hashing (Fagin
// et al., 1979). A table that would be too large is split in two by one more bit, and the directory
// doubles if it does not have that bit yet. Two sparse siblings are merged again.
//
// A caller that reads an outdated entry, or an outdated directory, gets a table that has been
// replaced; see Table for how it notices that.
type directory[L Layout, V any] struct {
	depth  int // number of leading bits in an index
	tables []atomic.Pointer[Table[L, V]]
}

// maxDepth is the largest depth of a table. The directory then has 8 MiB, and the tables have room
// for ten billion keys. Only beyond that do tables grow above MaxSlots.
const maxDepth = 20

func newDirectory[L Layout, V any](depth int) *directory[L, V] {
	return &directory[L, V]{depth, make([]atomic.Pointer[Table[L, V]], 1<<depth)}
}

// index returns the leading bits of h. It shifts twice, because a shift by 64 for the depth 0 would
// need a branch.
func (d *directory[L, V]) index(h uint64) int { return int(h >> 1 >> ((63 - d.depth) & 63)) }

// Table returns the table to which h belongs.
func (m *Map[L, V]) Table(h uint64) *Table[L, V] {
	d := m.dir.Load()
	return d.tables[d.index(h)].Load()
}

// tables iterates over the tables by ascending hashes.
func (m *Map[L, V]) tables(yield func(*Table[L, V]) bool) {
	for t := m.Table(0); yield(t) && t.last()+1 != 0; {
		t = m.Table(t.last() + 1)
	}
}

// withTable calls f with the table of h, and holds the lock of that table meanwhile. It returns the
// table, which f may have replaced.
func (m *Map[L, V]) withTable(h uint64, f func(*Table[L, V])) *Table[L, V] {
	for {
		t := m.Table(h)
		t.mu.Lock()
		if t.replaced {
			t.mu.Unlock()
			continue
		}
		f(t)
		t.mu.Unlock()
		return t
	}
}

// publish enters new tables, and enlarges the directory if they need that. The directory shrinks only
// when one table is left, because it is tiny compared with the tables that it had.
func (m *Map[L, V]) publish(tables []*Table[L, V]) {
	m.dirMu.Lock()
	defer m.dirMu.Unlock()
	d := m.dir.Load()
	for _, t := range tables {
		if d.depth < t.depth || t.depth == 0 && d.depth > 0 {
			d = d.resized(t.depth)
		}
		for i := d.index(t.first); i <= d.index(t.last()); i++ {
			d.tables[i].Store(t)
		}
		m.slots.Add(int64(t.size()))
	}
	m.dir.Store(d)
}

// resized returns a directory with the same tables and another depth.
func (d *directory[L, V]) resized(depth int) *directory[L, V] {
	next := newDirectory[L, V](depth)
	for i := range next.tables {
		next.tables[i].Store(d.tables[d.index(uint64(i)<<(64-depth))].Load())
	}
	return next
}
