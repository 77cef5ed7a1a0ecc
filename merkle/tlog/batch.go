package tlog

import (
	"fmt"
	"math/bits"
	"slices"

	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/merkle/internal/merklehash"
)

// appendBatch appends the batch proof for indexes in the subtree [lo, hi): the hashes of the
// largest subtrees that contain none of the indexes, from left to right.
func (s *store) appendBatch(dst []merkle.Hash, indexes []uint64, lo, hi uint64) []merkle.Hash {
	if len(indexes) == 0 {
		return append(dst, s.hash(lo, hi))
	}
	if hi-lo == 1 {
		return dst
	}
	mid := lo + leftSize(hi-lo)
	cut, _ := slices.BinarySearch(indexes, mid)
	dst = s.appendBatch(dst, indexes[:cut], lo, mid)
	return s.appendBatch(dst, indexes[cut:], mid, hi)
}

// VerifyBatch verifies a [Log.Batch] proof that the log with the given root and size contains
// leaves at indexes. It takes at most 64 steps per index for any proof, and does not allocate for a
// valid one.
//
// It returns [merkle.ErrRange] if the indexes are out of range or not strictly ascending, and
// [merkle.ErrProof] if the proof is invalid or the number of leaves is wrong.
func VerifyBatch(root merkle.Hash, size uint64, indexes []uint64, leaves, proof []merkle.Hash) error {
	if err := checkIndexes(indexes, size); err != nil {
		return err
	}
	if len(leaves) != len(indexes) {
		return fmt.Errorf("tlog: %d leaves for %d indexes: %w", len(leaves), len(indexes), merkle.ErrProof)
	}
	if root.IsZero() {
		return errZero
	}
	b := batchVerifier{hasher: merklehash.Get(), leaves: leaves, proof: proof}
	defer b.hasher.Put()
	h := b.hash(indexes, 0, size)
	switch {
	case b.truncated || len(b.proof) > 0:
		return wrongLength(proof)
	case h != root:
		return fmt.Errorf("tlog: proof does not match root %v and the %d given leaves: %w", root, len(indexes), merkle.ErrProof)
	}
	return nil
}

// batchVerifier recomputes a root from a batch proof, consuming leaves and proof as it goes.
type batchVerifier struct {
	hasher        *merklehash.Hasher
	leaves, proof []merkle.Hash
	truncated     bool // the proof ran out of hashes
}

// hash returns the hash of the subtree [lo, hi), consuming the proof in the order that appendBatch
// produces it.
func (b *batchVerifier) hash(indexes []uint64, lo, hi uint64) merkle.Hash {
	if len(indexes) == 0 {
		return b.nextProofHash()
	}
	if hi-lo == 1 {
		h := b.leaves[0]
		b.leaves = b.leaves[1:]
		return h
	}
	if len(indexes) == 1 && complete(hi-lo) {
		return b.hashSingle(indexes[0]-lo, levelOf(hi-lo))
	}
	mid := lo + leftSize(hi-lo)
	cut, _ := slices.BinarySearch(indexes, mid)
	left := b.hash(indexes[:cut], lo, mid)
	right := b.hash(indexes[cut:], mid, hi)
	if b.truncated { // verification has already failed, so skip the hashing
		return merkle.Hash{}
	}
	return hashChildren(b.hasher, &left, &right)
}

// hashSingle is a fast path for the most common case of hash, a complete subtree with a single
// index. The proof lists the leaf's left siblings from the top down, followed by its right siblings
// from the bottom up.
func (b *batchVerifier) hashSingle(index uint64, levels int) merkle.Hash {
	h := b.leaves[0]
	b.leaves = b.leaves[1:]
	if len(b.proof) < levels {
		b.truncated = true
		return h
	}
	left := bits.OnesCount64(index) - 1
	right := left + 1
	for level := range levels {
		if index>>level&1 == 1 {
			h = hashChildren(b.hasher, &b.proof[left], &h)
			left--
		} else {
			h = hashChildren(b.hasher, &h, &b.proof[right])
			right++
		}
	}
	b.proof = b.proof[levels:]
	return h
}

func (b *batchVerifier) nextProofHash() merkle.Hash {
	if len(b.proof) == 0 {
		b.truncated = true
		return merkle.Hash{}
	}
	h := b.proof[0]
	b.proof = b.proof[1:]
	return h
}
