package smt

import (
	"fmt"

	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/merkle/internal/merklehash"
)

// checkAround checks m after a change at path. It checks the nodes on the path, or the
// whole map when a full check is due.
func (m *Map) checkAround(path *merkle.Hash) error {
	m.family.mu.Lock() // a snapshot may be computing hashes
	defer m.family.mu.Unlock()
	if m.checks.Due(m.len) {
		return m.checkInvariants()
	}
	h := merklehash.Get()
	defer h.Put()
	from := 0
	for n := m.root; n != nil; n = n.child[n.side(path)] {
		if err := n.check(h, from); err != nil {
			return err
		}
		if n.isLeaf() || n.unread() {
			break
		}
		from = int(n.bit) + 1
	}
	return nil
}

// checkInvariants checks every node and the number of leaves. The caller holds the
// family's lock.
func (m *Map) checkInvariants() error {
	h := merklehash.Get()
	defer h.Put()
	settled := m.root != nil && m.pending.Load() == 0
	leaves, err := m.root.checkBelow(h, 0, settled)
	switch {
	case err != nil:
		return err
	case leaves != m.len && !m.partial:
		return fmt.Errorf("map of %d keys has %d leaves", m.len, leaves)
	case settled && m.hash != m.root.hashAt(h, 0):
		return fmt.Errorf("the cached root is not the hash of the tree")
	}
	return nil
}

// checkBelow checks n and all nodes below it, and counts the leaves. If settled,
// all hashes must be known.
func (n *node) checkBelow(h *merklehash.Hasher, from int, settled bool) (leaves int, err error) {
	if n == nil {
		return 0, nil
	}
	if err := n.check(h, from); err != nil || n.isLeaf() || n.unread() {
		return 1, err
	}
	if settled && n.known != [2]bool{true, true} {
		return 0, fmt.Errorf("node at bit %d lacks hashes, but no changes are pending", n.bit)
	}
	for _, child := range n.child {
		below, err := child.checkBelow(h, int(n.bit)+1, settled)
		if err != nil {
			return 0, err
		}
		leaves += below
	}
	return leaves, nil
}

// check checks n, whose subtree begins at a depth, against its children.
func (n *node) check(h *merklehash.Hasher, from int) error {
	switch {
	case int(n.bit) < from || n.bit > depth:
		return fmt.Errorf("node branches at bit %d in a subtree that begins at %d", n.bit, from)
	case n.isLeaf() || n.unread():
		return nil
	}
	for side, child := range n.child {
		switch {
		case child == nil:
			return fmt.Errorf("node at bit %d has no child %d", n.bit, side)
		case shared(&child.path, &n.path, int(n.bit)) < int(n.bit) || n.side(&child.path) != byte(side):
			return fmt.Errorf("child %d of the node at bit %d has a path of another subtree", side, n.bit)
		case !n.known[side]:
		case !child.isLeaf() && child.known != [2]bool{true, true}:
			return fmt.Errorf("node at bit %d has a hash of child %d, which lacks hashes itself", n.bit, side)
		case n.hash[side] != child.hashAt(h, int(n.bit)+1):
			return fmt.Errorf("node at bit %d has a wrong hash of child %d", n.bit, side)
		}
	}
	return nil
}
