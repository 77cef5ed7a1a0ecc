package cms

// Cells returns all counters, row after row.
func (s *Sketch) Cells() []uint64 {
	out := make([]uint64, s.width*s.depth)
	for i := range out {
		out[i] = s.at(uint64(i))
	}
	return out
}

// CheckSlots verifies the index and the heap.
func (t *TopK) CheckSlots() error { return t.countSlots.check() }

// CheckSlots verifies the index and the heap.
func (t *Trending) CheckSlots() error { return t.weightSlots.check() }

// Counters returns the number of counters in a row.
func (t *Trending) Counters() int { return int(t.width) }

// TailWide reports whether the counters behind the slots have grown to 64 bits.
func (t *TopK) TailWide() bool { return t.tail.wide != nil }

// TailBytes returns the size of the counters behind the slots.
func (t *TopK) TailBytes() int { return 4*cap(t.tail.narrow) + 8*cap(t.tail.wide) }

// Exp2 returns the power of two that weights use.
func Exp2(f float64) float64 { return exp2(f) }

// Narrow returns the counters of 32 bits.
func (s *Sketch) Narrow() []uint32 { return s.narrow }

// Narrow returns the counters of 32 bits.
func (w *Window) Narrow() []uint32 { return w.narrow }

// ClearIndex removes all entries of the index, so that no key finds its slot.
func (t *TopK) ClearIndex() { clear(t.index) }

// ClearIndex removes all entries of the index, so that no key finds its slot.
func (t *Trending) ClearIndex() { clear(t.index) }

// WithEachShardLocked calls f once for each shard, while that shard is locked.
func (s *Sharded) WithEachShardLocked(f func()) { s.each(func(*Sketch) { f() }) }
