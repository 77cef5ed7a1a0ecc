package bloom_test

import (
	"bytes"
	"fmt"
	"math"
	"testing"

	"github.com/distkit/distkit/bloom"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/require"
)

func TestFilterDecodeInvalidHeader(t *testing.T) {
	filled := must(bloom.New(40, 0.05))
	filled.AddString("a")
	valid := must(filled.MarshalBinary())
	for what, change := range map[string]func(encoded []byte) []byte{
		"version 0": func(b []byte) []byte {
			b[3] = 0
			return b
		},
		"wrong kind": func(b []byte) []byte {
			b[2] = 2
			return b
		},
		"no blocks": func(b []byte) []byte {
			b[8] = 0
			return b
		},
		"block count too low": func(b []byte) []byte {
			b[8]--
			return b
		},
		"block count too high": func(b []byte) []byte {
			b[8]++
			return b
		},
		"too many blocks": func(b []byte) []byte {
			b[12] = 1
			return b
		},
		"padding": func(b []byte) []byte {
			b[40] = 1
			return b
		},
		"partial block": func(b []byte) []byte {
			b[24]--
			return b
		},
		"no alignment": func(b []byte) []byte {
			b[7] = 0
			return b
		},
		"wrong parameter count": func(b []byte) []byte {
			b[6] = 1
			return b
		},
		"empty": func(b []byte) []byte {
			clear(b[8:16])
			clear(b[24:32])
			return append(b[:64], make([]byte, 8)...)
		},
	} {
		encoded := testkit.Resum(change(bytes.Clone(valid)))
		require.ErrorIs(t, filled.UnmarshalBinary(encoded), bloom.ErrCorrupt, what)
		require.Equal(t, valid, must(filled.MarshalBinary()), what)
	}
}

// A size that overflows int, as can happen on 32-bit platforms, must produce an error instead of a
// panic in make.
func TestAllocSizeOverflow(t *testing.T) {
	require.NoError(t, bloom.CheckAllocSize(math.MaxInt))
	for _, bytes := range []uint64{math.MaxInt + 1, math.MaxUint64} {
		require.ErrorContains(t, bloom.CheckAllocSize(bytes), fmt.Sprintf("bloom: filter needs %d bytes, want at most", bytes))
	}
}
