package cms_test

import (
	"math"
	"testing"
	"time"

	"github.com/distkit/distkit/cms"
	"github.com/stretchr/testify/require"
)

func TestTrendingLayout(t *testing.T) {
	k := must(cms.NewTrending(1, 10, cms.WithCounters(3)))
	k.AddHashAt(time.Unix(0, 1000), 7, []byte("seven"))
	k.AddHashAt(time.Unix(0, 1020), 7, []byte("seven"))
	k.AddHashAt(time.Unix(0, 1010), 8, []byte("eight"))
	encoded := must(k.MarshalBinary())
	require.Equal(t, []byte{0xD1, 0x6B, 18, 0, 0, 0, 9, 3}, encoded[:8])
	f := math.Float64bits
	for i, want := range []uint64{1, 3, 1, 10, 100, 1020, f(2), f(1 + 4 + 2), 0, 8*4*3 + 24 + 1 + 5} {
		require.Equal(t, want, wordAt(encoded, 8+8*i), "parameter %d", i)
	}
	item := encoded[88+8*4*3 : len(encoded)-8]
	require.Equal(t, []uint64{7, f(1 + 4), 0}, []uint64{wordAt(item, 0), wordAt(item, 8), wordAt(item, 16)})
	require.Equal(t, "\x05seven", string(item[24:]))

	// Once a receiver has decoded, its size no longer comes from its constructor, so it accepts a smaller value.
	require.NoError(t, k.UnmarshalBinary(must(must(cms.NewTrending(5, 10, cms.WithCounters(30))).MarshalBinary())))
	require.NoError(t, k.UnmarshalBinary(encoded))
}
