package merkle_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"testing"
	"testing/iotest"

	"github.com/distkit/distkit/internal/dev/testkit"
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

func TestEncodingOverCarelessStream(t *testing.T) {
	tree := treeWithVersion(1)
	want := must(tree.MarshalBinary())
	var buf bytes.Buffer
	must(tree.WriteTo(scribblingWriter(&buf)))
	require.Equal(t, want, buf.Bytes())

	var decoded merkle.Tree
	must(decoded.ReadFrom(scribblingReader{&buf}))
	require.Equal(t, want, must(decoded.MarshalBinary()))

	failure := errors.New("driver failure")
	_, err := decoded.ReadFrom(io.MultiReader(bytes.NewReader(want[:100]), iotest.ErrReader(failure)))
	require.ErrorIs(t, err, failure)
	require.Equal(t, want, must(decoded.MarshalBinary()), "a failed read must leave the tree unchanged")
}

// Writes during an encoding can shift entries without changing their number. The result must either
// load or be an error.
func TestEncodingDuringWrites(t *testing.T) {
	failures := 0
	for first := range uint64(64) {
		tree := must(merkle.NewTree())
		for i := range uint64(600) {
			tree.PutHash(1000+2*i, 1)
		}
		for i := range first { // vary where in a leaf the first batch ends
			tree.PutHash(i, 1)
		}
		var buf bytes.Buffer
		_, err := tree.WriteTo(writerFunc(func(p []byte) (int, error) {
			if len(p) > 1000 {
				last := binary.LittleEndian.Uint64(p[len(p)-16:])
				tree.DeleteHash(last + 2)
				tree.PutHash(last-1, 1)
			}
			return buf.Write(p)
		}))
		if err != nil {
			failures++
			continue
		}
		require.NoError(t, new(merkle.Tree).UnmarshalBinary(buf.Bytes()), "%d leading entries", first)
	}
	require.Positive(t, failures, "the writes must disturb some encodings")
}
