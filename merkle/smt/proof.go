package smt

import (
	"crypto/sha256"
	"fmt"
	"math/bits"
	"slices"

	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/merkle/internal/merklehash"
)

// Proof proves a key's value or absence to anyone who has the map's root. The zero Proof proves
// that a key is absent from the empty map.
type Proof struct {
	// Siblings holds up to 256 sibling hashes along the path, from the bottom up. An empty subtree
	// has the zero hash.
	Siblings []merkle.Hash

	// Other reports whether another key's leaf occupies the absent key's position. If so, OtherPath
	// and OtherValue are the hashes of that key and its value.
	Other                 bool        `json:",omitzero"`
	OtherPath, OtherValue merkle.Hash `json:",omitzero"`
}

// Prove returns a membership proof if key is present and a non-membership proof otherwise. It takes
// O(log n) time, plus any hashing pending since the last [Map.Root].
func (m *Map) Prove(key []byte) Proof {
	path := pathOf(key)
	return m.prove(&path)
}

func (m *Map) prove(path *merkle.Hash) Proof {
	m.rehash()
	var p Proof
	n := m.root
	if m.len > 1 { // proofs are rarely more than a few hashes longer than log2(m.len)
		p.Siblings = make([]merkle.Hash, 0, bits.Len(uint(m.len))+6)
	}
	for n != nil && !n.isLeaf() {
		at := int(n.bit)
		if at > len(p.Siblings) { // n skips levels, so path may diverge above it
			at = commonPrefixLen(&n.path, path, at)
			p.padTo(at)
		}
		if at < int(n.bit) { // path diverges into an empty subtree, whose sibling contains n
			h := merklehash.Get()
			p.Siblings = append(p.Siblings, n.hashAt(h, at+1))
			h.Put()
			n = nil
			break
		}
		side := n.side(path)
		p.Siblings = append(p.Siblings, n.hash[1-side])
		n = n.child[side]
	}
	if n != nil && n.path != *path {
		p.Other = true
		p.OtherPath = n.path
		p.OtherValue = *n.value()
	}
	slices.Reverse(p.Siblings)
	return p
}

// padTo appends empty siblings until the proof reaches the given depth.
func (p *Proof) padTo(to int) {
	for len(p.Siblings) < to {
		p.Siblings = append(p.Siblings, empty)
	}
}

// OtherLeaf returns the 65-byte preimage of the leaf that occupies an absent key's position:
// 0x00 || path || SHA-256(value). It returns nil for a membership proof or if the key's subtree is
// empty. It corresponds to NonMembershipLeafData in celestiaorg/smt.
func (p Proof) OtherLeaf() []byte {
	if !p.Other {
		return nil
	}
	return slices.Concat([]byte{leafPrefix}, p.OtherPath[:], p.OtherValue[:])
}

// VerifyPresent checks that p proves that key maps to value under root, and returns
// [merkle.ErrProof] if not. It does not allocate for a valid proof.
func (p Proof) VerifyPresent(root merkle.Hash, key, value []byte) error {
	if p.Other {
		return fmt.Errorf("smt: proof shows absence, not presence: %w", merkle.ErrProof)
	}
	path, v := merkle.Hash(sha256.Sum256(key)), merkle.Hash(sha256.Sum256(value))
	h := merklehash.Get()
	defer h.Put()
	return p.verifyPath(h, root, hashLeaf(h, &path, &v), &path)
}

// VerifyAbsent checks that p proves that key is absent under root, and returns [merkle.ErrProof] if
// not. It does not allocate for a valid proof. A zero root denotes the empty map, from which every
// key is absent.
func (p Proof) VerifyAbsent(root merkle.Hash, key []byte) error {
	path := merkle.Hash(sha256.Sum256(key))
	h := merklehash.Get()
	defer h.Put()
	if !p.Other {
		return p.verifyPath(h, root, empty, &path)
	}
	switch common := commonPrefixLen(&p.OtherPath, &path, depth); {
	case common == depth:
		return fmt.Errorf("smt: absence proof contains the key's own leaf: %w", merkle.ErrProof)
	case common < len(p.Siblings):
		return fmt.Errorf("smt: the leaf in the proof shares %d bits with the path of the key, want at least %d: %w", common, len(p.Siblings), merkle.ErrProof)
	}
	return p.verifyPath(h, root, hashLeaf(h, &p.OtherPath, &p.OtherValue), &path)
}

// verifyPath hashes up from sum, the hash of the subtree where the proof ends on path, and checks
// that the result is root.
func (p Proof) verifyPath(h *merklehash.Hasher, root, sum merkle.Hash, path *merkle.Hash) error {
	if len(p.Siblings) > depth {
		return fmt.Errorf("smt: proof of %d siblings, want at most %d: %w", len(p.Siblings), depth, merkle.ErrProof)
	}
	for i := range p.Siblings {
		sum = hashParent(h, &sum, &p.Siblings[i], path, len(p.Siblings)-1-i)
	}
	if sum != root {
		return fmt.Errorf("smt: proof is for a map with the root %v, want %v: %w", sum, root, merkle.ErrProof)
	}
	return nil
}
