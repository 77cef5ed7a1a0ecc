package tlog_test

import (
	"errors"
	"math"
	"testing"

	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/merkle/tlog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Every kind of proof must fail to verify if any bit of a root, leaf hash or proof hash is flipped.
func TestVerifyFlippedBits(t *testing.T) {
	l, d := newLogAndReference(700)
	root, old, sub := l.Root(), must(l.RootAt(300)), must(l.SubtreeRoot(512, 700))
	for what, valid := range map[string]struct {
		hashes []merkle.Hash // roots and leaves, then the proof
		verify func([]merkle.Hash) error
	}{
		"inclusion": {
			append([]merkle.Hash{root, d[300]}, must(l.Inclusion(300, 700))...),
			func(h []merkle.Hash) error { return tlog.VerifyInclusion(h[0], 700, 300, h[1], h[2:]) },
		},
		"consistency": {
			append([]merkle.Hash{root, old}, must(l.Consistency(300, 700))...),
			func(h []merkle.Hash) error { return tlog.VerifyConsistency(h[1], 300, h[0], 700, h[2:]) },
		},
		"subtree inclusion": {
			append([]merkle.Hash{sub, d[600]}, must(l.SubtreeInclusion(512, 700, 600))...),
			func(h []merkle.Hash) error { return tlog.VerifySubtreeInclusion(h[0], 512, 700, 600, h[1], h[2:]) },
		},
		"subtree consistency": {
			append([]merkle.Hash{root, must(l.SubtreeRoot(512, 650))}, must(l.SubtreeConsistency(512, 650, 700))...),
			func(h []merkle.Hash) error { return tlog.VerifySubtreeConsistency(h[1], 512, 650, h[0], 700, h[2:]) },
		},
		"batch": {
			append([]merkle.Hash{root, d[3], d[699]}, must(l.Batch(700, 3, 699))...),
			func(h []merkle.Hash) error {
				return tlog.VerifyBatch(h[0], 700, []uint64{3, 699}, h[1:3], h[3:])
			},
		},
	} {
		require.NoError(t, valid.verify(valid.hashes), what)
		for i := range valid.hashes {
			for bit := range 256 {
				valid.hashes[i][bit/8] ^= 1 << (bit % 8)
				require.ErrorIs(t, valid.verify(valid.hashes), merkle.ErrProof, "%s: bit %d of hash %d", what, bit, i)
				valid.hashes[i][bit/8] ^= 1 << (bit % 8)
			}
		}
	}
}

// A zero root usually means that the caller forgot to set it, so every proof must be rejected, even
// if the leaf hash is also zero.
func TestVerifyZeroRoot(t *testing.T) {
	zero := merkle.Hash{}
	assert.ErrorIs(t, tlog.VerifyInclusion(zero, 1, 0, zero, nil), merkle.ErrProof)
	assert.ErrorIs(t, tlog.VerifyConsistency(zero, 5, zero, 5, nil), merkle.ErrProof)
	assert.ErrorIs(t, tlog.VerifySubtreeInclusion(zero, 0, 1, 0, zero, nil), merkle.ErrProof)
	assert.ErrorIs(t, tlog.VerifySubtreeConsistency(zero, 0, 4, zero, 4, nil), merkle.ErrProof)
	assert.ErrorIs(t, tlog.VerifyBatch(zero, 1, []uint64{0}, []merkle.Hash{zero}, nil), merkle.ErrProof)
}

// Extreme sizes and indexes must cause an error rather than an overflow or an infinite loop.
func TestExtremeSizes(t *testing.T) {
	h, long := merkle.Hash{1}, make([]merkle.Hash, 70)
	extremes := []uint64{0, 1, 2, 3, math.MaxInt64 - 1, math.MaxInt64, 1 << 63, 1<<63 + 1, math.MaxUint64 - 1, math.MaxUint64}
	for _, a := range extremes {
		for _, b := range extremes {
			for n := range 70 {
				p := long[:n]
				requireRejected := func(err error) {
					require.True(t, errors.Is(err, merkle.ErrProof) || errors.Is(err, merkle.ErrRange), "%d %d %d: %v", a, b, n, err)
				}
				requireRejected(tlog.VerifyInclusion(h, a, b, merkle.Hash{2}, p))
				requireRejected(tlog.VerifyConsistency(h, a, merkle.Hash{2}, b, p))
				requireRejected(tlog.VerifySubtreeInclusion(h, 0, a, b, merkle.Hash{2}, p))
				requireRejected(tlog.VerifySubtreeConsistency(h, a, b, merkle.Hash{2}, math.MaxUint64, p))
				requireRejected(tlog.VerifyBatch(h, a, []uint64{b}, []merkle.Hash{{2}}, p))
			}
		}
	}
	// The longest possible proof has 64 hashes, as for the first of 2^64-1 entries.
	root := merkle.Hash{2}
	for range 64 {
		root = referenceNode(root, merkle.Hash{9})
	}
	assert.ErrorIs(t, tlog.VerifyInclusion(root, math.MaxUint64, 0, merkle.Hash{2}, make([]merkle.Hash, 64)), merkle.ErrProof)
}
