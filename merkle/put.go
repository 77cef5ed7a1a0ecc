package merkle

import (
	"github.com/distkit/distkit/internal/invariants"
	"github.com/distkit/distkit/merkle/internal/riblt"
)

// path is the path from the root to a leaf. It goes through child at[level] of
// nodes[level].
type path struct {
	nodes [maxHeight]*inner
	at    [maxHeight]uint8
}

// PutHash sets the version at position h. The version can be any digest that all replicas compute
// the same way.
//
// Compute h with distkit.Hash, or with distkit.Secret.Hash if the tree uses [WithSecret]. For
// integer keys, use the corresponding HashInteger, as package ring does.
func (t *Tree) PutHash(h, version uint64) {
	t.mustBeMade("Put")
	if t.root == nil {
		t.root = t.newInner(1)
		t.height = 1
		t.root.insert(0, part{leaf: t.newLeaf()})
	}
	var way path
	l := t.descend(&way, h)
	x := way.nodes[1]
	i := int(way.at[1])
	n := int(x.totals[i].Count)
	g := x.predict(i, h)
	at := l.e[g].Hash
	f := t.keying.one(h, version)
	// The leaf is rarely in the cache. While the processor waits for it, it can add the new entry to
	// the cells. This is too early if the node may be split.
	early := x.cells != nil && n < leafMax
	if early {
		t.patterns.Mark(x.cells[:], h, version, f.Lo, f.Hi, 1)
	}
	p := l.near(g, at, n, h)
	change := f
	if p < n && l.e[p].Hash == h {
		v := l.e[p].Version
		if v == version {
			if early {
				t.patterns.Mark(x.cells[:], h, version, f.Lo, f.Hi, -1)
			}
			return
		}
		old := t.keying.one(h, v)
		change.Sub(old)
		if x.cells != nil {
			t.patterns.Mark(x.cells[:], h, v, old.Lo, old.Hi, -1)
		}
		l.e[p].Version = version
	} else if n < leafMax {
		l.put(p, h, version)
	} else {
		t.putFull(&way, l, p, h, version)
	}
	if x := way.nodes[1]; !early && x.cells != nil {
		t.patterns.Mark(x.cells[:], h, version, f.Lo, f.Hi, 1)
	}
	t.changed(&way, change)
	if invariants.Enabled {
		invariants.Check("merkle.Tree", t.checkAround(h))
	}
}

// descend returns the leaf for h, and copies nodes on the path that t may not change.
func (t *Tree) descend(way *path, h uint64) *leaf {
	t.root = t.ownInner(t.root)
	x := t.root
	for level := t.height; ; level-- {
		i := x.find(h)
		way.nodes[level], way.at[level] = x, uint8(i)
		if level == 1 {
			if x.owned>>i&1 == 0 {
				x.leaves[i] = t.ownLeaf(x.leaves[i])
				x.owned |= 1 << i
			}
			return x.leaves[i]
		}
		kid := t.ownInner(x.kids[i])
		x.kids[i] = kid
		x = kid
	}
}

// changed adds the change in a leaf to the totals on the path to it.
func (t *Tree) changed(way *path, change total) {
	for level := 1; level <= t.height; level++ {
		way.nodes[level].totals[way.at[level]].Add(change)
	}
	t.total.Add(change)
}

// putFull splits the full leaf l and inserts an entry at index p of the old leaf.
// Afterwards the path leads to the half that has the entry. The totals do not include the
// entry yet.
func (t *Tree) putFull(way *path, l *leaf, p int, h, v uint64) {
	x, i := t.room(way, 1)
	m := leafMax / 2
	if p == leafMax && i == x.n-1 {
		m = leafMax - leafMin - 1 // if positions ascend, leave fuller leaves behind
	}
	r := t.newLeaf()
	r.n = copy(r.e[:], l.e[m:l.n])
	l.n = m
	right := part{leaf: r, key: r.e[0].Hash, total: r.sum(t.keying)}
	x.totals[i].Sub(right.total)
	x.insert(i+1, right)
	if p > m {
		way.at[1]++
		r.put(p-m, h, v)
		return
	}
	l.put(p, h, v)
}

// room returns the node on the path at the given level and the index of the path's child in
// it. If the node is full, room splits it first, so that it can take one more child.
func (t *Tree) room(way *path, level int) (x *inner, i int) {
	x, i = way.nodes[level], int(way.at[level])
	if x.n < innerMax {
		return x, i
	}
	if level == t.height {
		t.root = t.newInner(level + 1)
		t.root.insert(0, part{level: level, inner: x, total: t.total})
		t.height++
		way.nodes[level+1], way.at[level+1] = t.root, 0
	}
	parent, at := t.room(way, level+1)
	m := innerMax / 2
	if i == innerMax-1 && at == parent.n-1 {
		m = innerMax - innerMin // as in putFull
	}
	right := t.divide(x, level, m)
	parent.totals[at].Sub(right.total)
	parent.insert(at+1, right)
	if i < m {
		return x, i
	}
	way.at[level+1]++
	way.nodes[level], way.at[level] = right.inner, uint8(i-m)
	return right.inner, i - m
}

// divide moves the children of x from m on into a new node and returns it.
func (t *Tree) divide(x *inner, level, m int) part {
	r := t.newInner(level)
	r.n = copy(r.keys[:], x.keys[m:x.n])
	copy(r.totals[:], x.totals[m:x.n])
	if level == 1 {
		copy(r.leaves[:], x.leaves[m:x.n])
		clear(x.leaves[m:x.n])
	} else {
		copy(r.kids[:], x.kids[m:x.n])
		clear(x.kids[m:x.n])
	}
	x.empty(m)
	if x.cells != nil {
		t.divideCells(x, r)
	}
	return part{level: level, inner: r, key: r.keys[0], total: r.sum()}
}

// divideCells splits the cells of x between x and r, which has taken over some children of
// x. It reads only the entries of the smaller node.
func (t *Tree) divideCells(x, r *inner) {
	if x.sum().Count < r.sum().Count {
		*r.cells, *x.cells = *x.cells, *r.cells
		x, r = r, x
	}
	for i := range r.n {
		t.markLeaf(r.cells[:], r.leaves[i], 0, r.leaves[i].n, 1)
	}
	riblt.Sub(x.cells[:], r.cells[:])
}

// markLeaf adds the entries [from, to) of l to dst, n times.
func (t *Tree) markLeaf(dst []riblt.Cell, l *leaf, from, to int, n int32) {
	for i := from; i < to; i++ {
		e := l.e[i]
		lo, hi := t.keying.fingerprint(e.Hash, e.Version)
		t.patterns.Mark(dst, e.Hash, e.Version, lo, hi, n)
	}
}
