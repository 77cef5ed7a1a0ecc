package bloom

import (
	"encoding/binary"
	"math"

	"github.com/distkit/distkit/internal/codec"
)

// In a Parquet file, a filter starts with a BloomFilterHeader (see parquet.thrift) encoded with the
// Thrift compact protocol. The header holds the bitset's size in bytes, followed by three unions
// that select the algorithm, hash and compression.
//
// Each field starts with one byte: the high four bits are the difference from the previous field
// ID, and the low four are the type, such as one of these constants. The value follows. A zero byte
// ends a struct.
const (
	thriftI32    = 5
	thriftStruct = 12
)

// thriftUnion encodes a union field set to its first variant, an empty struct. The bytes are the
// union's field header, the variant's field header, and the terminators of the variant and the
// union.
const thriftUnion = "\x1c\x1c\x00\x00"

// AppendParquetHeader appends to b the header that precedes the bitset in a Parquet file. It
// returns [ErrIncompatible] unless f was created by [NewParquet], [FromParquet] or [ReadParquet].
func (f *Filter) AppendParquetHeader(b []byte) ([]byte, error) {
	size := f.Bits() / 8
	if !f.raw || size > math.MaxInt32 {
		return b, codec.Incompatible("bloom", "cannot write this %d-byte filter to Parquet; it must come from NewParquet and be smaller than 2^31 bytes", size)
	}
	b = append(b, 1<<4|thriftI32)
	b = binary.AppendUvarint(b, 2*size) // zigzag encoding of a nonnegative value
	return append(b, thriftUnion+thriftUnion+thriftUnion+"\x00"...), nil
}

// ReadParquet decodes the filter header and bitset at the start of data. In a Parquet file, they
// are located at the column chunk's bloom_filter_offset.
//
// It returns [ErrIncompatible] if the filter is compressed or uses an unsupported algorithm or
// hash, and [ErrCorrupt] for any other invalid input.
func ReadParquet(data []byte) (*Filter, error) {
	size, rest, err := cutParquetHeader(data)
	if err != nil {
		return nil, err
	}
	if uint64(len(rest)) < size {
		return nil, codec.Corrupt(codec.BloomFilter, "%d bytes after the Parquet header, want %d", len(rest), size)
	}
	return FromParquet(rest[:size])
}

// cutParquetHeader parses the header at the start of data. It returns the bitset size in bytes and
// the data after the header.
func cutParquetHeader(data []byte) (size uint64, rest []byte, err error) {
	corrupt := codec.Corrupt(codec.BloomFilter, "invalid Parquet filter header")
	if len(data) < 2 || data[0] != 1<<4|thriftI32 {
		return 0, nil, corrupt
	}
	zigzag, n := binary.Uvarint(data[1:])
	if n <= 0 || zigzag%2 != 0 || zigzag/2 > math.MaxInt32 {
		return 0, nil, corrupt
	}
	data = data[1+n:]
	for _, what := range []string{"algorithm", "hash", "compression"} {
		if len(data) < len(thriftUnion) || data[0] != thriftUnion[0] || data[1]&15 != thriftStruct {
			return 0, nil, corrupt
		}
		if field := data[1] >> 4; field != 1 {
			return 0, nil, codec.Incompatible("bloom", "Parquet filter has %s %d, want 1", what, field)
		}
		if data[2] != 0 || data[3] != 0 {
			return 0, nil, corrupt
		}
		data = data[len(thriftUnion):]
	}
	if len(data) == 0 || data[0] != 0 {
		return 0, nil, corrupt
	}
	return zigzag / 2, data[1:], nil
}
