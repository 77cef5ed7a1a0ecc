package compat

import (
	"slices"
	"testing"

	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/merkle/blob"
	"github.com/distkit/distkit/merkle/smt"
	"github.com/distkit/distkit/merkle/tlog"
	"github.com/stretchr/testify/require"
)

// proofSubjects returns the subjects for Merkle proofs. Clients store proofs along with trusted
// roots, so later versions must still be able to verify them.
func proofSubjects() []subject {
	entry := func(i int) []byte { return []byte(key(i)) }
	log := func() *tlog.Log {
		l := tlog.NewLog()
		for i := range 21 {
			l.Append(entry(i))
		}
		return l
	}
	chunks := func() *blob.Blob {
		b := must(blob.New(blob.WithChunkSize(1024)))
		must(b.Write(content(9000)))
		return b
	}
	list := []subject{
		hashesSubject("merkle/proof-of-inclusion", func() (merkle.Hash, []merkle.Hash) {
			l := log()
			return l.Root(), must(l.Inclusion(9, 21))
		}, func(root merkle.Hash, proof []merkle.Hash) error {
			return tlog.VerifyInclusion(root, 21, 9, tlog.LeafHash(entry(9)), proof)
		}),
		hashesSubject("merkle/proof-of-consistency", func() (merkle.Hash, []merkle.Hash) {
			l := log()
			return must(l.RootAt(13)), must(l.Consistency(13, 21))
		}, func(root merkle.Hash, proof []merkle.Hash) error {
			return tlog.VerifyConsistency(root, 13, log().Root(), 21, proof)
		}),
		hashesSubject("merkle/proof-of-a-batch", func() (merkle.Hash, []merkle.Hash) {
			l := log()
			return l.Root(), must(l.Batch(21, 2, 3, 17))
		}, func(root merkle.Hash, proof []merkle.Hash) error {
			leaves := []merkle.Hash{tlog.LeafHash(entry(2)), tlog.LeafHash(entry(3)), tlog.LeafHash(entry(17))}
			return tlog.VerifyBatch(root, 21, []uint64{2, 3, 17}, leaves, proof)
		}),
		hashesSubject("merkle/proof-of-a-subtree", func() (merkle.Hash, []merkle.Hash) {
			l := log()
			return must(l.SubtreeRoot(8, 13)), must(l.SubtreeConsistency(8, 13, 21))
		}, func(root merkle.Hash, proof []merkle.Hash) error {
			return tlog.VerifySubtreeConsistency(root, 8, 13, log().Root(), 21, proof)
		}),
		hashesSubject("merkle/proof-of-chunks", func() (merkle.Hash, []merkle.Hash) {
			b := chunks()
			return b.Sum().Root, must(b.Proof(3, 2))
		}, func(root merkle.Hash, proof []merkle.Hash) error {
			v := must(blob.NewVerifier(blob.Descriptor{ChunkSize: 1024, Size: 9000, Root: root}))
			return v.Verify(3, content(9000)[3*1024:5*1024], proof)
		}),
	}
	for name, i := range map[string]int{"present": 7, "absent": 1004, "absent-beside-another": 1000, "absent-from-nothing": -1} {
		list = append(list, mapProof("merkle/map-proof-"+name, i))
	}
	return list
}

// hashesSubject returns a subject that is encoded as a root hash followed by the proof's hashes.
func hashesSubject(name string, prove func() (merkle.Hash, []merkle.Hash), verify func(root merkle.Hash, proof []merkle.Hash) error) subject {
	return subject{
		name: name,
		write: func(*testing.T) []byte {
			root, proof := prove()
			encoded := root[:]
			for _, h := range proof {
				encoded = append(encoded, h[:]...)
			}
			return encoded
		},
		query: func(t *testing.T, encoded []byte, out *queryResults) {
			var hashes []merkle.Hash
			for h := range slices.Chunk(encoded, merkle.HashSize) {
				hashes = append(hashes, merkle.Hash(h))
			}
			out.add("root", hashes[0])
			out.add("verifies", verify(hashes[0], hashes[1:]) == nil)
			hashes[1][0]++
			require.ErrorIs(t, verify(hashes[0], hashes[1:]), merkle.ErrProof)
		},
	}
}

// mapProof returns a subject that is encoded as the root of a 50-key sparse Merkle tree followed by
// the proof for key i. If i is negative, the tree is empty.
func mapProof(name string, i int) subject {
	return subject{
		name: name,
		write: func(*testing.T) []byte {
			m := smt.New()
			for j := range 50 {
				if i >= 0 {
					m.Set([]byte(key(j)), []byte("value"))
				}
			}
			root := m.Root()
			return must(m.Prove([]byte(key(i))).AppendBinary(root[:]))
		},
		query: func(t *testing.T, encoded []byte, out *queryResults) {
			root, k := merkle.Hash(encoded[:merkle.HashSize]), []byte(key(i))
			var p smt.Proof
			require.NoError(t, p.UnmarshalBinary(encoded[merkle.HashSize:]))
			out.add("root", root)
			out.add("other leaf", p.OtherLeaf())
			out.add("present", p.VerifyPresent(root, k, []byte("value")) == nil)
			out.add("present with another value", p.VerifyPresent(root, k, []byte("other")) == nil)
			out.add("absent", p.VerifyAbsent(root, k) == nil)
		},
	}
}
