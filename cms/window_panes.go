package cms

import "github.com/distkit/distkit/internal/panes"

// expiredPanes returns how many of the stored panes have expired by the given time.
func (w *Window) expiredPanes(at int64) uint64 { return min(w.clock.Passed(at), w.panes) }

// advance slides the window forward to the pane that contains the given time. It never moves
// backward.
func (w *Window) advance(at int64) {
	if !w.clock.Begun || w.clock.Passed(at) > 0 {
		w.advanceTo(w.clock.Pane(at))
	}
}

// advanceTo slides the window forward to pane, which must not precede the newest pane. It clears
// the totals of the expired panes, but leaves their cells until each block is next written.
func (w *Window) advanceTo(pane int64) {
	expired := w.panes
	if w.clock.Begun {
		expired = min(uint64(pane)-uint64(w.clock.Newest), w.panes)
	}
	w.setNewest(pane)
	for age := range expired {
		w.totals[w.slotByAge(age)] = 0
	}
}

// setNewest records pane as the newest. If it is the window's first pane, all blocks are marked as
// up to date.
func (w *Window) setNewest(pane int64) {
	if !w.clock.Begun {
		for i := range w.clearedTo {
			w.clearedTo[i] = pane
		}
	}
	_, slot := panes.Divide(pane, int64(w.panes))
	w.clock.Turn(pane)
	w.slot = uint64(slot)
}

// slotByAge returns the slot of the pane that is age panes older than the newest.
func (w *Window) slotByAge(age uint64) uint64 {
	if age <= w.slot {
		return w.slot - age
	}
	return w.slot + w.panes - age
}

// clearBlock brings block i up to date by zeroing the slots that newer panes have reused since the
// block was last cleared.
func clearBlock[C counter](w *Window, cells []C, i uint64) {
	part := cells[i*blockSize*w.panes:]
	part = part[:min(blockSize*w.panes, uint64(len(part)))]
	expired := uint64(w.clock.Newest) - uint64(w.clearedTo[i])
	w.clearedTo[i] = w.clock.Newest
	if expired >= w.panes {
		clear(part)
		return
	}
	for age := range expired {
		for j := w.slotByAge(age); j < uint64(len(part)); j += w.panes {
			part[j] = 0
		}
	}
}

// position returns a key's position in row i. Its cells start at index position*w.panes.
func (w *Window) position(x, g, i uint64) uint64 {
	return cellIndex(w.width, i, x, g)
}

// isCleared reports whether the block that contains pos is free of stale cells.
func (w *Window) isCleared(pos uint64) bool { return w.clearedTo[pos/blockSize] == w.clock.Newest }

// addPanes adds n to a key's count in the newest pane and returns the key's estimate for the whole
// window.
func addPanes[C counter](w *Window, cells []C, x, g uint64, n C) uint64 {
	if w.depth == 5 {
		return addFive(w, cells, w.position(x, g, 0), w.position(x, g, 1), w.position(x, g, 2), w.position(x, g, 3), w.position(x, g, 4), n)
	}
	var offsets [maxDepth]uint64
	for i := range w.depth {
		p := w.position(x, g, i)
		if !w.isCleared(p) {
			clearBlock(w, cells, p/blockSize)
		}
		offsets[i%maxDepth] = p * w.panes
		c := &cells[p*w.panes+w.slot]
		*c = satAdd(*c, n)
	}
	return sumOfMins(w, cells, &offsets, 0, w.panes)
}

// addFive is addPanes unrolled for five rows (delta 0.01). p0 through p4 are the key's positions.
func addFive[C counter](w *Window, cells []C, p0, p1, p2, p3, p4 uint64, n C) uint64 {
	if !w.isCleared(p0) || !w.isCleared(p1) || !w.isCleared(p2) || !w.isCleared(p3) || !w.isCleared(p4) {
		for _, p := range [...]uint64{p0, p1, p2, p3, p4} {
			clearBlock(w, cells, p/blockSize)
		}
	}
	panes, slot := w.panes, w.slot
	c0, c1, c2, c3, c4 := &cells[p0*panes+slot], &cells[p1*panes+slot], &cells[p2*panes+slot], &cells[p3*panes+slot], &cells[p4*panes+slot]
	*c0, *c1, *c2, *c3, *c4 = satAdd(*c0, n), satAdd(*c1, n), satAdd(*c2, n), satAdd(*c3, n), satAdd(*c4, n)
	return sumOfFive(cells, panes, p0, p1, p2, p3, p4)
}

// sumOfFive computes the minimum of five positions in each pane and returns the sum over all panes.
// The positions must have no stale cells.
func sumOfFive[C counter](cells []C, panes, p0, p1, p2, p3, p4 uint64) (sum uint64) {
	r0, r1, r2, r3, r4 := cells[p0*panes:][:panes], cells[p1*panes:][:panes], cells[p2*panes:][:panes], cells[p3*panes:][:panes], cells[p4*panes:][:panes]
	for p, smallest := range r0 {
		sum = satAdd(sum, uint64(min(smallest, r1[p], r2[p], r3[p], r4[p])))
	}
	return sum
}

// sumOfMins sums a key's per-pane estimates over the panes with ages in [from, to). offsets holds
// the index of the key's first cell in each row.
func sumOfMins[C counter](w *Window, cells []C, offsets *[maxDepth]uint64, from, to uint64) (sum uint64) {
	for age := from; age < to; age++ {
		slot := w.slotByAge(age)
		smallest := ^C(0)
		for i := range w.depth {
			smallest = min(smallest, cells[offsets[i%maxDepth]+slot])
		}
		sum = satAdd(sum, uint64(smallest))
	}
	return sum
}

// countPanes returns a key's estimate, excluding the given number of expired panes. It must not
// clear stale cells, because reads may run concurrently. Instead, it skips the newest panes for
// which any row is stale: adding the key would have cleared those cells, so its count there is 0.
func countPanes[C counter](w *Window, cells []C, x, g, expired uint64) uint64 {
	if w.depth == 5 && expired == 0 {
		p0, p1, p2, p3, p4 := w.position(x, g, 0), w.position(x, g, 1), w.position(x, g, 2), w.position(x, g, 3), w.position(x, g, 4)
		if w.isCleared(p0) && w.isCleared(p1) && w.isCleared(p2) && w.isCleared(p3) && w.isCleared(p4) {
			return sumOfFive(cells, w.panes, p0, p1, p2, p3, p4)
		}
	}
	var offsets [maxDepth]uint64
	stale := uint64(0) // number of newest panes to skip
	for i := range w.depth {
		p := w.position(x, g, i)
		stale = max(stale, uint64(w.clock.Newest)-uint64(w.clearedTo[p/blockSize]))
		offsets[i%maxDepth] = p * w.panes
	}
	return sumOfMins(w, cells, &offsets, stale, w.panes-expired)
}

// needsWide reports whether adding n to a key would fill one of the newest pane's 32-bit cells.
func (w *Window) needsWide(x, g, n uint64) bool {
	for i := range w.depth {
		p := w.position(x, g, i)
		if !w.isCleared(p) {
			clearBlock(w, w.narrow, p/blockSize)
		}
		if fills(w.narrow[p*w.panes+w.slot], n) {
			return true
		}
	}
	return false
}
