package merkle

import "github.com/distkit/distkit/merkle/internal/riblt"

// Summary returns the summary of the entries in r, in O(log n) time.
func (t *Tree) Summary(r Range) Summary {
	a, b, two := r.spans()
	s := t.sum(a)
	if two {
		s.Add(t.sum(b))
	}
	return summaryOf(s)
}

func (t *Tree) sum(s span) total {
	if t.root == nil {
		return total{}
	}
	if s == everything {
		return t.total
	}
	return t.below(s.Last, inclusive).Minus(t.below(s.Lo, exclusive))
}

// Whether below counts the entry at its position.
const (
	exclusive = false
	inclusive = true
)

// below returns the total of the entries before h, and of the one at h if withH is set.
func (t *Tree) below(h uint64, withH bool) (s total) {
	if withH && h == everything.Last {
		return t.total
	}
	x := t.root
	for level := t.height; ; level-- {
		i := x.find(h)
		s.Add(x.prefix(i))
		if level > 1 {
			x = x.kids[i]
			continue
		}
		l := x.leaves[i]
		p := x.place(i, h)
		if withH && p < l.n && l.e[p].Hash == h {
			p++
		}
		if p > l.n/2 {
			s.Add(x.totals[i])
			for q := p; q < l.n; q++ {
				s.Sub(t.keying.one(l.e[q].Hash, l.e[q].Version))
			}
			return s
		}
		for q := range p {
			s.Add(t.keying.one(l.e[q].Hash, l.e[q].Version))
		}
		return s
	}
}

// prefix returns the total of the first i children of x.
func (x *inner) prefix(i int) (s total) {
	for k := range x.totals[:i] {
		s.Add(x.totals[k])
	}
	return s
}

// gather adds the entries in s to dst, the first len(dst) cells of a sketch.
func (t *Tree) gather(dst []riblt.Cell, s span) {
	if t.root != nil {
		t.gatherIn(dst, t.root, t.height, s, everything)
	}
}

// gatherIn does the same for the entries below x, whose positions are all in bounds.
func (t *Tree) gatherIn(dst []riblt.Cell, x *inner, level int, s, bounds span) {
	switch {
	case !t.sketched:
	case bounds.Within(s):
		riblt.Add(dst, x.sketch(level)[:])
		return
	case level == 1 && t.mostlyIn(x, s):
		riblt.Add(dst, x.cells[:])
		t.markOutside(dst, x, s)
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
			t.gatherIn(dst, x.kids[i], level-1, s, span{Lo: lo, Last: last})
			continue
		}
		l := x.leaves[i]
		from, to := l.part(s)
		t.markLeaf(dst, l, from, to, 1)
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
func (t *Tree) mostlyIn(x *inner, s span) bool {
	return x.find(s.Last)-x.find(s.Lo) > x.n/2
}

// markOutside subtracts the entries of x that are outside of s from dst.
func (t *Tree) markOutside(dst []riblt.Cell, x *inner, s span) {
	for i := range x.n {
		l := x.leaves[i]
		from, to := l.part(s)
		t.markLeaf(dst, l, 0, from, -1)
		t.markLeaf(dst, l, max(from, to), l.n, -1)
	}
}

// part returns the indexes [from, to) of the entries of l that are in s.
func (l *leaf) part(s span) (from, to int) {
	if l.n == 0 {
		return 0, 0
	}
	from, to = l.find(s.Lo), l.n
	if l.e[l.n-1].Hash > s.Last {
		to = l.find(s.Last + 1)
	}
	return from, to
}

// rank returns the position of the entry of s that has k entries of s before it. k must be
// less than the number of entries in s.
func (t *Tree) rank(s span, k uint64) uint64 {
	k += t.below(s.Lo, exclusive).Count
	x := t.root
	for level := t.height; ; level-- {
		i := 0
		for ; i < x.n-1 && k >= x.totals[i].Count; i++ {
			k -= x.totals[i].Count
		}
		if level == 1 {
			return x.leaves[i].e[k].Hash
		}
		x = x.kids[i]
	}
}
