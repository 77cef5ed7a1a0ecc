//go:build invariants

package blob

import (
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/require"
)

func TestInvariantsDetectCorruption(t *testing.T) {
	const chunks = 200
	for want, corrupt := range map[string]func(b *Blob){
		"node 3 at level 2 ":       func(b *Blob) { b.levels[2][3][0]++ },
		"node 2 at level 1 ":       func(b *Blob) { b.levels[0][5][0]++ },
		"level 3 has 24 nodes":     func(b *Blob) { b.levels[3] = b.levels[3][:24] },
		"bytes in 201 chunks of 1": func(b *Blob) { b.size++ },
	} {
		t.Run(want, func(t *testing.T) {
			b, err := New(WithChunkSize(minChunk))
			require.NoError(t, err)
			_, _ = b.Write(make([]byte, chunks*minChunk))
			corrupt(b)
			testkit.BreaksInvariant(t, want, func() {
				for range chunks / 15 {
					_, _ = b.Write(make([]byte, minChunk))
				}
			})
		})
	}
}

func TestVerifierInvariantsDetectCorruption(t *testing.T) {
	const chunks = 70
	data := make([]byte, chunks*minChunk)
	b, err := New(WithChunkSize(minChunk))
	require.NoError(t, err)
	_, _ = b.Write(data)
	for want, corrupt := range map[string]func(v *Verifier){
		"is not the hash of its children": func(v *Verifier) { v.known[pageKey{}].hashes[1][0]++ },
		"but not its parent":              func(v *Verifier) { v.forget(1, 0) },
		"but not its sibling":             func(v *Verifier) { v.forget(0, 1) },
		"chunks are verified, but ":       func(v *Verifier) { v.have++ },
		"but its hash is not known": func(v *Verifier) {
			v.known[pageKey{}].have[0] |= 1 << 4
			v.have++
		},
		"but is not in the tree": func(v *Verifier) { v.set(0, chunks, b.Sum().Root) },
	} {
		t.Run(want, func(t *testing.T) {
			v, err := NewVerifier(b.Sum())
			require.NoError(t, err)
			verify := func(chunk uint64) {
				proof, err := b.ProofFor(chunk, v.Known)
				require.NoError(t, err)
				require.NoError(t, v.Verify(chunk, data[:minChunk], proof))
			}
			verify(0)
			verify(40)
			corrupt(v)
			testkit.BreaksInvariant(t, want, func() {
				for i := range uint64(chunks) {
					verify(chunks - 1 - i) // start at the end, away from the corruption
				}
			})
		})
	}
}

func (v *Verifier) forget(level int, i uint64) {
	key, slot := locate(level, i)
	v.known[key].known[slot/64] &^= 1 << (slot % 64)
}
