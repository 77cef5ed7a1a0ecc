package tlog_test

import (
	"fmt"
	"math/bits"
	"slices"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/merkle/tlog"
	"github.com/stretchr/testify/require"
)

// maxSize returns the largest tree size for the exhaustive tests. Even at full size, it is lower
// in an instrumented build, which hashes slowly.
func maxSize(t *testing.T) int {
	if testkit.Slow() {
		return 17
	}
	return testkit.Size(t, 17, 33)
}

// Check every inclusion proof in every tree up to maxSize. Each proof must match the RFC 9162
// algorithm, have the expected length, and verify. Removing, adding or changing a hash must
// invalidate it.
func TestInclusionExhaustive(t *testing.T) {
	l, d := newLogAndReference(maxSize(t))
	for size := 1; size <= maxSize(t); size++ {
		root := d[:size].mth()
		for i := range size {
			proof := must(l.Inclusion(uint64(i), uint64(size)))
			require.Equal(t, d[:size].path(i), proof)
			inner := bits.Len(uint(i ^ (size - 1)))
			require.Len(t, proof, inner+bits.OnesCount(uint(i>>inner)))
			verify := func(p []merkle.Hash) error {
				return tlog.VerifyInclusion(root, uint64(size), uint64(i), d[i], p)
			}
			require.NoError(t, verify(proof))
			requireMutationsRejected(t, proof, verify)
			for other := range maxSize(t) + 2 { // must fail for a different leaf, index or path shape
				if other != i {
					require.Error(t, tlog.VerifyInclusion(root, uint64(size), uint64(other), d[i], proof))
				}
				if other < size && other != i {
					require.ErrorIs(t, tlog.VerifyInclusion(root, uint64(size), uint64(i), d[other], proof), merkle.ErrProof)
				}
				if differs := other != size && pathBits(i, other) != pathBits(i, size); differs {
					require.Error(t, tlog.VerifyInclusion(root, uint64(other), uint64(i), d[i], proof))
				}
			}
		}
	}
}

// pathBits returns the sequence of left and right turns from index i to the root in a tree of n
// entries. An inclusion proof verifies for exactly those sizes that have the same sequence, which
// is why the size must come from the same trusted source as the root.
func pathBits(i, n int) string {
	switch {
	case i >= n:
		return "none"
	case n == 1:
		return ""
	}
	if k := splitPoint(n); i < k {
		return pathBits(i, k) + "l"
	} else {
		return pathBits(i-k, n-k) + "r"
	}
}

func TestConsistencyExhaustive(t *testing.T) {
	l, d := newLogAndReference(maxSize(t))
	for size := 1; size <= maxSize(t); size++ {
		root := d[:size].mth()
		for old := 1; old <= size; old++ {
			proof := must(l.Consistency(uint64(old), uint64(size)))
			require.Equal(t, d[:size].subproof(old, true), proof)
			verify := func(p []merkle.Hash) error {
				return tlog.VerifyConsistency(d[:old].mth(), uint64(old), root, uint64(size), p)
			}
			require.NoError(t, verify(proof))
			requireMutationsRejected(t, proof, verify)
			for other := range old {
				require.Error(t, tlog.VerifyConsistency(d[:old].mth(), uint64(other), root, uint64(size), proof), "wrong old size")
				require.Error(t, tlog.VerifyConsistency(d[:other].mth(), uint64(old), root, uint64(size), proof), "wrong old root")
				require.Error(t, tlog.VerifyConsistency(d[:old].mth(), uint64(old), d[:other].mth(), uint64(size), proof), "wrong new root")
			}
			forked := slices.Clone(d[:size])
			forked[old-1] = merkle.Hash{1}
			require.ErrorIs(t, tlog.VerifyConsistency(d[:old].mth(), uint64(old), forked.mth(), uint64(size), forked.subproof(old, true)), merkle.ErrProof, "forked log")
		}
	}
}

func TestSubtreeExhaustive(t *testing.T) {
	l, d := newLogAndReference(maxSize(t))
	for start := range maxSize(t) {
		for end := start; end <= maxSize(t); end++ {
			if start == end {
				require.Equal(t, tlog.EmptyRoot(), must(l.SubtreeRoot(uint64(start), uint64(end))))
				require.Empty(t, must(l.SubtreeConsistency(uint64(start), uint64(end), uint64(maxSize(t)))))
				require.NoError(t, tlog.VerifySubtreeConsistency(tlog.EmptyRoot(), uint64(start), uint64(end), d.mth(), uint64(maxSize(t)), nil))
				require.ErrorIs(t, tlog.VerifySubtreeConsistency(d.mth(), uint64(start), uint64(end), d.mth(), uint64(maxSize(t)), nil), merkle.ErrProof)
				require.ErrorIs(t, tlog.VerifySubtreeConsistency(tlog.EmptyRoot(), uint64(start), uint64(end), d.mth(), uint64(maxSize(t)), d[:1]), merkle.ErrProof)
				_, err := l.SubtreeInclusion(uint64(start), uint64(end), uint64(start))
				require.ErrorIs(t, err, merkle.ErrRange)
				continue
			}
			if !validSubtree(start, end) {
				_, err := l.SubtreeRoot(uint64(start), uint64(end))
				require.ErrorIs(t, err, merkle.ErrRange, "[%d, %d)", start, end)
				require.ErrorIs(t, tlog.VerifySubtreeInclusion(merkle.Hash{}, uint64(start), uint64(end), uint64(start), merkle.Hash{}, nil), merkle.ErrRange)
				require.ErrorIs(t, tlog.VerifySubtreeConsistency(merkle.Hash{}, uint64(start), uint64(end), merkle.Hash{}, uint64(maxSize(t)), nil), merkle.ErrRange)
				continue
			}
			sub := d[start:end].mth()
			require.Equal(t, sub, must(l.SubtreeRoot(uint64(start), uint64(end))))
			for i := start; i < end; i++ {
				proof := must(l.SubtreeInclusion(uint64(start), uint64(end), uint64(i)))
				require.Equal(t, d[start:end].path(i-start), proof)
				verify := func(p []merkle.Hash) error {
					return tlog.VerifySubtreeInclusion(sub, uint64(start), uint64(end), uint64(i), d[i], p)
				}
				require.NoError(t, verify(proof))
				requireMutationsRejected(t, proof, verify)
			}
			for size := end; size <= maxSize(t); size++ {
				proof := must(l.SubtreeConsistency(uint64(start), uint64(end), uint64(size)))
				require.Equal(t, d[:size].subtree(start, end, true), proof, "[%d, %d) of %d", start, end, size)
				verify := func(p []merkle.Hash) error {
					return tlog.VerifySubtreeConsistency(sub, uint64(start), uint64(end), d[:size].mth(), uint64(size), p)
				}
				require.NoError(t, verify(proof))
				requireMutationsRejected(t, proof, verify)
			}
		}
	}
}

// requireMutationsRejected checks that verify returns ErrProof when a valid list of hashes is
// modified by flipping a bit, removing or adding a hash, or swapping two hashes.
func requireMutationsRejected(t *testing.T, valid []merkle.Hash, verify func([]merkle.Hash) error) {
	t.Helper()
	requireRejected := func(what string, p []merkle.Hash) {
		t.Helper()
		if slices.Equal(p, valid) {
			return
		}
		require.ErrorIs(t, verify(p), merkle.ErrProof, what)
	}
	for i := range valid {
		for _, bit := range []int{0, 7, 100, 255} {
			p := slices.Clone(valid)
			p[i][bit/8] ^= 1 << (bit % 8)
			requireRejected(fmt.Sprintf("bit %d of hash %d", bit, i), p)
		}
		requireRejected(fmt.Sprint("without hash ", i), slices.Delete(slices.Clone(valid), i, i+1))
		requireRejected(fmt.Sprint("duplicated hash ", i), slices.Insert(slices.Clone(valid), i, valid[i]))
		p := slices.Clone(valid)
		p[0], p[i] = p[i], p[0]
		requireRejected(fmt.Sprint("swapped with hash ", i), p)
	}
	requireRejected("prepended zero hash", slices.Insert(slices.Clone(valid), 0, merkle.Hash{}))
	requireRejected("appended zero hash", append(slices.Clone(valid), merkle.Hash{}))
	requireRejected("empty list", nil)
	requireRejected("oversized list", make([]merkle.Hash, 200))
}
