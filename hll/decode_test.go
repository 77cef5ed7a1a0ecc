package hll_test

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/distkit/distkit/hll"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/require"
)

// requireCorrupt checks that UnmarshalBinary and ReadFrom both reject encoded with ErrCorrupt and
// leave the receiver unchanged.
func requireCorrupt(t *testing.T, k kind, encoded []byte, what string, args ...any) {
	t.Helper()
	got := k.zero()
	require.NoError(t, got.UnmarshalBinary(must(k.value.MarshalBinary())))
	require.ErrorIs(t, got.UnmarshalBinary(encoded), hll.ErrCorrupt, append([]any{what}, args...)...)
	_, err := got.ReadFrom(bytes.NewReader(encoded))
	require.ErrorIs(t, err, hll.ErrCorrupt, append([]any{what}, args...)...)
	require.True(t, k.equal(k.value, got), append([]any{what}, args...)...)
}

// Decoding a sparse sketch must allocate only for its tokens, even at the maximum precision.
func TestSparseEncodingsAllocateNoRegisters(t *testing.T) {
	largest, registers := must(hll.New(hll.MaxPrecision)), must(hll.NewExaLogLog(24))
	window := must(hll.NewWindow(hll.MaxPrecision, time.Hour, hll.WithPanes(64)))
	largest.AddString("a")
	registers.AddString("a")
	window.AddString("a")
	for _, c := range []struct {
		value storable
		zero  func() storable
		limit uint64
	}{
		{largest, func() storable { return new(hll.Sketch) }, 4 << 10},
		{registers, func() storable { return new(hll.ExaLogLog) }, 4 << 10},
		{window, func() storable { return new(hll.Window) }, 64 << 10},
	} {
		encoded := must(c.value.MarshalBinary())
		used := testkit.WithoutNewThreads(func() uint64 {
			into := c.zero()
			return testkit.AllocatedBytes(func() { require.NoError(t, into.UnmarshalBinary(encoded)) })
		})
		require.LessOrEqual(t, used, c.limit, "%T", c.value)
	}
}

func TestSketchDecodeInvalid(t *testing.T) {
	dense, sparse := kinds()[2], kinds()[1]
	word := func(at int, v uint64) func(b []byte) []byte {
		return func(b []byte) []byte {
			binary.LittleEndian.PutUint64(b[at:], v)
			return b
		}
	}
	for what, change := range map[string]func(encoded []byte) []byte{
		"version 0": func(b []byte) []byte {
			b[3] = 0
			return b
		},
		"precision 3":                          word(8, 3),
		"precision 19":                         word(8, 19),
		"wrong precision":                      word(8, 7),
		"martingale estimate without its flag": word(16, math.Float64bits(500)),
		"dense flag cleared": func(b []byte) []byte {
			b[4] = 0
			return b
		},
		"register value 60, maximum 59": func(b []byte) []byte {
			b[40] = b[40]&^63 | 60
			return b
		},
		"register 63": func(b []byte) []byte {
			b[87] |= 0xfc
			return b
		},
		"missing parameter": func(b []byte) []byte {
			b[6] = 2
			return b
		},
	} {
		requireCorrupt(t, dense, testkit.Resum(change(must(dense.value.MarshalBinary()))), what)
	}
	for _, martingale := range []float64{math.Inf(1), math.Inf(-1), -1, 1, 63, math.Copysign(0, -1), math.Float64frombits(math.Float64bits(math.NaN()) + 1)} {
		k := kinds()[4]
		requireCorrupt(t, k, testkit.Resum(word(16, math.Float64bits(martingale))(must(k.value.MarshalBinary()))), "%v", martingale)
	}
	tokens := func(n uint64, payload []byte) []byte {
		b := must(sparse.value.MarshalBinary())[:40]
		binary.LittleEndian.PutUint64(b[16:], n)
		binary.LittleEndian.PutUint64(b[32:], uint64(len(payload)))
		return testkit.Resum(append(append(b, payload...), make([]byte, 8)...))
	}
	require.NoError(t, new(hll.Sketch).UnmarshalBinary(tokens(2, hll.EncodeTokens([]uint32{5 << 6, 5<<6 | 1}))))
	for what, encoded := range map[string][]byte{
		"duplicate token":            tokens(2, hll.EncodeTokens([]uint32{5 << 6, 5 << 6})),
		"zeros not in order":         tokens(2, hll.EncodeTokens([]uint32{5<<6 | 1, 5 << 6})),
		"39 zeros":                   tokens(1, hll.EncodeTokens([]uint32{5<<6 | 39})),
		"token count too low":        tokens(1, hll.EncodeTokens([]uint32{5 << 6, 6 << 6})),
		"token count too high":       tokens(3, hll.EncodeTokens([]uint32{5 << 6, 6 << 6})),
		"trailing byte":              tokens(2, append(hll.EncodeTokens([]uint32{5 << 6, 6 << 6}), 0)),
		"padding not zero":           tokens(1, []byte{0, 0, 0, 0x80}),
		"index beyond 2^26":          tokens(1, []byte{0xff, 0xff, 0xff, 0xff, 0xff, 0x7f}),
		"unterminated code":          tokens(1, bytes.Repeat([]byte{0xff}, 100)),
		"payload without tokens":     tokens(0, []byte{0}),
		"count exceeds sparse limit": tokens(3073, make([]byte, 10_000)),
		"count exceeds payload":      tokens(3000, make([]byte, 100)),
		"count of 2^64-1":            tokens(math.MaxUint64, make([]byte, 100)),
	} {
		requireCorrupt(t, sparse, encoded, what)
	}
}

// Tokens crafted to fall into the same bucket must decode to the same set as adding them one at a
// time.
func TestDecodeCollidingTokens(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	for _, first := range []uint32{0, 1<<26 - 1600} {
		var list []uint32
		for i := range uint32(3072) {
			list = append(list, (first+i/2)<<6|i%2)
		}
		payload := hll.EncodeTokens(list)
		encoded := must(must(hll.New(14)).MarshalBinary())[:40]
		binary.LittleEndian.PutUint64(encoded[16:], uint64(len(list)))
		binary.LittleEndian.PutUint64(encoded[32:], uint64(len(payload)))
		encoded = testkit.Resum(append(append(encoded, payload...), make([]byte, 8)...))
		var s hll.Sketch
		require.NoError(t, s.UnmarshalBinary(encoded))
		require.Equal(t, list, s.Tokens())
		added := must(hll.New(14))
		for _, l := range slices.Backward(list) {
			one := must(hll.New(14))
			require.NoError(t, one.UnmarshalBinary(tokenEncoding(l)))
			require.NoError(t, added.Merge(one))
		}
		require.True(t, s.Equal(added))
		checkSketch(t, &s)
	}
}

func tokenEncoding(token uint32) []byte {
	payload := hll.EncodeTokens([]uint32{token})
	encoded := must(must(hll.New(14)).MarshalBinary())[:40]
	binary.LittleEndian.PutUint64(encoded[16:], 1)
	binary.LittleEndian.PutUint64(encoded[32:], uint64(len(payload)))
	return testkit.Resum(append(append(encoded, payload...), make([]byte, 8)...))
}
