package bloom_test

import (
	"encoding/hex"
	"testing"

	"github.com/distkit/distkit/bloom"
	"github.com/stretchr/testify/require"
)

// parquetGolden is a four-block filter written by parquet-go v0.32. It contains the keys "", "a",
// "hello" and "distkit".
const parquetGolden = "" +
	"0040100000020000100400008200000000020020010000800000021000002008" +
	"0000000000000000000000000000000000000000000000000000000000000000" +
	"0000000000000000000000000000000000000000000000000000000000000000" +
	"00000420010002000200000200100010004002000000400100000028000000c0"

func parquetGoldenBytes(t *testing.T) []byte {
	t.Helper()
	b, err := hex.DecodeString(parquetGolden)
	require.NoError(t, err)
	return b
}

func TestParquetBytes(t *testing.T) {
	golden := parquetGoldenBytes(t)
	f := bloom.NewBlocks(4, true)
	for _, key := range []string{"", "a", "hello", "distkit"} {
		f.AddString(key)
	}
	b, err := f.AppendParquet([]byte("head"))
	require.NoError(t, err)
	require.Equal(t, append([]byte("head"), golden...), b)

	g, err := bloom.FromParquet(golden)
	require.NoError(t, err)
	require.True(t, f.Equal(g))
	clear(golden)
	require.True(t, g.ContainsString("distkit"), "FromParquet must copy its input")
	checkFilter(t, g)

	for _, n := range []int{0, 1, 31, 33, 64 + 16} {
		_, err := bloom.FromParquet(make([]byte, n))
		require.ErrorIs(t, err, bloom.ErrCorrupt, "%d bytes", n)
	}
	_, err = must(bloom.New(10, 0.1)).AppendParquet(nil)
	require.ErrorIs(t, err, bloom.ErrIncompatible)
	require.True(t, must(bloom.NewParquet(10, 0.1)).Equal(must(bloom.NewParquet(10, 0.1))))
	require.False(t, must(bloom.NewParquet(10, 0.1)).Equal(must(bloom.New(10, 0.1))))
}
