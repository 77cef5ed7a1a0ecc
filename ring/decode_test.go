package ring_test

import (
	"bytes"
	"encoding/binary"
	"io"
	"math"
	"testing"

	"github.com/distkit/distkit/internal/codec"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/ring"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// requireCorrupt checks that UnmarshalBinary and ReadFrom both return ErrCorrupt and leave the
// receiver unchanged.
func requireCorrupt(t *testing.T, encoded []byte, why string, args ...any) {
	t.Helper()
	r := mustNew(t, ring.Nodes("old"), ring.WithVirtualNodes(3))
	before := marshal(t, r)
	require.ErrorIs(t, r.UnmarshalBinary(encoded), ring.ErrCorrupt, why, args)
	require.Equal(t, before, marshal(t, r), why, args)
	_, err := r.ReadFrom(bytes.NewReader(encoded))
	require.ErrorIs(t, err, ring.ErrCorrupt, why, args)
	require.Equal(t, before, marshal(t, r), why, args)
}

// Decoding must detect truncation, bit flips and trailing data.
func TestCorruptEncodings(t *testing.T) {
	for name, pair := range encodings(t) {
		encoded := marshal(t, pair[0])
		if name == "secret" {
			continue // needs a receiver with the secret; the other cases cover it
		}
		for cut := range encoded {
			requireCorrupt(t, encoded[:cut], "%s truncated to %d bytes", name, cut)
		}
		for i := range encoded {
			for bit := range 8 {
				corrupted := bytes.Clone(encoded)
				corrupted[i] ^= 1 << bit
				require.ErrorIs(t, new(ring.Ring).UnmarshalBinary(corrupted), ring.ErrCorrupt, "%s, byte %d", name, i)
			}
		}
		require.ErrorIs(t, new(ring.Ring).UnmarshalBinary(append(bytes.Clone(encoded), 0)), ring.ErrCorrupt)
	}
	_, err := new(ring.Ring).ReadFrom(bytes.NewReader(marshal(t, mustNew(t, zoned))[:50]))
	assert.ErrorIs(t, err, io.ErrUnexpectedEOF)
	requireCorrupt(t, nil, "empty input")
}

// craft builds a Ring encoding with the given header fields and payload, and a valid checksum.
func craft(must byte, params []uint64, payload ...[]byte) []byte {
	body := bytes.Join(payload, nil)
	h := codec.Header{Kind: codec.Ring, Must: must, Params: params}
	return codec.AppendSum(append(codec.AppendHeader(nil, h, len(body)), body...), 0)
}

// encodeNode returns the binary encoding of a node.
func encodeNode(id, zone string, weight float64) []byte {
	b := append([]byte{byte(len(id))}, id...)
	b = append(append(b, byte(len(zone))), zone...)
	return binary.LittleEndian.AppendUint64(b, math.Float64bits(weight))
}

// Decoding must reject encodings that have a valid checksum but invalid contents.
func TestCraftedEncodings(t *testing.T) {
	one := math.Float64bits(1)
	plain := []uint64{8, 0, 0, 1}
	token := []byte{1, 2, 3, 4, 5, 6}
	require.NoError(t, new(ring.Ring).UnmarshalBinary(craft(0, plain, encodeNode("a", "", 1))))
	require.NoError(t, new(ring.Ring).UnmarshalBinary(craft(1, plain, encodeNode("a", "", 1), []byte{1}, token)))
	for name, encoded := range map[string][]byte{
		"missing parameter":      craft(0, plain[:3], encodeNode("a", "", 1)),
		"no virtual nodes":       craft(0, []uint64{0, 0, 0, 1}, encodeNode("a", "", 1)),
		"too many virtual nodes": craft(0, []uint64{1<<28 + 1, 0, 0, 1}, encodeNode("a", "", 1)),
		"tolerance 1":            craft(0, []uint64{8, one, 0, 1}, encodeNode("a", "", 1)),
		"tolerance NaN":          craft(0, []uint64{8, math.Float64bits(math.NaN()), 0, 1}, encodeNode("a", "", 1)),
		"tolerance -0":           craft(0, []uint64{8, 1 << 63, 0, 1}, encodeNode("a", "", 1)),
		"more nodes":             craft(0, []uint64{8, 0, 0, 2}, encodeNode("a", "", 1)),
		"huge node count":        craft(0, []uint64{8, 0, 0, math.MaxUint64}, encodeNode("a", "", 1)),
		"fewer nodes":            craft(0, []uint64{8, 0, 0, 0}, encodeNode("a", "", 1)),
		"empty ID":               craft(0, plain, encodeNode("", "z", 1)),
		"weight 0":               craft(0, plain, encodeNode("a", "", 0)),
		"weight -1":              craft(0, plain, encodeNode("a", "", -1)),
		"weight NaN":             craft(0, plain, encodeNode("a", "", math.NaN())),
		"weight infinite":        craft(0, plain, encodeNode("a", "", math.Inf(1))),
		"duplicate node":         craft(0, []uint64{8, 0, 0, 2}, encodeNode("a", "", 1), encodeNode("a", "", 1)),
		"not sorted":             craft(0, []uint64{8, 0, 0, 2}, encodeNode("b", "", 1), encodeNode("a", "", 1)),
		"long ID":                craft(0, plain, append([]byte{200}, make([]byte, 20)...)),
		"huge ID":                craft(0, plain, binary.AppendUvarint(nil, math.MaxUint64), make([]byte, 20)),
		"long varint":            craft(0, plain, []byte{0x81, 0}, encodeNode("a", "", 1)),
		"trailing bytes":         craft(0, plain, encodeNode("a", "", 1), []byte{0}),
		"tokens without flag":    craft(0, plain, encodeNode("a", "", 1), []byte{1}, token),
		"no tokens":              craft(1, plain, encodeNode("a", "", 1)),
		"zero tokens":            craft(1, plain, encodeNode("a", "", 1), []byte{0}),
		"more tokens":            craft(1, plain, encodeNode("a", "", 1), []byte{2}, token),
		"huge token count":       craft(1, plain, encodeNode("a", "", 1), binary.AppendUvarint(nil, math.MaxUint64), token),
		"unsorted tokens":        craft(1, plain, encodeNode("a", "", 1), []byte{2}, token, make([]byte, 6)),
		"bytes after tokens":     craft(1, plain, encodeNode("a", "", 1), []byte{1}, token, []byte{0}),
		"wrong kind":             codec.AppendSum(codec.AppendHeader(nil, codec.Header{Kind: codec.MerkleTree}, 0), 0),
	} {
		requireCorrupt(t, encoded, name)
	}
}

// Check the error messages for too many tokens, truncated tokens and invalid base64.
func TestDecodeErrorMessages(t *testing.T) {
	r := mustNew(t, ring.Nodes("old"), ring.WithVirtualNodes(3))
	before := marshal(t, r)
	params, token := []uint64{8, 0, 0, 2}, []byte{1, 2, 3, 4, 5, 6}
	claimTokens := func(tokens uint64) []byte {
		b := append([]byte{1}, token...)
		return craft(1, params, encodeNode("a", "", 1), encodeNode("b", "", 1), b, binary.AppendUvarint(nil, tokens), token)
	}
	for _, c := range []struct {
		err  error
		want string
	}{
		{r.UnmarshalBinary(claimTokens(1 << 28)), "ring: corrupt encoding: more than 268435456 tokens"},
		{r.UnmarshalBinary(claimTokens(1<<28 - 1)), `ring: corrupt encoding: tokens of "b" are truncated`},
		{r.UnmarshalText([]byte("abc")), "ring: corrupt encoding: text is not base64: illegal base64 data at input byte 0"},
		{r.UnmarshalText([]byte("ab==")), "ring: corrupt encoding: text is not base64: illegal base64 data at input byte 2"},
		{r.UnmarshalText(nil), "ring: corrupt encoding: 0 bytes, want at least 24"},
	} {
		assert.EqualError(t, c.err, c.want)
		assert.ErrorIs(t, c.err, ring.ErrCorrupt, c.want)
	}
	assert.Equal(t, before, marshal(t, r), "failed decoding should not modify the receiver")
}

// A tiny encoding that implies gigabytes of tokens must be rejected before they are allocated.
func TestDecodeAllocationLimit(t *testing.T) {
	for _, encoded := range [][]byte{
		craft(0, []uint64{1 << 28, 0, 0, 1}, encodeNode("a", "", 1)),
		craft(0, []uint64{512, 0, 0, 1}, encodeNode("a", "", 1e5)),
		craft(0, []uint64{512, 0, 0, 1}, encodeNode("a", "", math.MaxFloat64)),
	} {
		var err error
		used := testkit.AllocatedBytes(func() { err = new(ring.Ring).UnmarshalBinary(encoded) })
		assert.ErrorIs(t, err, ring.ErrIncompatible)
		assert.Less(t, used, uint64(1<<20))
	}
	// The decoder must not allocate for more nodes than the payload could hold.
	used := testkit.AllocatedBytes(func() {
		requireCorrupt(t, craft(0, []uint64{1, 0, 0, 1 << 16}, make([]byte, 100)), "node count exceeds payload")
	})
	assert.Less(t, used, uint64(1<<20))
}

// withChecksum returns a copy of body with a valid checksum appended.
func withChecksum(body []byte) []byte { return codec.AppendSum(bytes.Clone(body), 0) }
