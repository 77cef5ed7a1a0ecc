package blob_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/merkle/blob"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Verify must reject a modified chunk, proof or chunk index, and must not record any hashes from
// the rejected input.
func TestVerifyTamperedInput(t *testing.T) {
	for name, f := range testFiles(t) {
		rnd := rand.New(rand.NewPCG(5, 6))
		for first := range f.d.Chunks() {
			n := min(1+first%3, f.d.Chunks()-first)
			proof, data := must(f.b.Proof(first, n)), f.chunks(first, n)
			v := must(blob.NewVerifier(f.d))
			requireRejected := func(what string, chunk uint64, data []byte, proof []merkle.Hash) {
				t.Helper()
				require.ErrorIs(t, v.Verify(chunk, data, proof), merkle.ErrProof, "%s: %s", name, what)
				require.False(t, v.Done(), "%s: %s", name, what)
				require.False(t, v.Have(chunk), "%s: %s", name, what)
				require.False(t, f.d.Chunks() > 1 && v.Known(0, chunk), "%s: %s: hash of rejected chunk %d was recorded", name, what, chunk)
			}
			for range 5 {
				bad := slices.Clone(data)
				bit := rnd.IntN(8 * len(bad))
				bad[bit/8] ^= 1 << (bit % 8)
				requireRejected(fmt.Sprint("bit ", bit, " of the data"), first, bad, proof)
			}
			requireRejected("no data", first, nil, proof)
			requireRejected("truncated data", first, data[:len(data)-1], proof)
			requireRejected("extra data byte", first, append(slices.Clone(data), 0), proof)
			for i := range proof {
				bad := slices.Clone(proof)
				bad[i][rnd.IntN(32)] ^= 1 << rnd.IntN(8)
				requireRejected("flipped proof bit", first, data, bad)
				requireRejected("missing hash", first, data, slices.Delete(slices.Clone(proof), i, i+1))
				requireRejected("duplicated hash", first, data, slices.Insert(slices.Clone(proof), i, proof[i]))
				if bad = slices.Clone(proof); bad[0] != bad[i] {
					bad[0], bad[i] = bad[i], bad[0]
					requireRejected("swapped hashes", first, data, bad)
				}
			}
			requireRejected("extra hash", first, data, append(slices.Clone(proof), merkle.Hash{}))
			requireRejected("oversized proof", first, data, make([]merkle.Hash, 1000))
			for other := range f.d.Chunks() {
				if other != first {
					requireRejected("wrong chunk index", other, data, proof)
				}
			}
			require.ErrorIs(t, v.Verify(f.d.Chunks(), data, proof), merkle.ErrRange)
			require.ErrorIs(t, v.Verify(1<<64-1, data, proof), merkle.ErrRange)
			require.NoError(t, v.Verify(first, data, proof), "valid chunk should verify after the rejections")
		}
	}
}

// A verifier's memory use must not depend on the size that the descriptor claims, even 2^63-1
// bytes.
func TestHugeDescriptor(t *testing.T) {
	d := blob.Descriptor{ChunkSize: 1 << 10, Size: math.MaxInt64, Root: merkle.Hash{1}}
	used := testkit.AllocatedBytes(func() {
		v := must(blob.NewVerifier(d))
		for first, n := range v.Missing() {
			require.Zero(t, first)
			require.Equal(t, uint64(1<<53), n)
		}
		require.ErrorIs(t, v.Verify(1<<53-1, make([]byte, 1023), make([]merkle.Hash, 53)), merkle.ErrProof)
		require.ErrorIs(t, v.Verify(0, make([]byte, 1024), make([]merkle.Hash, 52)), merkle.ErrProof)
	})
	assert.Less(t, used, uint64(1<<20))
}

// Flipping any single bit of a chunk or its proof must make Verify fail.
func TestVerifyFlippedBits(t *testing.T) {
	b, d := newBlob(t, pattern(5000), blob.WithChunkSize(1<<10))
	v, data, proof := must(blob.NewVerifier(d)), pattern(5000)[4096:], must(b.Proof(4, 1))
	for bit := range 8 * len(data) {
		data[bit/8] ^= 1 << (bit % 8)
		require.ErrorIs(t, v.Verify(4, data, proof), merkle.ErrProof, "bit %d of the data", bit)
		data[bit/8] ^= 1 << (bit % 8)
	}
	for i := range proof {
		for bit := range 256 {
			proof[i][bit/8] ^= 1 << (bit % 8)
			require.ErrorIs(t, v.Verify(4, data, proof), merkle.ErrProof, "bit %d of hash %d", bit, i)
			proof[i][bit/8] ^= 1 << (bit % 8)
		}
	}
	require.NoError(t, v.Verify(4, data, proof))
}
