package cms

import "github.com/distkit/distkit/internal/panes"

// over returns how many panes have expired at a time.
func (w *Window) over(at int64) uint64 { return min(w.clock.Passed(at), w.panes) }

// turn makes the pane of a time the newest, unless it is older.
func (w *Window) turn(at int64) {
	if !w.clock.Begun || w.clock.Passed(at) > 0 {
		w.begin(w.clock.Pane(at))
	}
}

// begin makes pane, which must not be older, the newest one. It clears only the totals
// of expired panes. Counters are cleared when their neighborhood is used again.
func (w *Window) begin(pane int64) {
	over := w.panes
	if w.clock.Begun {
		over = min(uint64(pane)-uint64(w.clock.Newest), w.panes)
	}
	w.set(pane)
	for age := range over {
		w.totals[w.aged(age)] = 0
	}
}

// set makes pane the newest one. For the first pane there is nothing to clear.
func (w *Window) set(pane int64) {
	if !w.clock.Begun {
		for i := range w.current {
			w.current[i] = pane
		}
	}
	_, slot := panes.Divide(pane, int64(w.panes))
	w.clock.Turn(pane)
	w.slot = uint64(slot)
}

// aged returns the slot of the pane that is age panes older than the newest.
func (w *Window) aged(age uint64) uint64 {
	if age <= w.slot {
		return w.slot - age
	}
	return w.slot + w.panes - age
}

// clearOver clears the expired panes in a neighborhood.
func clearOver[C counter](w *Window, cells []C, i uint64) {
	part := cells[i*neighborhood*w.panes:]
	part = part[:min(neighborhood*w.panes, uint64(len(part)))]
	over := uint64(w.clock.Newest) - uint64(w.current[i])
	w.current[i] = w.clock.Newest
	if over >= w.panes {
		clear(part)
		return
	}
	for age := range over {
		for j := w.aged(age); j < uint64(len(part)); j += w.panes {
			part[j] = 0
		}
	}
}

// place returns the index of a key's panes in row i, in units of all panes.
func (w *Window) place(x, g, i uint64) uint64 {
	return place(w.width, i, x, g)
}

// fresh reports whether the neighborhood of a place has no expired panes.
func (w *Window) fresh(place uint64) bool { return w.current[place/neighborhood] == w.clock.Newest }

// addPanes adds n to the newest pane of a key and returns its new estimate.
func addPanes[C counter](w *Window, cells []C, x, g uint64, n C) uint64 {
	if w.depth == 5 {
		return addFive(w, cells, w.place(x, g, 0), w.place(x, g, 1), w.place(x, g, 2), w.place(x, g, 3), w.place(x, g, 4), n)
	}
	var places [maxDepth]uint64
	for i := range w.depth {
		p := w.place(x, g, i)
		if !w.fresh(p) {
			clearOver(w, cells, p/neighborhood)
		}
		places[i%maxDepth] = p * w.panes
		c := &cells[p*w.panes+w.slot]
		*c = plus(*c, n)
	}
	return sumOfMins(w, cells, &places, 0, w.panes)
}

// addFive is addPanes for five rows, which a delta of 0.01 has.
func addFive[C counter](w *Window, cells []C, p0, p1, p2, p3, p4 uint64, n C) uint64 {
	if !w.fresh(p0) || !w.fresh(p1) || !w.fresh(p2) || !w.fresh(p3) || !w.fresh(p4) {
		for _, p := range [...]uint64{p0, p1, p2, p3, p4} {
			clearOver(w, cells, p/neighborhood)
		}
	}
	panes, slot := w.panes, w.slot
	c0, c1, c2, c3, c4 := &cells[p0*panes+slot], &cells[p1*panes+slot], &cells[p2*panes+slot], &cells[p3*panes+slot], &cells[p4*panes+slot]
	*c0, *c1, *c2, *c3, *c4 = plus(*c0, n), plus(*c1, n), plus(*c2, n), plus(*c3, n), plus(*c4, n)
	return sumOfFive(cells, panes, p0, p1, p2, p3, p4)
}

// sumOfFive returns the sum, over all panes, of the smallest counter in each of five
// places.
func sumOfFive[C counter](cells []C, panes, p0, p1, p2, p3, p4 uint64) (sum uint64) {
	r0, r1, r2, r3, r4 := cells[p0*panes:][:panes], cells[p1*panes:][:panes], cells[p2*panes:][:panes], cells[p3*panes:][:panes], cells[p4*panes:][:panes]
	for p, smallest := range r0 {
		sum = plus(sum, uint64(min(smallest, r1[p], r2[p], r3[p], r4[p])))
	}
	return sum
}

// sumOfMins returns the sum of the smallest counters in the panes whose age is at
// least from and less than to.
func sumOfMins[C counter](w *Window, cells []C, places *[maxDepth]uint64, from, to uint64) (sum uint64) {
	for age := from; age < to; age++ {
		slot := w.aged(age)
		smallest := ^C(0)
		for i := range w.depth {
			smallest = min(smallest, cells[places[i%maxDepth]+slot])
		}
		sum = plus(sum, uint64(smallest))
	}
	return sum
}

// countPanes returns the estimate of a key without the over oldest panes. It clears
// nothing, because other goroutines may read at the same time.
func countPanes[C counter](w *Window, cells []C, x, g, over uint64) uint64 {
	if w.depth == 5 && over == 0 {
		p0, p1, p2, p3, p4 := w.place(x, g, 0), w.place(x, g, 1), w.place(x, g, 2), w.place(x, g, 3), w.place(x, g, 4)
		if w.fresh(p0) && w.fresh(p1) && w.fresh(p2) && w.fresh(p3) && w.fresh(p4) {
			return sumOfFive(cells, w.panes, p0, p1, p2, p3, p4)
		}
	}
	var places [maxDepth]uint64
	behind := uint64(0) // how many of the newest panes the neighborhood of a row lacks
	for i := range w.depth {
		p := w.place(x, g, i)
		behind = max(behind, uint64(w.clock.Newest)-uint64(w.current[p/neighborhood]))
		places[i%maxDepth] = p * w.panes
	}
	return sumOfMins(w, cells, &places, behind, w.panes-over)
}
