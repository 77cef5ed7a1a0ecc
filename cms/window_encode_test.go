package cms_test

import (
	"encoding/binary"
	"testing"
	"time"

	"github.com/distkit/distkit/cms"
	"github.com/distkit/distkit/internal/hash64"
	"github.com/stretchr/testify/require"
)

func TestWindowLayout(t *testing.T) {
	w := must(cms.NewWindow(0.9, 0.9, 20, cms.WithPanes(3))) // one row of four counters
	w.AddHashNAt(time.Unix(0, 10), 42, 5)
	w.AddHashNAt(time.Unix(0, 39), 42, 6) // pane 3 reuses the slot of pane 0
	encoded := must(w.MarshalBinary())
	require.Equal(t, []byte{0xD1, 0x6B, 19, 0, 0, 0, 6, 3}, encoded[:8])
	for i, want := range []uint64{4, 1, 3, 20, 3, 0, 8*3 + 4*4*3, 6, 5, 0} {
		require.Equal(t, want, wordAt(encoded, 8+8*i), "word %d", i)
	}
	column := hash64.Reduce(hash64.Mix(42, hash64.SaltCMS), 4)
	for i := range uint64(12) {
		want := map[uint64]uint32{3 * column: 6, 3*column + 1: 5}[i]
		require.Equal(t, want, binary.LittleEndian.Uint32(encoded[88+4*i:]), "counter %d", i)
	}
}
