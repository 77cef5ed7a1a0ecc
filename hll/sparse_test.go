package hll_test

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/distkit/distkit/hll"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/require"
)

// Compare a token set with a map as it grows from a list to three pages and beyond. Besides random
// tokens, use adversarial ones: with a common prefix, with many zeros, or in sorted order.
func TestTokenSetMatchesMap(t *testing.T) {
	const maxKeys = 14_000
	rng := rand.New(rand.NewPCG(71, 72))
	ordinary := func() uint32 { return hll.TokenOf(rng.Uint64()) }
	for name, next := range map[string]func() uint32{
		"ordinary":         ordinary,
		"one bucket":       func() uint32 { return ordinary() & (1<<20 - 1) },
		"last bucket":      func() uint32 { return ordinary() | ^uint32(1<<20-1) },
		"one page":         func() uint32 { return ordinary() >> 3 &^ 63 },
		"many zeros":       func() uint32 { return ordinary()&^63 | 4 + rng.Uint32N(35) },
		"many duplicates":  func() uint32 { return rng.Uint32N(9000)<<6 | rng.Uint32N(39) },
		"increasing":       tokenSequence(1 << 6),
		"decreasing":       tokenSequence(-1 << 6),
		"increasing zeros": func() uint32 { return rng.Uint32N(400)<<6 | rng.Uint32N(39) },
	} {
		t.Run(name, func(t *testing.T) {
			var s hll.TokenSet
			want, clone, cloned := map[uint32]bool{}, s.Clone(), []uint32{}
			for i := range maxKeys {
				token := next()
				if token&63 > 38 {
					token &^= 63
				}
				other := ordinary()
				if s.Has(token) != want[token] || s.Add(token) == want[token] || s.Has(other) != want[other] && other != token {
					t.Fatalf("set and map disagree on token %#x or %#x after %d adds", token, other, i)
				}
				want[token] = true
				if i%1501 == 0 || i < 20 {
					require.NoError(t, s.Check())
					sorted := make([]uint32, 0, len(want))
					for token := range want {
						sorted = append(sorted, token)
					}
					slices.Sort(sorted)
					require.True(t, slices.Equal(sorted, s.Sorted()))
					require.True(t, slices.Equal(cloned, clone.Sorted()), "Add must not modify a clone")
					clone, cloned = s.Clone(), sorted
				}
			}
		})
	}
}

func tokenSequence(step int32) func() uint32 {
	token := uint32(0)
	return func() uint32 {
		token += uint32(step)
		return token
	}
}

func TestSparseMemory(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	for n, maxBytes := range map[int]int{0: 0, 1: 16, 4: 16, 10: 48, 100: 416, 512: 2200, 600: 2400, 1000: 3400, 2000: 5900, 3072: 8400} {
		s := must(hll.New(14))
		for h := range uint64(n) {
			s.AddHash(h)
		}
		require.LessOrEqual(t, s.SizeBytes(), maxBytes, "%d keys", n)
		t.Logf("%d keys take %d bytes", n, s.SizeBytes())
	}
}
