package merkle

import "github.com/distkit/distkit/merkle/internal/riblt"

// gather adds the entries in s to dst, the first len(dst) cells of a sketch.
func (r *replica) gather(dst []riblt.Cell, s span) {
	if r.tree().root != nil {
		r.gatherIn(dst, r.tree().root, r.tree().height, s, everything)
	}
}

// gatherIn does the same for the entries below x, whose positions are all in bounds.
func (r *replica) gatherIn(dst []riblt.Cell, x *inner, level int, s, bounds span) {
	switch {
	case !r.tree().sketched:
	case bounds.Within(s):
		riblt.Add(dst, x.sketch(level)[:])
		return
	case level == 1 && (s.Lo <= bounds.Lo || r.cut.continues(s, len(dst))):
		r.gatherFromCut(dst, x, s, bounds)
		return
	case level == 1 && r.mostlyIn(x, s):
		riblt.Add(dst, x.cells[:])
		r.markOutside(dst, x, s)
		return
	}
	for i := x.find(s.Lo); i < x.n; i++ {
		lo, last := bounds.Lo, bounds.Last
		if i > 0 {
			lo = x.keys[i]
		}
		if i+1 < x.n {
			last = x.keys[i+1] - 1
		}
		if lo > s.Last {
			return
		}
		if level > 1 {
			r.gatherIn(dst, x.kids[i], level-1, s, span{Lo: lo, Last: last})
			continue
		}
		l := x.leaves[i]
		from, to := l.part(s)
		r.tree().markLeaf(dst, l, from, to, 1)
	}
}

// cut remembers where the last sketch ended inside a node of level 1. Such a node stores only the sketch of all
// its entries, so a span that ends inside it costs the hashes of up to half of them. A session mostly asks for
// adjacent spans, and then the next span gets its part of the node by a subtraction.
type cut struct {
	at     uint64      // the position after the last span
	before riblt.Cells // of the node's entries before at
	cells  int         // how many cells of before are valid
}

// continues reports whether s begins at c, and c has n cells. c may be nil.
func (c *cut) continues(s span, n int) bool { return c != nil && c.at == s.Lo && c.cells >= n }

// gatherFromCut is gatherIn for a node of level 1, if s begins at r.cut or with the node.
func (r *replica) gatherFromCut(dst []riblt.Cell, x *inner, s, bounds span) {
	if r.cut == nil {
		r.cut = new(cut)
	}
	before := r.cut.before[:len(dst)]
	if s.Lo <= bounds.Lo {
		clear(before)
	}
	riblt.Sub(dst, before)
	r.cut.cells = 0
	if s.Last >= bounds.Last {
		riblt.Add(dst, x.cells[:])
		return
	}

	// Move the cut to the end of s, from its last place or from the end of the node, whichever is nearer.
	first, last := x.find(s.Lo), x.find(s.Last)
	if last-first < x.n-last {
		r.markLeaves(before, x.leaves[first:last+1], s, 1)
	} else {
		copy(before, x.cells[:])
		r.markLeaves(before, x.leaves[last:x.n], span{Lo: s.Last + 1, Last: everything.Last}, -1)
	}
	r.cut.at = s.Last + 1
	r.cut.cells = len(dst)
	riblt.Add(dst, before)
}

// markLeaves adds the entries of the leaves that are in s to dst, n times.
func (r *replica) markLeaves(dst []riblt.Cell, leaves []*leaf, s span, n int32) {
	for _, l := range leaves {
		from, to := l.part(s)
		r.tree().markLeaf(dst, l, from, to, n)
	}
}

// sketch returns the sketch of all entries below x. Several sessions may call it at the same time.
func (x *inner) sketch(level int) *riblt.Cells {
	if level == 1 {
		return x.cells
	}
	if c := x.summed.Load(); c != nil {
		return c
	}
	c := new(riblt.Cells)
	for _, kid := range x.kids[:x.n] {
		riblt.Add(c[:], kid.sketch(level - 1)[:])
	}
	x.summed.Store(c)
	return c
}

// mostlyIn reports whether at least about half of the leaves of x are in s.
func (r *replica) mostlyIn(x *inner, s span) bool {
	return x.find(s.Last)-x.find(s.Lo) > x.n/2
}

// markOutside subtracts the entries of x that are outside of s from dst.
func (r *replica) markOutside(dst []riblt.Cell, x *inner, s span) {
	for i := range x.n {
		l := x.leaves[i]
		from, to := l.part(s)
		r.tree().markLeaf(dst, l, 0, from, -1)
		r.tree().markLeaf(dst, l, max(from, to), l.n, -1)
	}
}
