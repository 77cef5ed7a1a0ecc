package merkle

import "unsafe"

// Clone returns a compact copy of t with the same entries, options and secret. It takes
// O(n) time and shares no memory with t. [Tree.Snapshot] is faster. Prefer Clone only for a
// copy that you keep long after t has changed.
func (t *Tree) Clone() *Tree {
	if t.keying == nil {
		return new(Tree)
	}
	c := newTree(t.keying, t.sketched)
	c.copyOf(t)
	return c
}

// copyOf copies the entries of o into t, which is empty.
func (t *Tree) copyOf(o *Tree) {
	b := t.builder(o.Len())
	o.walk(everything, func(h, v uint64) bool {
		b.add(h, v)
		return true
	})
	b.done()
}

// Equal reports whether t and other have the same entries, secret and options, so that
// their encodings are the same. It takes O(n log n) time at most, and less if the summaries
// differ.
func (t *Tree) Equal(other *Tree) bool {
	switch {
	case other == nil || (t.keying == nil) != (other.keying == nil):
		return false
	case t.keying == nil:
		return true
	case !t.keying.equal(other.keying) || t.sketched != other.sketched || t.total != other.total:
		return false
	}
	return t.root == other.root || t.walk(everything, func(h, v uint64) bool {
		w, ok := other.Get(h)
		return ok && w == v
	})
}

// Reset removes all entries. The tree keeps its options and its secret.
func (t *Tree) Reset() { t.become(part{}) }

// take moves the content of from into t. from must not be used afterwards.
func (t *Tree) take(from *Tree) {
	t.keying = from.keying
	t.patterns = from.patterns
	t.sketched = from.sketched
	t.root = from.root
	t.height = from.height
	t.total = from.total
	t.owner.Store(from.owner.Load())
}

// SizeBytes returns the tree's memory usage in bytes, including nodes shared with snapshots. It
// takes O(n/1000) time.
func (t *Tree) SizeBytes() int {
	n := int(unsafe.Sizeof(*t))
	if t.root != nil {
		n += t.root.size(t.height)
	}
	return n
}

// size returns the size in bytes of x, a node at the given level, and of all nodes below
// it.
func (x *inner) size(level int) int {
	n := int(unsafe.Sizeof(*x))
	if level == 1 {
		n += int(unsafe.Sizeof(*x.leaves)) + x.n*int(unsafe.Sizeof(leaf{}))
		if x.cells != nil {
			n += int(unsafe.Sizeof(*x.cells))
		}
		return n
	}
	n += int(unsafe.Sizeof(*x.kids))
	if c := x.summed.Load(); c != nil {
		n += int(unsafe.Sizeof(*c))
	}
	for _, kid := range x.kids[:x.n] {
		n += kid.size(level - 1)
	}
	return n
}
