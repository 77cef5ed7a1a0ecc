package tlog_test

import (
	"math/rand/v2"
	"testing"

	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/merkle/tlog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Check the batch proof for every set of indexes in every tree of up to 8 entries.
func TestBatchExhaustive(t *testing.T) {
	const maxSize = 8
	l, d := newLogAndReference(maxSize)
	for size := 1; size <= maxSize; size++ {
		for set := 1; set < 1<<size; set++ {
			var indexes []uint64
			var leaves []merkle.Hash
			for i := range size {
				if set>>i&1 == 1 {
					indexes, leaves = append(indexes, uint64(i)), append(leaves, d[i])
				}
			}
			proof := must(l.Batch(uint64(size), indexes...))
			require.Equal(t, d[:size].batch(0, func(i int) bool { return set>>i&1 == 1 }), proof)
			root := d[:size].mth()
			verify := func(p []merkle.Hash) error {
				return tlog.VerifyBatch(root, uint64(size), indexes, leaves, p)
			}
			require.NoError(t, verify(proof))
			requireMutationsRejected(t, proof, verify)
			requireMutationsRejected(t, leaves, func(p []merkle.Hash) error {
				return tlog.VerifyBatch(root, uint64(size), indexes, p, proof)
			})
		}
	}
}

// A batch proof for 300 entries must be less than half the total size of the individual proofs.
func TestLargeBatch(t *testing.T) {
	const n, k = 20_000, 300
	l, d := newLogAndReference(n)
	rnd := rand.New(rand.NewPCG(1, 2))
	picked := map[uint64]bool{}
	for len(picked) < k {
		picked[rnd.Uint64N(n)] = true
	}
	var indexes []uint64
	var leaves []merkle.Hash
	for i := range uint64(n) {
		if picked[i] {
			indexes, leaves = append(indexes, i), append(leaves, d[i])
		}
	}
	proof := must(l.Batch(n, indexes...))
	require.Equal(t, d.batch(0, func(i int) bool { return picked[uint64(i)] }), proof)
	require.NoError(t, tlog.VerifyBatch(l.Root(), n, indexes, leaves, proof))
	single := 0
	for _, i := range indexes {
		single += len(must(l.Inclusion(i, n)))
	}
	require.Less(t, float64(len(proof))/float64(single), 0.5)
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
