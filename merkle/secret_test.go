package merkle_test

import (
	"bytes"
	"testing"

	"github.com/distkit/distkit/internal/codec"
	"github.com/distkit/distkit/merkle"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// fixChecksum recomputes the checksum of a modified encoding.
func fixChecksum(encoded []byte) []byte { return codec.AppendSum(encoded[:len(encoded)-8], 0) }

// requireDecodeError checks that UnmarshalBinary and ReadFrom fail with the same error and leave
// the receiver unchanged. It returns the error.
func requireDecodeError(t *testing.T, encoded []byte) error {
	t.Helper()
	tree, want := keyedTree(t, 7), keyedTree(t, 7)
	err := tree.UnmarshalBinary(encoded)
	require.Error(t, err)
	_, err2 := tree.ReadFrom(bytes.NewReader(encoded))
	require.EqualError(t, err2, err.Error())
	require.True(t, tree.Equal(want))
	require.NoError(t, tree.Check())
	return err
}

// Decoding preserves the receiver's secret, and fails with a descriptive error if the encoding was
// created with a different one.
func TestDecodeWithSecrets(t *testing.T) {
	a, b := [16]byte{1}, [16]byte{2}
	secretOptions := map[string][]merkle.TreeOption{
		"none": nil, "a": {merkle.WithSecret(a)}, "b": {merkle.WithSecret(b)},
		"sum a": {merkle.WithSumSecret(a)}, "sum b": {merkle.WithSumSecret(b)},
	}
	for receiver, opts := range secretOptions {
		for sender, other := range secretOptions {
			tree := keyedTree(t, 20, opts...)
			encoded := must(keyedTree(t, 30, other...).MarshalBinary())
			err := tree.UnmarshalBinary(encoded)
			if receiver == sender {
				require.NoError(t, err)
				tree.PutString("key30", []byte("v30"))
				require.True(t, tree.Equal(keyedTree(t, 31, opts...)), "decoding should preserve the secret")
				continue
			}
			require.ErrorIs(t, err, merkle.ErrIncompatible, "%s from %s", receiver, sender)
			require.NotErrorIs(t, err, merkle.ErrCorrupt)
			require.True(t, tree.Equal(keyedTree(t, 20, opts...)))
			require.NotContains(t, string(encoded), string(a[:]))
		}
	}
	err := keyedTree(t, 1, merkle.WithSecret(a)).UnmarshalBinary(must(keyedTree(t, 1, merkle.WithSumSecret(a)).MarshalBinary()))
	assert.EqualError(t, err, "merkle: incompatible: the encoded tree and the receiver must both use WithSecret or both use WithSumSecret")
	err = keyedTree(t, 1, merkle.WithSecret(a)).UnmarshalBinary(must(keyedTree(t, 1).MarshalBinary()))
	assert.EqualError(t, err, "merkle: incompatible: data was encoded without a secret, but the receiver has one")
	err = keyedTree(t, 1, merkle.WithSecret(a)).UnmarshalBinary(must(keyedTree(t, 1, merkle.WithSecret(b)).MarshalBinary()))
	assert.EqualError(t, err, "merkle: incompatible: data was encoded with a different secret")
}

// Messages must not reveal sums to an eavesdropper. Sums are sent only as hashes, salted
// differently in each session.
func TestMessagesDoNotLeakSums(t *testing.T) {
	for name, opts := range optionSets {
		tree := keyedTree(t, 100, opts...)
		sum := tree.Summary(merkle.Range{}).Sum
		a, b := mustNext(must(tree.Initiate()).Next(nil, nil)), mustNext(must(tree.Initiate()).Next(nil, nil))
		require.Len(t, a, len(b))
		require.NotEqual(t, a[1:13], b[1:13], "%s: salt and check", name)
		require.NotEqual(t, a[len(a)-16:], b[len(b)-16:], "%s: tag", name)
		response := mustNext(must(keyedTree(t, 90, opts...).Respond()).Next(nil, a))
		for _, message := range [][]byte{a, b, response} {
			require.NotContains(t, string(message), string(sum[:8]), name)
			require.NotContains(t, string(message), string(sum[8:]), name)
		}
	}
}
