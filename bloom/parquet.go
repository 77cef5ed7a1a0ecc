package bloom

import (
	"github.com/distkit/distkit/internal/codec"
)

// NewParquet is like [New], but makes a filter for Parquet files, which Arrow, DuckDB,
// ClickHouse, Impala and Velox can read. The format selects blocks and bits by the
// XXH64 of the key. So pass only that hash to AddHash, and do not use the filter for a
// shard whose keys were selected by bits of it. Which bytes of a column's value are its
// key is listed in https://github.com/distkit/distkit/blob/main/docs/bloom.md.
//
// The format allows filters below 2 GiB. Some readers accept at most 128 MiB, and some
// only sizes that are a power of two: use WithPowerOfTwo for them. The options
// WithMaxBytes and WithPowerOfTwo apply.
func NewParquet(n uint64, p float64, opts ...Option) (*Filter, error) {
	c, err := newConfig("NewParquet", optMaxBytes|optPowerOfTwo, opts)
	if err != nil {
		return nil, err
	}
	return newFilter(n, p, c, rawHashes)
}

// FromParquet returns a filter with a copy of the given blocks. In a Parquet file they
// follow the filter's header. Their size must be a multiple of 32, from 32 to
// 32*(2^32-1) bytes; otherwise the error is [ErrCorrupt]. FromParquet cannot detect
// compressed blocks: use [ReadParquet] to read the header too.
func FromParquet(bitset []byte) (*Filter, error) {
	n := uint64(len(bitset))
	if n == 0 || n%blockBytes != 0 || n/blockBytes > maxBlocks {
		return nil, codec.Corrupt(codec.BloomFilter, "Parquet bitset of %d bytes, want a multiple of %d", n, blockBytes)
	}
	return &Filter{filter: filter{blocks: blocks{words: codec.Words(bitset), raw: true}}}, nil
}

// AppendParquet appends the blocks of f to b, Bits()/8 bytes. In a Parquet file they
// follow the filter's header. The error is [ErrIncompatible] unless f is from
// NewParquet, FromParquet or ReadParquet.
func (f *Filter) AppendParquet(b []byte) ([]byte, error) {
	if !f.raw {
		return b, codec.Incompatible("bloom", "the filter was made with New, want one made with NewParquet")
	}
	return codec.AppendWords(b, f.words), nil
}
