package merkle_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/distkit/distkit/internal/codec"

	"github.com/distkit/distkit/internal/testkit"
	"github.com/distkit/distkit/merkle"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// keyedTree returns a tree with the n keys "key0", "key1", and so on.
func keyedTree(t testing.TB, n int, opts ...merkle.TreeOption) *merkle.Tree {
	tree := newTree(t, opts...)
	for i := range n {
		tree.PutString(fmt.Sprint("key", i), fmt.Append(nil, "v", i))
	}
	return tree
}

// The version 0 tree encoding must not change.
func TestGoldenEncodings(t *testing.T) {
	for name, opts := range optionSets {
		t.Run(name, func(t *testing.T) {
			encoded := must(keyedTree(t, 5, opts...).MarshalBinary())
			testkit.Golden(t, "testdata/v0/tree-"+name+".bin", encoded)
			decoded := newTree(t, opts...)
			require.NoError(t, decoded.UnmarshalBinary(encoded))
			require.True(t, decoded.Equal(keyedTree(t, 5, opts...)))
		})
	}
}

// Decoding must replace the receiver's contents with a tree that equals the original, satisfies the
// invariants, and can be modified.
func TestEncodingsRoundTrip(t *testing.T) {
	testkit.NotUnderRace(t)
	sizes := []int{0, 1, 2, 55, 56, 57, 63, 64, 112, 1568, 1569, 2016, 2017, 5000}
	for _, shape := range []string{"uniform", "clustered"} {
		position := distributions[shape]
		for name, opts := range optionSets {
			rng := rand.New(rand.NewPCG(21, 22))
			for _, n := range sizes {
				w := reference{}
				for range n {
					w[position(rng)] = rng.Uint64()
				}
				what := fmt.Sprint(shape, " ", name, " ", n)
				tree, decoded := treeOf(t, w, opts...), keyedTree(t, 300, opts...)
				encoded := must(tree.MarshalBinary())
				require.Len(t, encoded, 32+16*len(w))
				require.NoError(t, decoded.UnmarshalBinary(encoded), what)
				checkTree(t, w, decoded)
				require.True(t, decoded.Equal(tree), what)
				require.True(t, tree.Equal(decoded), what)
				require.Equal(t, tree.Summary(merkle.Range{}), decoded.Summary(merkle.Range{}), what)
				require.Equal(t, encoded, must(decoded.MarshalBinary()), what)

				var stream bytes.Buffer
				for range 2 {
					require.EqualValues(t, len(encoded), must(tree.WriteTo(&stream)))
				}
				require.Equal(t, append(bytes.Clone(encoded), encoded...), stream.Bytes(), what)
				from := newTree(t, opts...)
				require.EqualValues(t, len(encoded), must(from.ReadFrom(iotest.HalfReader(&stream))))
				checkTree(t, w, from)

				for range 200 {
					h := position(rng)
					from.PutHash(h, 9)
					w[h] = 9
					h = position(rng)
					from.DeleteHash(h)
					delete(w, h)
				}
				checkTree(t, w, from)
				clone := from.Clone()
				checkTree(t, w, clone)
				require.True(t, clone.Equal(from), what)
			}
		}
	}
}

// Trees with the same entries must encode identically, regardless of how they were built.
func TestEncodingsAreCanonical(t *testing.T) {
	a, b := keyedTree(t, 3000), newTree(t)
	require.NoError(t, b.Merge(keyedTree(t, 6000)))
	for i := 3000; i < 6000; i++ {
		require.True(t, b.DeleteString(fmt.Sprint("key", i)))
	}
	assert.Equal(t, must(a.MarshalBinary()), must(b.MarshalBinary()))
	half := b.Cut(merkle.Range{Start: 1 << 63, End: 1 << 61})
	assert.False(t, a.Equal(b))
	require.NoError(t, b.Join(half))
	assert.Equal(t, must(a.MarshalBinary()), must(b.MarshalBinary()))
}

func TestTreeEqual(t *testing.T) {
	all := []*merkle.Tree{new(merkle.Tree), newTree(t), keyedTree(t, 300), keyedTree(t, 301), keyedTree(t, 300, merkle.WithoutSketches())}
	for _, secret := range [][16]byte{{}, {1}} {
		all = append(all, keyedTree(t, 300, merkle.WithSecret(secret)), keyedTree(t, 300, merkle.WithSumSecret(secret)))
	}
	changed := keyedTree(t, 300)
	changed.PutString("key7", []byte("other"))
	all = append(all, changed)
	for i, a := range all {
		assert.False(t, a.Equal(nil))
		for j, b := range all {
			assert.Equal(t, i == j, a.Equal(b), "%d and %d", i, j)
		}
	}
}

func TestCloneAndReset(t *testing.T) {
	for name, opts := range optionSets {
		tree, want := keyedTree(t, 3000, opts...), keyedTree(t, 3000, opts...)
		clone := tree.Clone()
		for i := range 3000 {
			clone.DeleteString(fmt.Sprint("key", i))
			clone.PutHash(uint64(i), 1)
		}
		require.True(t, tree.Equal(want), name)
		tree.Reset()
		require.NoError(t, tree.Check())
		require.True(t, tree.Equal(newTree(t, opts...)), name)
		tree.PutString("key0", []byte("v0"))
		require.True(t, tree.Equal(keyedTree(t, 1, opts...)), name)
	}
	assert.True(t, new(merkle.Tree).Clone().Equal(new(merkle.Tree)))
	_, err := new(merkle.Tree).MarshalText()
	assert.EqualError(t, err, "merkle: cannot encode a zero value; use NewTree")
	_, err = new(merkle.Tree).WriteTo(io.Discard)
	assert.EqualError(t, err, "merkle: cannot encode a zero value; use NewTree")
}

// SizeBytes must be close to the measured heap usage.
func TestSizeBytes(t *testing.T) {
	for name, opts := range optionSets {
		var tree *merkle.Tree
		used := testkit.LiveBytes(func() any {
			tree = newTree(t, opts...)
			for h := range uint64(50_000) {
				tree.PutHash(h*0x9e3779b97f4a7c15, h)
			}
			return tree
		})
		// Allow for the allocator's size classes, which add up to 12.5%.
		size := uint64(tree.SizeBytes())
		assert.LessOrEqual(t, size, used, name)
		assert.GreaterOrEqual(t, size*9/8+4096, used, name)
		assert.Less(t, tree.Clone().SizeBytes(), int(size), "%s: a clone should be smaller than the original", name)
	}
	assert.Positive(t, new(merkle.Tree).SizeBytes())
}

// An encoding with a valid checksum but invalid contents is rejected with a specific error.
func TestForgedEncodings(t *testing.T) {
	encoded := must(keyedTree(t, 6).MarshalBinary())
	const params, length, payload = 8, 16, 24
	first := binary.LittleEndian.Uint64(encoded[payload:])
	for want, change := range map[string]func(b []byte) []byte{
		"merkle: corrupt encoding: encoding uses WithSumSecret but has no secret check value": func(b []byte) []byte {
			b[4] = 2
			return b
		},
		"merkle: corrupt encoding: 0 parameters, want 1": func(b []byte) []byte {
			b[6] = 0
			copy(b[8:], b[16:24])
			return append(b[:16], b[24:]...)
		},
		"merkle: corrupt encoding: holds ring.Ring, want merkle.Tree": func(b []byte) []byte {
			b[2] = byte(codec.Ring)
			return b
		},
		"merkle: corrupt encoding: payload of 88 bytes, want a multiple of 16": func(b []byte) []byte {
			b[length] = 88
			return append(b[:payload+88], b[payload+96:]...)
		},
		"merkle: incompatible: data was encoded with a secret; create the receiver with the same one": func(b []byte) []byte {
			b[params] = 1
			return b
		},
		"merkle: corrupt encoding: position 0x0 after FIRST, want ascending positions": func(b []byte) []byte {
			clear(b[payload+16 : payload+24])
			return b
		},
		"merkle: corrupt encoding: position FIRST after FIRST, want ascending positions": func(b []byte) []byte {
			copy(b[payload+16:payload+24], b[payload:])
			return b
		},
	} {
		err := requireDecodeError(t, fixChecksum(change(bytes.Clone(encoded))))
		assert.EqualError(t, err, strings.ReplaceAll(want, "FIRST", fmt.Sprintf("%#x", first)))
	}
}
