package merkle

import "unsafe"

// SizeBytes returns the tree's memory usage in bytes, including nodes shared with snapshots. It
// takes O(n/1000) time.
func (t *Tree) SizeBytes() int {
	n := int(unsafe.Sizeof(*t))
	if t.root != nil {
		n += t.root.sizeBytes(t.height)
	}
	return n
}

// sizeBytes returns the memory used by x and its descendants.
func (x *inner) sizeBytes(level int) int {
	n := int(unsafe.Sizeof(*x))
	if level == 1 {
		n += int(unsafe.Sizeof(*x.leaves)) + x.n*int(unsafe.Sizeof(leaf{}))
		if x.cells != nil {
			n += int(unsafe.Sizeof(*x.cells))
		}
		return n
	}
	n += int(unsafe.Sizeof(*x.children))
	if c := x.cachedSketch.Load(); c != nil {
		n += int(unsafe.Sizeof(*c))
	}
	for _, child := range x.children[:x.n] {
		n += child.sizeBytes(level - 1)
	}
	return n
}
