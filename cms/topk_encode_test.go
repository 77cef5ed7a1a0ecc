package cms_test

import (
	"testing"

	"github.com/distkit/distkit/cms"
	"github.com/stretchr/testify/require"
)

func TestTopKLayout(t *testing.T) {
	k := must(cms.NewTopK(2, cms.WithCounters(3)))
	k.AddHashN(7, []byte("seven"), 300)
	k.AddHashN(8, nil, 5)
	k.AddHashN(9, []byte("nine"), 2)
	encoded := must(k.MarshalBinary())
	require.Equal(t, []byte{0xD1, 0x6B, 17, 0, 0, 0, 6, 0}, encoded[:8])
	for i, want := range []uint64{2, 3, 2, 2, 307, 0, 4*4*3 + 8 + 2 + 1 + 1 + 5 + 8 + 3} {
		require.Equal(t, want, wordAt(encoded, 8+8*i), "parameter %d", i)
	}
	items := append([]byte{7, 0, 0, 0, 0, 0, 0, 0, 0xac, 2, 0, 5}, "seven"...)
	items = append(items, 8, 0, 0, 0, 0, 0, 0, 0, 5, 0, 0)
	require.Equal(t, items, encoded[64+4*4*3:len(encoded)-8])
}
