package smt_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/merkle/smt"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// sampleProofs builds a map and returns its root along with keys and proofs of every kind:
// presence, absence ending at an empty subtree, and absence ending at another key's leaf. Each kind
// appears both with and without empty siblings.
func sampleProofs(t *testing.T) (root merkle.Hash, keys [][]byte, all []smt.Proof) {
	m := smt.New()
	for i := range 40 {
		m.Set(fmt.Append(nil, i), []byte("v"))
	}
	kinds := map[string]int{}
	for i := range 120 {
		p := m.Prove(fmt.Append(nil, i))
		kind := fmt.Sprint(i < 40, p.OtherLeaf() != nil, slices.Contains(p.Siblings, merkle.Hash{}))
		kinds[kind]++
		if kinds[kind] <= 3 {
			keys, all = append(keys, fmt.Append(nil, i)), append(all, p)
		}
	}
	require.Len(t, kinds, 6, "%v", kinds)
	return m.Root(), keys, all
}

// verdict reports whether p proves that key is present with the value "v", absent, both, or neither
// ("rejected").
func verdict(root merkle.Hash, key []byte, p smt.Proof) string {
	present, absent := p.VerifyPresent(root, key, []byte("v")), p.VerifyAbsent(root, key)
	switch {
	case present == nil && absent == nil:
		return "both"
	case present == nil:
		return "present"
	case absent == nil:
		return "absent"
	}
	return "rejected"
}

// A proof with a modified, missing or extra sibling must prove neither presence nor absence.
func TestTamperedSiblings(t *testing.T) {
	root, keys, all := sampleProofs(t)
	for k, p := range all {
		original := verdict(root, keys[k], p)
		require.NotEqual(t, "rejected", original)
		require.NotEqual(t, "both", original)
		requireRejected := func(what string, siblings []merkle.Hash) {
			t.Helper()
			bad := p
			bad.Siblings = siblings
			require.Equal(t, "rejected", verdict(root, keys[k], bad), what)
		}
		for i := range p.Siblings {
			for _, bit := range []int{0, 9, 255} {
				bad := slices.Clone(p.Siblings)
				bad[i][bit/8] ^= 1 << (bit % 8)
				requireRejected(fmt.Sprintf("bit %d of sibling %d", bit, i), bad)
			}
			requireRejected("missing sibling", slices.Delete(slices.Clone(p.Siblings), i, i+1))
			requireRejected("extra sibling", slices.Insert(slices.Clone(p.Siblings), i, merkle.Hash{}))
		}
		requireRejected("extra empty sibling at the top", append(slices.Clone(p.Siblings), merkle.Hash{}))
		requireRejected("no siblings", nil)
		requireRejected("256 empty siblings", make([]merkle.Hash, 256))
		requireRejected("too many siblings", make([]merkle.Hash, 257))
		requireRejected("far too many siblings", make([]merkle.Hash, 1<<16))
		require.Equal(t, "rejected", verdict(merkle.Hash{}, keys[k], p), "zero root")
	}
}

// Flipping any bit of an encoded proof must cause decoding or verification to fail. Truncating it
// must cause decoding to fail.
func TestProofFlippedBits(t *testing.T) {
	testkit.NotUnderRace(t)
	root, keys, all := sampleProofs(t)
	for k, p := range all {
		encoded := must(p.MarshalBinary())
		got := p
		for i := range encoded {
			require.ErrorIs(t, got.UnmarshalBinary(encoded[:i]), merkle.ErrCorrupt)
			for bit := range 8 {
				bad := bytes.Clone(encoded)
				bad[i] ^= 1 << bit
				var q smt.Proof
				if err := q.UnmarshalBinary(bad); err != nil {
					require.ErrorIs(t, err, merkle.ErrCorrupt)
					continue
				}
				require.Equal(t, bad, must(q.MarshalBinary()))
				require.Equal(t, "rejected", verdict(root, keys[k], q), "bit %d of byte %d", bit, i)
			}
		}
		require.ErrorIs(t, got.UnmarshalBinary(append(bytes.Clone(encoded), 0)), merkle.ErrCorrupt)
		require.Equal(t, p, got, "failed decoding should not modify the receiver")
	}
}

// An absence proof that ends at another key's leaf is valid only if that leaf lies on the path of
// the key being verified.
func TestVerifyAbsentWithWrongKey(t *testing.T) {
	root, keys, all := sampleProofs(t)
	rejections := map[string]bool{}
	for _, p := range all {
		for i, key := range keys {
			err := p.VerifyAbsent(root, key)
			if i < 40 && slices.Equal(p.Siblings, all[i].Siblings) {
				continue // both keys lead to the same node
			}
			if err != nil {
				require.ErrorIs(t, err, merkle.ErrProof)
				rejections[err.Error()[:20]] = true
			}
		}
	}
	assert.Contains(t, rejections, "smt: the leaf in the")
	m := smt.New()
	m.Set([]byte("a"), []byte("v"))
	p := m.Prove([]byte("b"))
	require.NoError(t, p.VerifyAbsent(m.Root(), []byte("b")))
	assert.ErrorContains(t, p.VerifyAbsent(m.Root(), []byte("a")), "smt: absence proof contains the key's own leaf")
	assert.ErrorContains(t, p.VerifyPresent(m.Root(), []byte("a"), []byte("v")), "smt: proof shows absence, not presence")
}

// No proof, whichever key it was created for, may show that a present key is absent.
func TestVerifyAbsentWithPresentKey(t *testing.T) {
	root, _, proofs := sampleProofs(t)
	for i, p := range proofs {
		for key := range 40 {
			require.ErrorIs(t, p.VerifyAbsent(root, fmt.Append(nil, key)), merkle.ErrProof, "proof %d, key %d", i, key)
		}
	}
}

// An attacker can construct a tree with a leaf in the wrong position. That leaf must not prove a
// key's absence, even though the proof hashes to the root.
func TestMisplacedLeaf(t *testing.T) {
	key := []byte("key")
	path, value := sum(key), sum([]byte("v"))
	for n := 1; n <= 256; n++ { // the leaf's path differs from the key's at bit n-1
		foreign := path
		foreign[(n-1)/8] ^= 0x80 >> ((n - 1) % 8)
		root := leaf{foreign, value}.hash()
		for at := n - 1; at >= 0; at-- { // hash up the key's path with empty siblings
			l, r := root, merkle.Hash{}
			if bit(path, at) == 1 {
				l, r = r, l
			}
			root = sum([]byte{1}, l[:], r[:])
		}
		encoded := append(binary.AppendUvarint([]byte{0, 1}, uint64(n)), make([]byte, (n+7)/8)...)
		encoded = slices.Concat(encoded, foreign[:], value[:])
		var p smt.Proof
		require.NoError(t, p.UnmarshalBinary(encoded))
		require.ErrorContains(t, p.VerifyAbsent(root, key), fmt.Sprintf("shares %d bits with the path of the key, want at least %d", n-1, n))
	}
}

func TestZeroProof(t *testing.T) {
	var p smt.Proof
	assert.NoError(t, p.VerifyAbsent(merkle.Hash{}, []byte("a")), "every key is absent from the empty map")
	assert.ErrorIs(t, p.VerifyPresent(merkle.Hash{}, []byte("a"), nil), merkle.ErrProof)
	assert.ErrorIs(t, p.VerifyAbsent(merkle.Hash{1}, []byte("a")), merkle.ErrProof)
	assert.Nil(t, p.OtherLeaf())
	assert.Equal(t, p, new(smt.Map).Prove([]byte("a")))
	assert.Equal(t, []byte{0, 0, 0}, must(p.MarshalBinary()))
}

func TestProofDecodeErrors(t *testing.T) {
	leaf := make([]byte, 64)
	for want, data := range map[string][]byte{
		"2 bytes, want at least 3": {0, 0},
		"version 1 and flags 0x00, want version 0 and no flags except 0x01": {1, 0, 0},
		"version 0 and flags 0x02, want version 0 and no flags except 0x01": {0, 2, 0},
		"sibling count is malformed or exceeds 256":                         {0, 0, 0x81, 0x02},
		"1 bytes left, want a bitmap of 2":                                  {0, 0, 9, 0},
		"bitmap has bits beyond sibling 1":                                  {0, 0, 1, 2},
		"0 bytes left, want 32":                                             {0, 0, 1, 1},
		"sibling 0 is zero, but the bitmap marks it as nonzero":             append([]byte{0, 0, 1, 1}, leaf[:32]...),
		"63 bytes left, want 64":                                            append([]byte{0, 1, 0}, leaf[:63]...),
	} {
		var p smt.Proof
		err := p.UnmarshalBinary(data)
		assert.EqualError(t, err, "smt: corrupt encoding: "+want)
		assert.ErrorIs(t, err, merkle.ErrCorrupt)
	}
	for _, data := range [][]byte{{0, 0, 0x80, 0}, {0, 0, 0x80, 0x80, 0}, {0, 0, 0x80}, {0, 0, 0x81, 0}, {0, 0, 0x80, 0x82, 0}, bytes.Repeat([]byte{0xff}, 20), {0, 0, 255, 255, 255, 255, 255, 255, 255, 255, 255, 1}} {
		var p smt.Proof
		assert.ErrorIs(t, p.UnmarshalBinary(data), merkle.ErrCorrupt)
	}
	_, err := smt.Proof{Siblings: make([]merkle.Hash, 257)}.MarshalBinary()
	assert.EqualError(t, err, "smt: proof of 257 siblings, want at most 256")
}

// The version 0 proof encoding must not change.
func TestGolden(t *testing.T) {
	_, _, all := sampleProofs(t)
	var encodings []byte
	for _, p := range all {
		encodings = append(encodings, must(p.MarshalBinary())...)
	}
	testkit.Golden(t, "testdata/v0/proofs.bin", encodings)
}

// A 4-byte encoding that claims 256 siblings must be rejected without a large allocation.
func TestForgedSiblingCount(t *testing.T) {
	var p smt.Proof
	used := testkit.AllocatedBytes(func() {
		for range 100 {
			assert.ErrorIs(t, p.UnmarshalBinary([]byte{0, 1, 0x80, 0x02}), merkle.ErrCorrupt)
		}
	})
	assert.Less(t, used, uint64(1<<20))
	require.NoError(t, p.UnmarshalBinary(append([]byte{0, 0, 0x80, 0x02}, make([]byte, 32)...)), "36 bytes should be enough for 256 empty siblings")
	assert.Len(t, p.Siblings, 256)
}
