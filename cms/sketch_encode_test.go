package cms_test

import (
	"encoding/binary"
	"math"
	"testing"

	"github.com/distkit/distkit/cms"
	"github.com/distkit/distkit/internal/hash64"
	"github.com/stretchr/testify/require"
)

// The field offsets and the cell positions of a key must match docs/formats.md.
func TestSketchLayout(t *testing.T) {
	const w, d = 7, 3
	s := must(cms.NewSize(w, d))
	s.AddHashN(42, 1000)
	encoded := must(s.MarshalBinary())
	require.Equal(t, []byte{0xD1, 0x6B, 16, 1, 0, 0, 4, 6}, encoded[:8])
	require.Equal(t, []uint64{w, d, 1000, 0, 4 * w * d}, []uint64{wordAt(encoded, 8), wordAt(encoded, 16), wordAt(encoded, 24), wordAt(encoded, 32), wordAt(encoded, 40)})
	require.Equal(t, make([]byte, 16), encoded[48:64])
	require.Len(t, encoded, 64+4*w*d+8)
	m := func(x uint64) uint64 { return (x ^ x>>32) * 0xd6e8feb86659fd93 }
	x := hash64.Mix(42, hash64.SaltCMS)
	g := (m(m(x)) ^ m(m(x))>>32) | 1
	for i := range uint64(d) {
		column := int(math.Floor(float64((x<<(13*i)|x>>(64-13*i))+i*g) / (1 << 64) * w))
		for j := range w {
			want := uint32(0)
			if j == column {
				want = 1000
			}
			require.Equal(t, want, binary.LittleEndian.Uint32(encoded[64+4*(int(i)*w+j):]), "row %d, column %d", i, j)
		}
	}
}
