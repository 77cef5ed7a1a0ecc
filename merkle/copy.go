package merkle

// Clone returns a compact copy of t with the same entries, options and secret. It takes
// O(n) time and shares no memory with t. [Tree.Snapshot] is faster. Prefer Clone only for a
// copy that you keep long after t has changed.
func (t *Tree) Clone() *Tree {
	if t.keying == nil {
		return new(Tree)
	}
	c := newTree(t.keying, t.hasSketches)
	c.copyFrom(t)
	return c
}

// copyFrom copies the entries of o into t, which must be empty.
func (t *Tree) copyFrom(o *Tree) {
	b := t.newBuilder(o.Len())
	o.walk(everything, func(h, v uint64) bool {
		b.add(h, v)
		return true
	})
	b.finish()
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
	case !t.keying.equal(other.keying) || t.hasSketches != other.hasSketches || t.total != other.total:
		return false
	}
	return t.root == other.root || t.walk(everything, func(h, v uint64) bool {
		w, ok := other.Get(h)
		return ok && w == v
	})
}

// Reset removes all entries. The tree keeps its options and its secret.
func (t *Tree) Reset() { t.setRoot(subtree{}) }

// moveFrom replaces t's entries and options with those of from, which must not be used afterward.
func (t *Tree) moveFrom(from *Tree) {
	t.keying = from.keying
	t.patterns = from.patterns
	t.hasSketches = from.hasSketches
	t.root = from.root
	t.height = from.height
	t.total = from.total
	t.owner.Store(from.owner.Load())
}
