package bloom

import (
	"github.com/distkit/distkit/internal/codec"
)

// NewParquet is like [New] but creates a Parquet-compatible filter, which Arrow, DuckDB,
// ClickHouse, Impala and Velox can read. It accepts [WithMaxBytes] and [WithPowerOfTwo].
//
// Parquet selects blocks and bits directly from the key's XXH64 hash. Pass only that hash to
// AddHash, and do not use it to shard keys across filters.
//
// A key is a column value in its PLAIN encoding: the little-endian bytes of its physical type (4 for
// FLOAT and INT32, which also stores 8- and 16-bit integers, 8 for DOUBLE and INT64, and 12 for INT96),
// or a byte array without its length prefix.
//
// The format requires filters to be smaller than 2 GiB. Some readers accept at most 128 MiB, and
// some require WithPowerOfTwo.
func NewParquet(n uint64, p float64, opts ...Option) (*Filter, error) {
	c, err := newConfig("NewParquet", optMaxBytes|optPowerOfTwo, opts)
	if err != nil {
		return nil, err
	}
	return newFilter(n, p, c, rawHashes)
}

// FromParquet creates a filter from a copy of bitset, the blocks that follow the filter header in a
// Parquet file. It returns [ErrCorrupt] unless the length is a multiple of 32 between 32 and
// 32*(2^32-1). FromParquet cannot detect compression; use [ReadParquet] to validate the header as
// well.
func FromParquet(bitset []byte) (*Filter, error) {
	n := uint64(len(bitset))
	if n == 0 || n%blockBytes != 0 || n/blockBytes > maxBlocks {
		return nil, codec.Corrupt(codec.BloomFilter, "Parquet bitset of %d bytes, want a multiple of %d", n, blockBytes)
	}
	return &Filter{words: codec.Words(bitset), raw: true}, nil
}

// AppendParquet appends the filter's bitset to b. These Bits()/8 bytes follow the filter header in
// a Parquet file. It returns [ErrIncompatible] unless f was created by [NewParquet], [FromParquet]
// or [ReadParquet].
func (f *Filter) AppendParquet(b []byte) ([]byte, error) {
	if !f.raw {
		return b, codec.Incompatible("bloom", "filter does not have the Parquet layout; create it with NewParquet")
	}
	return codec.AppendWords(b, f.words), nil
}
