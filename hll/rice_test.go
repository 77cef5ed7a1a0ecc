package hll

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/require"
)

func TestRiceParameterMatchesFormula(t *testing.T) {
	for k := range tokenIndexBits {
		edge := int(math.Ln2 * float64(int(1)<<(tokenIndexBits-k)))
		for n := max(1, edge-2); n <= edge+2; n++ {
			want := max(0, math.Floor(math.Log2(math.Ln2*(1<<tokenIndexBits)/float64(n))))
			require.Equal(t, uint(want), riceParameter(n), "%d tokens", n)
		}
	}
}

// encodeBitByBit is the reference implementation of tokenCode.appendTo.
func encodeBitByBit(list []uint32) (b []byte) {
	at := 0
	write := func(bit uint32) {
		if at%8 == 0 {
			b = append(b, 0)
		}
		b[at/8] |= byte(bit) << (at % 8)
		at++
	}
	writeUnary := func(n uint32) {
		for range n {
			write(1)
		}
		write(0)
	}
	k := riceParameter(len(list))
	last := uint32(0)
	for _, token := range list {
		gap := token>>6 - last
		writeUnary(gap >> k)
		for i := range k {
			write(gap >> i & 1)
		}
		writeUnary(token & 63)
		last = token >> 6
	}
	return b
}

// Clustered indexes and long runs of zeros produce tokens that do not fit in one word.
func TestRiceCodeMatchesReference(t *testing.T) {
	for seed := range testkit.Seeds(t, uint64(1000)) {
		random := rand.New(rand.NewPCG(seed, 0))
		list := make([]uint32, 1+random.IntN(1<<random.IntN(12)))
		spread := uint32(1) << random.IntN(tokenIndexBits+1)
		zeros := 1 + random.Uint32N(maxTokenZeros+1)
		for i := range list {
			list[i] = (1<<tokenIndexBits-1-random.Uint32N(spread))<<6 | random.Uint32N(zeros)
		}
		slices.Sort(list)
		list = slices.Compact(list)

		data := tokenCode(list).appendTo(nil)
		require.Equal(t, encodeBitByBit(list), data)
		decoded, err := decodeTokens(data, len(list))
		require.NoError(t, err)
		require.NoError(t, decoded.check())
		require.Equal(t, list, decoded.sorted())
		_, err = decodeTokens(data[:random.IntN(len(data))], len(list))
		require.Equal(t, errTruncated, err)
	}
}

// requireSameAsGeneralDecoder checks that the fast path changes neither the tokens nor the error.
func requireSameAsGeneralDecoder(t *testing.T, data []byte, n int) {
	want := make([]uint32, n)
	wantErr := decodeRest(want, data, 0, 0)
	got, err := decodeTokens(data, n)
	require.Equal(t, wantErr, err)
	if err == nil {
		require.Equal(t, want, got.sorted())
	}
}

// randomTokens returns the sorted, deduplicated tokens of n random hashes.
func randomTokens(random *rand.Rand, n int) []uint32 {
	list := make([]uint32, n)
	for i := range list {
		list[i] = tokenOf(random.Uint64())
	}
	slices.Sort(list)
	return slices.Compact(list)
}

func TestDecodePrefixCoversTypicalInput(t *testing.T) {
	list := randomTokens(rand.New(rand.NewPCG(1, 2)), 3000)
	got := make([]uint32, len(list))
	done, _ := decodePrefix(got, tokenCode(list).appendTo(nil))
	require.Greater(t, done, len(list)-5)
	require.Equal(t, list[:done], got[:done])
}

// Overwriting a run of bytes with ones or zeros produces long, repeated and out-of-range tokens.
func TestDecodePrefixWithCorruptInput(t *testing.T) {
	for seed := range testkit.Seeds(t, uint64(3000)) {
		random := rand.New(rand.NewPCG(seed, 1))
		list := randomTokens(random, 1+random.IntN(1<<random.IntN(12)))
		data := tokenCode(list).appendTo(nil)
		fill := []byte{0, 0xff, byte(random.Uint32())}[random.IntN(3)]
		start := random.IntN(len(data))
		for i := range min(random.IntN(10), len(data)-start) {
			data[start+i] = fill
		}
		requireSameAsGeneralDecoder(t, data, len(list))
	}
}

func FuzzDecodePrefix(f *testing.F) {
	for _, n := range []int{0, 1, 5, 40, 700} {
		list := randomTokens(rand.New(rand.NewPCG(3, 4)), n)
		f.Add(tokenCode(list).appendTo(nil), uint16(len(list)))
	}
	f.Fuzz(func(t *testing.T, data []byte, n uint16) {
		requireSameAsGeneralDecoder(t, data, int(n))
	})
}
