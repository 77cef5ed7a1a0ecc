package keytable

import "fmt"

// Check verifies the invariants of every table and the map's key and slot counts. It must not run
// concurrently with other operations.
func (m *Map[L, V]) Check() error {
	keys, slots := 0, 0
	for t := range m.tables {
		if err := m.checkTable(t); err != nil {
			return err
		}
		slots += t.size()
		for i := range t.size() {
			if t.expiryAt(i) != noExpiry {
				keys++
			}
		}
	}
	if keys != m.Len() || slots != m.Slots() || m.MaxKeys > 0 && keys > m.MaxKeys {
		return fmt.Errorf("the tables have %d keys in %d slots, but %d in %d are counted; want equal counts, within MaxKeys (%d) if set", keys, slots, m.Len(), m.Slots(), m.MaxKeys)
	}
	return nil
}

// checkTable verifies a table's size, load and slots. The caller must have exclusive access to it.
func (m *Map[L, V]) checkTable(t *Table[L, V]) error {
	if t.size() > m.MaxSlots && t.depth < maxDepth {
		return fmt.Errorf("a table has %d slots, want at most %d", t.size(), m.MaxSlots)
	}
	used := 0
	for i := range t.size() {
		if t.hash(i) == 0 {
			continue
		}
		used++
		if err := t.checkSlot(i); err != nil {
			return err
		}
	}
	if used != t.used || used > t.size()*maxLoad/16 {
		return fmt.Errorf("%d of %d slots are used, and %d are counted; want equal counts of at most %d", used, t.size(), t.used, t.size()*maxLoad/16)
	}
	return nil
}

// checkSlot verifies the invariants of the occupied slot i. The caller must hold t.mu.
func (t *Table[L, V]) checkSlot(i int) error {
	h := t.hash(i)
	switch found, _ := t.probe(h); {
	case h < t.first || h > t.last():
		return fmt.Errorf("key %#x is in the table for %#x to %#x, but outside that range", h, t.first, t.last())
	case found != i:
		return fmt.Errorf("key %#x is in slot %d, but the search for it leads to slot %d", h, i, found)
	case t.slot(i).awaitUnlocked() == moved:
		return fmt.Errorf("key %#x has moved out of a table that is still in use", h)
	case t.expiryBounds != nil && t.earliest.Load() > t.expiryBounds[i/blockSlots]:
		return fmt.Errorf("the table's earliest expiration is %d, but a block has the bound %d; want no earlier bound", t.earliest.Load(), t.expiryBounds[i/blockSlots])
	}
	return nil
}
