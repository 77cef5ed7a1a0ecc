package hll

import "github.com/distkit/distkit/internal/panes"

// isLive reports whether pane k is in the window that ends with pane newest. Panes are numbered
// consecutively from the Unix epoch.
func (w *window) isLive(k, newest int64) bool {
	return k <= newest && uint64(newest)-uint64(k) < uint64(len(w.panes))
}

// slot returns the element of w.panes for live pane k.
func (w *window) slot(k int64) **Sketch {
	_, i := panes.Divide(k, int64(len(w.panes)))
	return &w.panes[i]
}

// pane returns the sketch for live pane k, or nil if it has not been created.
func (w *window) pane(k int64) *Sketch { return *w.slot(k) }

// ensurePane returns the sketch for live pane k, creating it if necessary.
func (w *window) ensurePane(k int64) *Sketch {
	slot := w.slot(k)
	if *slot == nil {
		*slot = w.newPane()
	}
	return *slot
}

// advanceTo makes pane k the newest. It clears the panes that expire, and rebuilds the union if any
// of them held keys.
func (w *window) advanceTo(k int64) {
	expired := 0
	if w.clock.Begun {
		expired = int(min(uint64(k)-uint64(w.clock.Newest), uint64(len(w.panes))))
	}
	droppedKeys := false
	for i := range expired {
		if pane := w.pane(k - int64(i)); pane != nil && !pane.IsEmpty() {
			droppedKeys = true
			pane.clear()
		}
	}
	w.clock.Turn(k)
	if droppedKeys {
		w.union.clear()
		w.mergePanes()
	}
}

// densifyUnionFor makes the union dense if pane is dense and has keys. A dense pane reports no
// change for many new keys, so a sparse union would miss them.
func (w *window) densifyUnionFor(pane *Sketch) {
	if len(w.union.regs) == 0 && pane.limitsPrecision() {
		w.union.densify()
	}
}

// mergeIntoPane merges other into live pane k and into the union.
func (w *window) mergeIntoPane(k int64, other *Sketch) {
	pane := w.ensurePane(k)
	pane.mergeFrom(other)
	w.densifyUnionFor(pane)
	if other.limitsPrecision() {
		other = pane // already folded to the union's precision
	}
	w.union.mergeFrom(other)
}

// mergePanes merges every pane into w.union.
func (w *window) mergePanes() {
	for _, pane := range w.panes {
		if pane != nil {
			w.union.mergeFrom(pane)
		}
	}
}
