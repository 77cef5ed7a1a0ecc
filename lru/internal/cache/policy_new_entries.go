package cache

// With lock-free reads, Adaptive's LRU mode is CLOCK: the oldest entry is spared if it was hit since its last turn.
// If most entries are read just once, as one-time codes are, CLOCK spares all of those in a quick sweep, and then
// evicts the newest entries, which are still waiting for their read.
//
// An entry is therefore new until its first turn, and is spared then unless new entries fill half the window.
// Their weight is what has been inserted since that entry was, so it stays until half the shard has been replaced.
// Sparing every new entry would cost about three times as many hits on recorded traces, because evicting unused
// entries early is where CLOCK beats LRU. See TestAdaptiveKeepsUnreadEntries in package lru.

// newEntries tracks which of a shard's entries are new.
type newEntries struct {
	newBits   []uint8 // one bit per node; nil without lock-free reads
	newWeight uint64
}

// maxNewSpared bounds the number of new entries that one eviction spares.
const maxNewSpared = 256

func (p *wtinylfu) isNew(i uint32) bool { return p.newWeight > 0 && p.newBits[i/8]>>(i%8)&1 != 0 }

// setNew marks entry i, which must not be marked yet.
func (p *wtinylfu) setNew(i uint32) {
	p.newBits[i/8] |= 1 << (i % 8)
	p.newWeight += p.weightOf(i)
}

// clearNew unmarks entry i, and reports whether it was new.
func (p *wtinylfu) clearNew(i uint32) bool {
	if !p.isNew(i) {
		return false
	}
	p.newBits[i/8] &^= 1 << (i % 8)
	p.newWeight -= p.weightOf(i)
	return true
}

// spareNew gives the window's oldest entries their turn, until it reaches one that is not new, has been hit, or
// has waited long enough. It spares at most limit entries, and returns how many.
func (p *wtinylfu) spareNew(keep uint32, limit int) (spared int) {
	for {
		i := p.oldest(recent, keep)
		if !p.clearNew(i) || spared == limit || p.marked(i) || p.window < p.capacity || 2*p.newWeight >= p.weight[recent] {
			return spared
		}
		p.moveToNewest(recent, i)
		spared++
	}
}
