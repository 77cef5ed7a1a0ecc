package smt

import (
	"fmt"

	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/merkle/internal/merklehash"
)

// checkPath checks m after a write to path. It checks the nodes along the path, or the whole map
// when a full check is due.
func (m *Map) checkPath(path *merkle.Hash) error {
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
		if n.isLeaf() || n.isStub() {
			break
		}
		from = int(n.bit) + 1
	}
	return nil
}

// checkInvariants checks every node and the number of leaves. The caller must hold m.family.mu.
func (m *Map) checkInvariants() error {
	h := merklehash.Get()
	defer h.Put()
	hashed := m.root != nil && m.pending.Load() == 0
	leaves, err := m.root.checkSubtree(h, 0, hashed)
	switch {
	case err != nil:
		return err
	case leaves != m.len && !m.partial:
		return fmt.Errorf("map of %d keys has %d leaves, want one per key", m.len, leaves)
	case hashed && m.hash != m.root.hashAt(h, 0):
		return fmt.Errorf("cached root hash is %v, but the tree hashes to %v", m.hash, m.root.hashAt(h, 0))
	}
	return nil
}

// checkSubtree checks n and its descendants, and returns the number of leaves. If hashed is set,
// every node's child hashes must be valid.
func (n *node) checkSubtree(h *merklehash.Hasher, from int, hashed bool) (leaves int, err error) {
	if n == nil {
		return 0, nil
	}
	if err := n.check(h, from); err != nil || n.isLeaf() || n.isStub() {
		return 1, err
	}
	if hashed && n.hashValid != [2]bool{true, true} {
		return 0, fmt.Errorf("node at bit %d lacks hashes, but no changes are pending", n.bit)
	}
	for _, child := range n.child {
		below, err := child.checkSubtree(h, int(n.bit)+1, hashed)
		if err != nil {
			return 0, err
		}
		leaves += below
	}
	return leaves, nil
}

// check checks that n is consistent with its children. from is the depth at which n's subtree
// starts.
func (n *node) check(h *merklehash.Hasher, from int) error {
	switch {
	case int(n.bit) < from || n.bit > depth:
		return fmt.Errorf("node branches at bit %d in a subtree that begins at bit %d, want %d to %d", n.bit, from, from, depth)
	case n.isLeaf() || n.isStub():
		return nil
	}
	for side, child := range n.child {
		switch {
		case child == nil:
			return fmt.Errorf("node at bit %d has no child %d", n.bit, side)
		case commonPrefixLen(&child.path, &n.path, int(n.bit)) < int(n.bit) || n.side(&child.path) != byte(side):
			return fmt.Errorf("child %d of the node at bit %d has path %v, which belongs in another subtree", side, n.bit, child.path)
		case !n.hashValid[side]:
		case !child.isLeaf() && child.hashValid != [2]bool{true, true}:
			return fmt.Errorf("node at bit %d caches a hash for child %d, which lacks hashes itself", n.bit, side)
		case n.hash[side] != child.hashAt(h, int(n.bit)+1):
			return fmt.Errorf("node at bit %d has a wrong hash of child %d", n.bit, side)
		}
	}
	return nil
}
