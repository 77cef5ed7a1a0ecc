package tlog_test

import (
	"encoding/binary"
	"errors"
	"math"
	"testing"

	"github.com/distkit/distkit/internal/testkit"
	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/merkle/tlog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Leaves and inner nodes are hashed with different prefixes, so an attacker who controls the
// entries cannot construct a two-entry log with the same root as a four-entry log.
func TestSecondPreimage(t *testing.T) {
	_, d := newLogAndReference(4)
	left, right := referenceNode(d[0], d[1]), referenceNode(d[2], d[3])
	forged := tlog.NewLog()
	for _, pair := range [][2]merkle.Hash{{d[0], d[1]}, {d[2], d[3]}} {
		forged.Append(append(pair[0][:], pair[1][:]...))
	}
	assert.NotEqual(t, d.mth(), forged.Root())
	// Given the wrong size (2), VerifyInclusion accepts an inner node as a leaf hash. This is why
	// verifiers must compute leaf hashes from the entries themselves.
	assert.NoError(t, tlog.VerifyInclusion(d.mth(), 2, 0, left, []merkle.Hash{right}))
	assert.NotEqual(t, left, tlog.LeafHash(append(d[0][:], d[1][:]...)))
}

// Trees that pad a level by duplicating the last leaf give [A,B,C] and [A,B,C,C] the same root
// (CVE-2012-2459). A Log must not.
func TestDuplicateLastLeaf(t *testing.T) {
	three, four := tlog.NewLog(), tlog.NewLog()
	for _, e := range []string{"A", "B", "C"} {
		three.Append([]byte(e))
		four.Append([]byte(e))
	}
	four.Append([]byte("C"))
	assert.NotEqual(t, three.Root(), four.Root())
}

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

func TestMalformedBatchProofs(t *testing.T) {
	l, d := newLogAndReference(100)
	root, proof := l.Root(), must(l.Batch(100, 3, 50))
	for want, err := range map[string]error{
		"tlog: 1 leaves for 2 indexes: " + merkle.ErrProof.Error():                        tlog.VerifyBatch(root, 100, []uint64{3, 50}, d[3:4], proof),
		"tlog: index 3 follows 50, want ascending indexes: " + merkle.ErrRange.Error():    tlog.VerifyBatch(root, 100, []uint64{50, 3}, d[:2], proof),
		"tlog: batch has no indexes, want at least one: " + merkle.ErrRange.Error():       tlog.VerifyBatch(root, 100, nil, nil, nil),
		"tlog: index is 100, want a value in [0, 100): " + merkle.ErrRange.Error():        tlog.VerifyBatch(root, 100, []uint64{100}, d[:1], proof),
		"tlog: proof has the wrong number of hashes (0): " + merkle.ErrProof.Error():      tlog.VerifyBatch(root, 100, []uint64{3}, d[3:4], nil),
		"tlog: proof has the wrong number of hashes (200000): " + merkle.ErrProof.Error(): tlog.VerifyBatch(root, 100, []uint64{3}, d[3:4], make([]merkle.Hash, 200_000)),
		"tlog: proof has the wrong number of hashes (1): " + merkle.ErrProof.Error():      tlog.VerifyBatch(root, 1<<63, []uint64{3}, d[3:4], proof[:1]),
		"tlog: proof has the wrong number of hashes (11): " + merkle.ErrProof.Error():     tlog.VerifyInclusion(root, 100, 3, d[3], proof),
	} {
		assert.EqualError(t, err, want)
	}
}

func TestDecodeErrors(t *testing.T) {
	l, d := newLogAndReference(600)
	change := func(v interface {
		MarshalBinary() ([]byte, error)
		UnmarshalBinary([]byte) error
	}, at int, x uint64,
	) error {
		encoded := must(v.MarshalBinary())
		binary.LittleEndian.PutUint64(encoded[at:], x)
		return v.UnmarshalBinary(testkit.Resum(encoded))
	}
	assert.EqualError(t, change(l, 8, 599), "tlog: corrupt encoding: payload of 19200 bytes, want 32 for each of 599 entries")
	assert.EqualError(t, change(frontier(d, 3, 600), 8, 601), "tlog: corrupt encoding: begins with entry 601, but ends before entry 600")
	assert.EqualError(t, change(frontier(d, 3, 600), 8, 0), "tlog: corrupt encoding: payload of 352 bytes, want 4 hashes for entries [0, 600)")
}
