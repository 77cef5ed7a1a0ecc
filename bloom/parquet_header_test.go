package bloom_test

import (
	"encoding/binary"
	"math"
	"os"
	"testing"

	"github.com/distkit/distkit/bloom"
	"github.com/stretchr/testify/require"
)

func TestReadParquet(t *testing.T) {
	f := must(bloom.NewParquet(100, 0.01))
	f.AddString("a")
	data := must(f.AppendParquet(must(f.AppendParquetHeader(nil))))
	require.True(t, must(bloom.ReadParquet(data)).Equal(f))
	require.True(t, must(bloom.ReadParquet(append(data, "what follows in the file"...))).Equal(f))

	header := must(f.AppendParquetHeader(nil))
	for cut := range data {
		_, err := bloom.ReadParquet(data[:cut])
		require.ErrorIs(t, err, bloom.ErrCorrupt, "truncated to %d bytes", cut)
	}
	for i, what := range []string{"algorithm", "hash", "compression"} {
		changed := append([]byte(nil), data...)
		changed[len(header)-1-4*(3-i)+1] = 0x2c // select field 2 of the Thrift union
		_, err := bloom.ReadParquet(changed)
		require.EqualError(t, err, "bloom: incompatible: Parquet filter has "+what+" 2, want 1")
		require.ErrorIs(t, err, bloom.ErrIncompatible)
	}
	_, err := must(bloom.New(1, 0.1)).AppendParquetHeader(nil)
	require.ErrorIs(t, err, bloom.ErrIncompatible)
	_, err = bloom.NewParquet(2_000_000_000, 0.01)
	require.ErrorContains(t, err, "want less than 2^31 in a Parquet file")
}

// testdata/parquet/sample.parquet was written by github.com/parquet-go/parquet-go v0.32.0. It has
// 100 rows and four columns, each with a Bloom filter. The keys below are encoded as described for
// NewParquet.
func TestReadParquetInterop(t *testing.T) {
	file := must(os.ReadFile("testdata/parquet/sample.parquet"))
	for column, c := range map[string]struct {
		offset int
		key    func(i int) []byte
	}{
		"INT32":      {2389, func(i int) []byte { return binary.LittleEndian.AppendUint32(nil, uint32(-i)) }},
		"INT64":      {2533, func(i int) []byte { return binary.LittleEndian.AppendUint64(nil, uint64(i)<<40) }},
		"DOUBLE":     {2677, func(i int) []byte { return binary.LittleEndian.AppendUint64(nil, math.Float64bits(float64(i)/7)) }},
		"BYTE_ARRAY": {2821, func(i int) []byte { return []byte{byte('a' + i%26)} }},
	} {
		f, err := bloom.ReadParquet(file[c.offset:])
		require.NoError(t, err, column)
		for i := range 100 {
			require.True(t, f.Contains(c.key(i)), "%s: value %d", column, i)
		}
		written := must(f.AppendParquet(must(f.AppendParquetHeader(nil))))
		require.Equal(t, file[c.offset:c.offset+len(written)], written, column)
	}
}
