package keytable

// The entry of a client that stays under its limit expires between its requests. A table sized only
// for its live entries would drop and reinsert such clients on most calls, and be full again after a
// few of them. A map with a single, small table therefore keeps spare room for expired entries: the
// table doubles whenever it fills up quickly, until the returning clients all keep their slots. It
// halves when it fills up slowly, and CompactStep shrinks it once the clients stop returning.

// spareDivisor caps spare room at a fraction of MaxSlots, or 2,048 slots by default. That is 35 kB in a
// Keyed, plus 16 kB per additional limit, and about 130 kB in a Plans. The cap keeps rebuilds short, and
// bounds the memory of a map that is no longer used.
const spareDivisor = 8

// replaceFull is like rebuild for a table that has no room for an insertion, but it may leave spare
// room. The caller must hold t.mu.
func (m *Map[L, V]) replaceFull(t *Table[L, V], horizon int64) {
	maxSize := m.maxSpareSize(t)
	if maxSize == 0 {
		m.rebuild(horizon, 0, t)
		return
	}
	size := t.size() / 2
	if horizon-t.created < revisitInterval {
		size = t.size() * 2
	}
	e, _ := m.drain(horizon, t)
	tables := m.build(nil, t.Layout, e, t.first, t.depth, 0, min(size, maxSize))

	// Keep CompactStep from shrinking the new table before the clients return. Deeper tables are not
	// protected, because busy ones would then never merge.
	if next := tables[0]; next.depth == 0 {
		next.created = horizon
		next.examined = horizon
	}
	m.publish(tables)
}

// maxSpareSize returns the largest size that t may have for the sake of expired entries, or 0 if it
// gets no spare room. A table of that size fills up before the map reaches MaxKeys, so spare room
// causes no evictions.
func (m *Map[L, V]) maxSpareSize(t *Table[L, V]) int {
	if t.depth > 0 || m.noSpare {
		return 0
	}
	size := m.MaxSlots / spareDivisor
	for m.MaxKeys > 0 && size > m.MaxKeys {
		size /= 2
	}
	return size
}
