package blob_test

import (
	"crypto/sha256"
	"math"
	"testing"

	"github.com/distkit/distkit/internal/codec"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/merkle/blob"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestDescriptorRoundTrip(t *testing.T) {
	ids := map[merkle.Hash]bool{}
	for _, f := range testFiles(t) {
		encoded := must(f.d.MarshalBinary())
		var d blob.Descriptor
		require.NoError(t, d.UnmarshalBinary(encoded))
		require.Equal(t, f.d, d)
		require.Equal(t, "before"+string(encoded), string(must(d.AppendBinary([]byte("before")))))
		require.Equal(t, merkle.Hash(sha256.Sum256(append([]byte{2}, encoded...))), d.ID())
		ids[d.ID()] = true
	}
	assert.Len(t, ids, len(testFiles(t)))
}

func TestBounds(t *testing.T) {
	d := blob.Descriptor{ChunkSize: 1 << 10, Size: 2500}
	for chunk, want := range [][2]uint64{{0, 1024}, {1024, 2048}, {2048, 2500}, {2500, 2500}} {
		start, end := d.Bounds(uint64(chunk))
		assert.Equal(t, want, [2]uint64{start, end})
	}
	assert.EqualValues(t, 3, d.Chunks())
	assert.Zero(t, blob.Descriptor{}.Chunks())
	start, end := blob.Descriptor{ChunkSize: 1 << 10, Size: math.MaxInt64}.Bounds(1<<53 - 1)
	assert.Equal(t, [2]uint64{1<<63 - 1024, 1<<63 - 1}, [2]uint64{start, end})
}

// The version 0 descriptor encoding must not change.
func TestGolden(t *testing.T) {
	_, d := newBlob(t, pattern(100_000))
	testkit.Golden(t, "testdata/v0/descriptor.bin", must(d.MarshalBinary()))
}

// Encoding, decoding and NewVerifier all reject a descriptor that cannot describe a real blob.
func TestInvalidDescriptors(t *testing.T) {
	_, valid := newBlob(t, pattern(5000))
	_, bep := newBlob(t, pattern(5000), blob.WithProfile(blob.BitTorrentV2))
	for want, d := range map[string]blob.Descriptor{
		"blob: profile is 7, want RFC9162 (0) or BitTorrentV2 (1)":            {7, valid.ChunkSize, valid.Size, valid.Root},
		"blob: chunk size is 0, want a power of two from 1024 to 16777216":    {Size: 5},
		"blob: chunk size is 3000, want a power of two from 1024 to 16777216": {0, 3000, 5, valid.Root},
		"blob: chunk size is 1024, want 16384 for BitTorrentV2":               {blob.BitTorrentV2, 1024, 5, bep.Root},
		"blob: size is 9223372036854775808, want at most 2^63-1":              {0, 1024, 1 << 63, valid.Root},
		"blob: root must not be zero for a blob of 1 bytes":                   {0, 1024, 1, merkle.Hash{}},
		"blob: root of an empty blob is 0900000000000000000000000000000000000000000000000000000000000000, want 0000000000000000000000000000000000000000000000000000000000000000": {blob.BitTorrentV2, 16384, 0, merkle.Hash{9}},
	} {
		_, err := d.MarshalBinary()
		assert.EqualError(t, err, want)
		_, err = blob.NewVerifier(d)
		assert.EqualError(t, err, want)
		assert.Zero(t, d.ID())

		encoded := codec.AppendHeader(nil, codec.Header{Kind: codec.BlobDescr, Params: []uint64{uint64(d.Profile), uint64(d.ChunkSize), d.Size}}, 32)
		encoded = codec.AppendSum(append(encoded, d.Root[:]...), 0)
		got := valid
		err = got.UnmarshalBinary(encoded)
		assert.ErrorIs(t, err, merkle.ErrCorrupt)
		assert.EqualError(t, err, "blob: corrupt encoding: "+want)
		assert.Equal(t, valid, got)
	}
}

func TestForgedDescriptors(t *testing.T) {
	_, valid := newBlob(t, pattern(5000))
	got := valid
	requireRejected := func(bad []byte, what ...any) {
		t.Helper()
		require.ErrorIs(t, got.UnmarshalBinary(bad), merkle.ErrCorrupt, what...)
		require.Equal(t, valid, got)
	}
	encode := func(h codec.Header, payload int) []byte {
		b := codec.AppendHeader(nil, h, payload)
		return codec.AppendSum(append(b, make([]byte, payload)...), 0)
	}
	requireRejected(encode(codec.Header{Kind: codec.BlobDescr, Params: []uint64{0, 1024, 0}}, 31), "short root")
	requireRejected(encode(codec.Header{Kind: codec.BlobDescr, Params: []uint64{0, 1024}}, 32), "two parameters")
	requireRejected(encode(codec.Header{Kind: codec.BlobDescr, Params: []uint64{256, 1024, 1}}, 32), "profile out of range")
	requireRejected(encode(codec.Header{Kind: codec.BlobDescr, Params: []uint64{0, 1<<32 + 1024, 1}}, 32), "chunk size out of range")
}
