package merkle

import "github.com/distkit/distkit/internal/invariants"

// Nodes that are built all at once are filled to 90 %, so that they have room for a few
// entries before they are split.
const (
	leafFill  = leafMax * 9 / 10
	innerFill = innerMax * 9 / 10
)

// builder builds a tree from entries in ascending order, from the leaves up. It looks at
// each entry once and searches nothing.
type builder struct {
	t      *Tree
	leaves []part
	shares shares
	leaf   *leaf
	room   int // number of entries that leaf still gets
}

// shares distributes n things over a number of nodes, as evenly as possible.
type shares struct{ n, nodes int }

// divided spreads n things over nodes that take about fill each, or over one node if they fit.
func divided(n, fill, maxSize int) shares {
	if n <= maxSize {
		return shares{n, 1}
	}
	return shares{n, (n + fill - 1) / fill}
}

// next returns the number of things for the next node.
func (s *shares) next() int {
	k := (s.n + s.nodes - 1) / s.nodes
	s.n -= k
	s.nodes--
	return k
}

// builder returns a builder for n entries of t, which is empty.
func (t *Tree) builder(n int) *builder {
	b := &builder{t: t, shares: divided(n, leafFill, leafMax)}
	b.leaves = make([]part, 0, b.shares.nodes)
	return b
}

func (b *builder) add(h, v uint64) {
	if b.room == 0 {
		b.leaf = b.t.newLeaf()
		b.room = b.shares.next()
		b.leaves = append(b.leaves, part{leaf: b.leaf, key: h})
	}
	l := b.leaf
	one := b.t.keying.one(h, v)
	l.e[l.n] = entry{Hash: h, Version: v}
	l.n++
	b.room--
	b.leaves[len(b.leaves)-1].total.Add(one)
}

// done builds the inner nodes and makes the result the content of t.
func (b *builder) done() {
	nodes := b.leaves
	for level := 1; len(nodes) > 1; level++ {
		s := divided(len(nodes), innerFill, innerMax)
		above := make([]part, 0, s.nodes)
		for len(nodes) > 0 {
			k := s.next()
			above = append(above, b.t.over(nodes[:k], level))
			nodes = nodes[k:]
		}
		nodes = above
	}
	if len(nodes) == 1 {
		b.t.become(nodes[0])
	}
	if invariants.Enabled {
		invariants.Check("merkle.Tree", b.t.checkInvariants())
	}
}

// over returns a new node at the given level, with the given children.
func (t *Tree) over(kids []part, level int) part {
	x := t.newInner(level)
	x.n = len(kids)
	p := part{level: level, inner: x, key: kids[0].key}
	for i, kid := range kids {
		x.set(i, kid)
		t.markPart(x, kid)
		p.total.Add(kid.total)
	}
	return p
}
