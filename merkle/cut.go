package merkle

import "github.com/distkit/distkit/internal/invariants"

// Cut removes the entries in r from t and returns them as a new tree, in O(log n) time. Use it to
// transfer a range to a new owner without rehashing on either side.
func (t *Tree) Cut(r Range) *Tree {
	s := &Tree{keying: t.keying, patterns: t.patterns, sketched: t.sketched}
	s.owner.Store(newToken())
	if t.root == nil {
		return s
	}
	a, b, two := r.spans()
	if a == everything {
		s.become(t.whole())
		t.become(part{})
		return s
	}
	inside := a
	if two {
		inside = span{Lo: a.Last + 1, Last: b.Lo - 1} // the entries that stay in t
	}
	left, rest := t.split(t.whole(), inside.Lo)
	middle := rest
	right := part{}
	if inside.Last < everything.Last && !rest.empty() {
		middle, right = t.split(rest, inside.Last+1)
	}
	outside := t.concat(left, right)
	if two {
		middle, outside = outside, middle
	}
	t.become(outside)
	s.become(middle)
	if invariants.Enabled {
		invariants.Check("merkle.Tree", t.checkInvariants())
		invariants.Check("merkle.Tree", s.checkInvariants())
	}
	return s
}

// whole returns the content of t as a part.
func (t *Tree) whole() part {
	if t.root == nil {
		return part{}
	}
	return part{level: t.height, inner: t.root, total: t.total}
}

// become makes p the whole content of t.
func (t *Tree) become(p part) {
	if p.leaf != nil {
		x := t.newInner(1)
		x.insert(0, p)
		t.markPart(x, p)
		p = part{level: 1, inner: x, total: p.total}
	}
	t.root = p.inner
	t.height = p.level
	t.total = p.total
	if p.inner != nil {
		t.lower()
	}
}

// split divides p into the entries before h and the others. p must not be used afterwards.
func (t *Tree) split(p part, h uint64) (left, right part) {
	if p.leaf != nil {
		return t.splitLeaf(p, h)
	}
	x := t.ownInner(p.inner)
	i := x.find(h)
	kid := x.kid(i, p.level)
	var head, tail part
	if i+1 < x.n {
		tail = lone(t.divide(x, p.level, i+1))
	}
	if i > 0 {
		t.withoutLast(x)
		head = lone(part{level: p.level, inner: x, key: p.key, total: x.sum()})
	}
	left, right = t.split(kid, h)
	return t.concat(head, left), t.concat(right, tail)
}

// withoutLast drops the last child of x and subtracts it from the cells.
func (t *Tree) withoutLast(x *inner) {
	if x.cells != nil {
		t.markLeaf(x.cells[:], x.leaves[x.n-1], 0, x.leaves[x.n-1].n, -1)
	}
	x.drop(x.n - 1)
}

// lone returns p without the nodes at its top that have only one child.
func lone(p part) part {
	for p.inner != nil && p.inner.n == 1 {
		p = p.inner.kid(0, p.level)
	}
	return p
}

func (t *Tree) splitLeaf(p part, h uint64) (left, right part) {
	at := p.leaf.find(h)
	if at == 0 {
		return part{}, p
	}
	if at == p.leaf.n {
		return p, part{}
	}
	l, r := t.ownLeaf(p.leaf), t.newLeaf()
	r.n = copy(r.e[:], l.e[at:l.n])
	l.n = at
	right = part{leaf: r, key: r.e[0].Hash, total: r.sum(t.keying)}
	return part{leaf: l, key: p.key, total: p.total.Minus(right.total)}, right
}

// concat joins two parts. All positions of a are below those of b. The time depends on the
// difference of their levels, not on their sizes.
func (t *Tree) concat(a, b part) part {
	switch {
	case a.empty():
		return b
	case b.empty():
		return a
	}
	b.key = b.first()
	if a.level == b.level {
		return t.crown(t.fit(t.own(a), t.own(b)))
	}
	if a.level > b.level {
		a = t.own(a)
		over := t.graft(a.inner, a.level, b, atRight)
		a.total.Add(b.total)
		a.total.Sub(over.total)
		return t.crown(a, over)
	}
	b = t.own(b)
	over := t.graft(b.inner, b.level, a, atLeft)
	b.total.Add(a.total)
	b.total.Sub(over.total)
	return t.crown(b, over)
}

// crown returns a if b is empty, and otherwise a new node over a and b.
func (t *Tree) crown(a, b part) part {
	if b.empty() {
		return a
	}
	x := t.newInner(a.level + 1)
	x.insert(0, a)
	x.insert(1, b)
	total := a.total
	total.Add(b.total)
	t.markPart(x, a)
	t.markPart(x, b)
	return part{level: a.level + 1, inner: x, key: a.key, total: total}
}

// fit merges or balances two neighbors of equal level if one of them is too small. Both
// belong to t.
func (t *Tree) fit(a, b part) (part, part) {
	minSize := innerMin
	if a.leaf != nil {
		minSize = leafMin
	}
	if a.size() >= minSize && b.size() >= minSize {
		return a, b
	}
	return t.balance(a, b)
}

// The ends of a node, for graft.
const (
	atLeft  = false
	atRight = true
)

// graft adds p at the right or left end of x, which belongs to t and has a higher level. If
// x has to be split, graft returns its new right neighbor.
func (t *Tree) graft(x *inner, level int, p part, right bool) (over part) {
	if x.n == innerMax {
		over = t.divide(x, level, innerMax/2)
		if right {
			t.graft(over.inner, level, p, right)
			over.total.Add(p.total)
			return over
		}
	}
	i := 0
	if right {
		i = x.n - 1
	}
	kid := t.own(x.kid(i, level))
	var extra part
	switch {
	case level > p.level+1:
		extra = t.graft(kid.inner, level-1, p, right)
		kid.total.Add(p.total)
		kid.total.Sub(extra.total)
	case right:
		t.markPart(x, p)
		kid, extra = t.fit(kid, t.own(p))
	default:
		t.markPart(x, p)
		kid.key = kid.first()
		kid, extra = t.fit(t.own(p), kid)
	}
	x.set(i, kid)
	if !extra.empty() {
		x.insert(i+1, extra)
	}
	return over
}

// markPart adds the entries of p, if it is a leaf, to the cells of x.
func (t *Tree) markPart(x *inner, p part) {
	if x.cells != nil {
		t.markLeaf(x.cells[:], p.leaf, 0, p.leaf.n, 1)
	}
}
