package blob_test

import (
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/merkle/blob"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A new verifier, which knows only the root, must accept any range of chunks with its proof.
func TestVerifyAllRanges(t *testing.T) {
	for name, f := range testFiles(t) {
		for first := range f.d.Chunks() {
			for n := uint64(1); n <= f.d.Chunks()-first; n++ {
				proof, data := must(f.b.Proof(first, n)), f.chunks(first, n)
				v := must(blob.NewVerifier(f.d))
				require.NoError(t, v.Verify(first, data, proof), "%s: %d from %d", name, n, first)
				for i := range f.d.Chunks() {
					require.Equal(t, i >= first && i < first+n, v.Have(i))
				}
				if n == 1 {
					require.Equal(t, proof, must(f.b.ProofFor(first, nil)))
				}
			}
		}
	}
}

// Download chunks in random order, using proofs that omit the hashes the verifier already knows.
// The whole download must need at most two hashes per chunk.
func TestVerifyOutOfOrder(t *testing.T) {
	for name, f := range testFiles(t) {
		for seed := range testkit.Seeds(t, uint64(5)) {
			rnd := rand.New(rand.NewPCG(seed, 1))
			v, hashes := must(blob.NewVerifier(f.d)), 0
			have := map[uint64]bool{}
			for _, i := range rnd.Perm(int(f.d.Chunks())) {
				chunk := uint64(i)
				proof := must(f.b.ProofFor(chunk, v.Known))
				hashes += len(proof)
				require.NoError(t, v.Verify(chunk, f.chunks(chunk, 1), proof), name)
				have[chunk] = true
				checkVerifier(t, f, v, have)
			}
			require.True(t, v.Done())
			require.LessOrEqual(t, hashes, 2*int(f.d.Chunks()))
		}
	}
}

// checkVerifier checks that v's state is consistent with having verified exactly the chunks in
// have.
func checkVerifier(t *testing.T, f testFile, v *blob.Verifier, have map[uint64]bool) {
	t.Helper()
	var missing []uint64
	last := int64(-2)
	for first, n := range v.Missing() {
		require.Greater(t, int64(first), last+1, "adjacent runs should be merged")
		require.NotZero(t, n)
		for i := range n {
			missing = append(missing, first+i)
		}
		last = int64(first + n - 1)
	}
	var want []uint64
	for i := range f.d.Chunks() {
		require.Equal(t, have[i], v.Have(i))
		if !have[i] {
			want = append(want, i)
		} else {
			require.True(t, v.Known(0, i))
		}
	}
	require.Equal(t, want, missing)
	require.Equal(t, len(want) == 0, v.Done())
	// If a node is known, its sibling and parent must be known too.
	width, level := f.d.Chunks(), 0
	for ; width > 1; level, width = level+1, (width+1)/2 {
		for i := range width {
			if v.Known(level, i) {
				require.True(t, v.Known(level+1, i/2))
				require.True(t, i^1 >= width || v.Known(level, i^1), "node %d at level %d is known but its sibling is not", i, level)
			}
		}
	}
	require.True(t, v.Known(level, 0), "the root should always be known")
	require.False(t, v.Known(level, 1), "the root has no sibling")
	require.False(t, v.Known(level+1, 0), "the root has no parent")
	require.False(t, v.Known(-1, 0), "negative level")
	require.False(t, v.Known(0, f.d.Chunks()), "chunk index out of range")
}

// A proof remains valid if the verifier learns more hashes after the proof was generated, as
// happens with concurrent requests. This applies to both full and abbreviated proofs.
func TestStaleProofs(t *testing.T) {
	for name, f := range testFiles(t) {
		v := must(blob.NewVerifier(f.d))
		var proofs [][]merkle.Hash
		for i := range f.d.Chunks() {
			proofs = append(proofs, must(f.b.ProofFor(i, v.Known)))
			if i%3 == 2 {
				require.NoError(t, v.Verify(i, f.chunks(i, 1), proofs[i]))
			}
		}
		for i, proof := range slices.Backward(proofs) {
			require.NoError(t, v.Verify(uint64(i), f.chunks(uint64(i), 1), proof), name)
			require.NoError(t, v.Verify(uint64(i), f.chunks(uint64(i), 1), must(f.b.Proof(uint64(i), 1))), name)
			require.NoError(t, v.Verify(uint64(i), f.chunks(uint64(i), 1), nil), "%s: a verified chunk should need no proof", name)
		}
		require.True(t, v.Done())
		require.NoError(t, v.Verify(0, f.data, nil))
	}
}

// A verifier can serve proofs to other verifiers while its own download is incomplete.
func TestVerifierProofFor(t *testing.T) {
	for name, f := range testFiles(t) {
		first, second := must(blob.NewVerifier(f.d)), must(blob.NewVerifier(f.d))
		for i := range f.d.Chunks() {
			_, err := first.ProofFor(i, nil)
			require.ErrorIs(t, err, merkle.ErrRange)
			require.NoError(t, first.Verify(i, f.chunks(i, 1), must(f.b.ProofFor(i, first.Known))))
			require.Equal(t, must(f.b.ProofFor(i, nil)), must(first.ProofFor(i, nil)), name)
			proof := must(first.ProofFor(i, second.Known))
			require.Equal(t, must(f.b.ProofFor(i, second.Known)), proof)
			require.NoError(t, second.Verify(i, f.chunks(i, 1), proof))
		}
		require.True(t, second.Done())
		_, err := first.ProofFor(f.d.Chunks(), nil)
		require.ErrorIs(t, err, merkle.ErrRange)
	}
}

// Four peers deliver chunks concurrently, and one of them sends corrupt data.
func TestConcurrentVerification(t *testing.T) {
	data := pattern(300 << 10)
	b, d := newBlob(t, data, blob.WithChunkSize(1<<10))
	f := testFile{data, b, d}
	v := must(blob.NewVerifier(d))
	var wg sync.WaitGroup
	for p := range uint64(4) {
		wg.Go(func() {
			for k := range d.Chunks() {
				i := (k*7 + p*71) % d.Chunks()
				proof, err := b.ProofFor(i, v.Known)
				assert.NoError(t, err)
				chunk := slices.Clone(f.chunks(i, 1))
				if p == 3 {
					chunk[k%1024] ^= 1
					assert.ErrorIs(t, v.Verify(i, chunk, proof), merkle.ErrProof)
					continue
				}
				assert.NoError(t, v.Verify(i, chunk, proof))
				for range v.Missing() {
					break
				}
				assert.True(t, v.Have(i))
			}
		})
	}
	wg.Wait()
	assert.True(t, v.Done())
}

// Use a blob large enough that the verifier needs multiple pages. Each page covers 256 chunks and 8
// levels.
func TestLargeBlob(t *testing.T) {
	const n = 70_000
	data := make([]byte, n<<10)
	for i := range n {
		data[i<<10], data[i<<10+1], data[i<<10+2] = byte(i), byte(i>>8), byte(i>>16)
	}
	b, d := newBlob(t, data, blob.WithChunkSize(1<<10))
	f := testFile{data, b, d}
	v := must(blob.NewVerifier(d))
	have := map[uint64]bool{}
	rnd := rand.New(rand.NewPCG(3, 4))
	for range testkit.Cases(t, 200) {
		i := rnd.Uint64N(n)
		require.NoError(t, v.Verify(i, f.chunks(i, 1), must(b.ProofFor(i, v.Known))))
		have[i] = true
	}
	missing := uint64(0)
	for _, k := range v.Missing() {
		missing += k
	}
	require.EqualValues(t, n-len(have), missing)
	require.NoError(t, v.Verify(60_000, f.chunks(60_000, 10_000), must(b.Proof(60_000, 10_000))))
	require.NoError(t, v.Verify(0, data, nil), "the complete blob should need no proof")
	require.True(t, v.Done())
	used := testkit.LiveBytes(func() any {
		v := must(blob.NewVerifier(d))
		require.NoError(t, v.Verify(0, data, nil))
		return v
	})
	require.Less(t, used, uint64(67*n))
}

// Verifying chunk 0 also reveals the hash of chunk 1. A run of both then needs no proof, but each
// chunk must match its own hash.
func TestVerifyRunWithKnownHashes(t *testing.T) {
	f := testFiles(t)["rfc/8"]
	v := must(blob.NewVerifier(f.d))
	require.NoError(t, v.Verify(0, f.chunks(0, 1), must(f.b.Proof(0, 1))))
	run := f.chunks(0, 2)
	for _, at := range []int{0, len(run) - 1} {
		corrupt := slices.Clone(run)
		corrupt[at] ^= 1
		require.ErrorIs(t, v.Verify(0, corrupt, nil), merkle.ErrProof, "byte %d", at)
	}
	require.NoError(t, v.Verify(0, run, nil))
}

// A chunk past the end does not affect the root, so only the length check can reject it.
func TestVerifyChunkPastEnd(t *testing.T) {
	const chunkSize = 1 << 10
	data := pattern(4 * chunkSize)
	_, d := newBlob(t, data[:3*chunkSize], blob.WithChunkSize(chunkSize))
	require.ErrorIs(t, must(blob.NewVerifier(d)).Verify(0, data, nil), merkle.ErrProof)
}
