package cms

// openPane returns the TopK for the pane with the given number, sliding the window forward if
// necessary. It returns nil if the pane has expired.
func (w *TopKWindow) openPane(number int64) *TopK {
	if !w.clock.Begun {
		w.clock.Turn(number)
	} else if number > w.clock.Newest {
		w.advanceTo(number)
	}
	age := uint64(w.clock.Newest) - uint64(number)
	if age >= uint64(len(w.panes)) {
		return nil
	}
	if w.panes[age] == nil {
		w.panes[age] = w.newPane()
	}
	return w.panes[age]
}

// advanceTo slides the window forward to the pane with the given number. The TopKs of the panes that
// expire are reused for the new ones.
func (w *TopKWindow) advanceTo(number int64) {
	expired := min(uint64(number)-uint64(w.clock.Newest), uint64(len(w.panes)))
	for range expired {
		oldest := w.panes[len(w.panes)-1]
		if !isEmptyPane(oldest) {
			oldest.Reset()
		}
		copy(w.panes[1:], w.panes)
		w.panes[0] = oldest
	}
	w.clock.Turn(number)
}

// newPane returns an empty TopK with the window's size and secret. It preallocates at most width
// slots, because the size of an encoding limits a forged width but not a forged k.
func (w *TopKWindow) newPane() *TopK {
	s := newSlotsWithCapacity[uint64](int(min(uint64(w.k), w.width)), w.k)
	return &TopK{countSlots: s, tail: newTail(w.width), keyed: keyed{w.hasher}}
}

func isEmptyPane(pane *TopK) bool { return pane == nil || pane.total == 0 }

// equalPanes is like TopK.Equal, but treats an unallocated pane as empty.
func equalPanes(a, b *TopK) bool {
	if isEmptyPane(a) || isEmptyPane(b) {
		return isEmptyPane(a) && isEmptyPane(b)
	}
	return a.Equal(b)
}
