package bloom_test

import (
	"encoding/binary"
	"math/big"
	"math/rand/v2"
	"testing"

	"github.com/distkit/distkit/bloom"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/require"
)

// formatMix implements Mix with the Bloom filter salt, as specified in docs/formats.md.
func formatMix(h uint64) uint64 {
	h ^= 0x5812edbc061e749c
	h = (h ^ h>>30) * 0xbf58476d1ce4e5b9
	h = (h ^ h>>27) * 0x94d049bb133111eb
	return h ^ h>>31
}

var formatSalts = []uint32{0x47b6137b, 0x44974d91, 0x8824ad5b, 0xa2b7289d, 0x705495c7, 0x2df1424b, 0x9efc4947, 0x5c6bfb31}

// scaled returns floor(x*n / 2^64).
func scaled(x, n uint64) uint64 {
	product := new(big.Int).Mul(new(big.Int).SetUint64(x), new(big.Int).SetUint64(n))
	return product.Rsh(product, 64).Uint64()
}

// docs/formats.md should be sufficient to query an encoded filter from another language. Check this
// with readers that are written from the specification alone.
func TestFormatsMatchDocs(t *testing.T) {
	param := func(encoded []byte, i int) uint64 { return binary.LittleEndian.Uint64(encoded[8+8*i:]) }
	payload := func(encoded []byte) []byte { // the payload ends at the checksum; its length follows the parameters
		size := param(encoded, int(encoded[6]))
		return encoded[uint64(len(encoded))-8-size : len(encoded)-8]
	}
	readers := map[string]func(encoded []byte, hash uint64) bool{
		"Filter": func(encoded []byte, hash uint64) bool {
			x, b := formatMix(hash), payload(encoded)
			at := (x >> 32) * param(encoded, 0) >> 32 * 32
			for i, salt := range formatSalts {
				lane := binary.LittleEndian.Uint32(b[at+4*uint64(i):])
				if lane>>(uint32(x)*salt>>27)&1 == 0 {
					return false
				}
			}
			return true
		},
		"Classic": func(encoded []byte, hash uint64) bool {
			const prime2, prime3 = 0xC2B2AE3D27D4EB4F, 0x165667B19E3779F9
			m, k, b := param(encoded, 0), param(encoded, 1), payload(encoded)
			h := formatMix(hash)
			y := h ^ prime3 // Mix(h, prime3), which is formatMix with a different salt
			y = (y ^ y>>30) * 0xbf58476d1ce4e5b9
			y = (y ^ y>>27) * 0x94d049bb133111eb
			step := (y ^ y>>31) | 1
			for i := range k {
				if i > 0 {
					h += step
					step += i * prime2
				}
				if at := scaled(h, m); b[at/8]>>(at%8)&1 == 0 {
					return false
				}
			}
			return true
		},
		"Counting": func(encoded []byte, hash uint64) bool {
			x, b := formatMix(hash), payload(encoded)
			at := (x >> 32) * param(encoded, 0) >> 32 * 64
			for i, salt := range formatSalts {
				word := binary.LittleEndian.Uint64(b[at+8*uint64(i):])
				if word>>(uint32(x)*salt>>28*4)&15 == 0 {
					return false
				}
			}
			return true
		},
		"Static": func(encoded []byte, hash uint64) bool {
			seed, segments, segmentSlots, width, b := param(encoded, 0), param(encoded, 1), param(encoded, 2), param(encoded, 3), payload(encoded)
			x := formatMix(hash + seed*0x9E3779B97F4A7C15)
			a := scaled(x, segments*segmentSlots)
			sum := uint64(0)
			for _, slot := range []uint64{a, (a + segmentSlots) ^ x>>18%segmentSlots, (a + 2*segmentSlots) ^ x%segmentSlots} {
				sum ^= binary.LittleEndian.Uint64(b[slot*width/8:]) >> (slot * width % 8)
			}
			return (sum^x^x>>32)&(1<<width-1) == 0
		},
	}
	const n = 3000
	rng := rand.New(rand.NewPCG(1, 2))
	hashes := make([]uint64, n)
	for i := range hashes {
		hashes[i] = rng.Uint64()
	}
	type encodable interface {
		MarshalBinary() ([]byte, error)
		ContainsHash(h uint64) bool
	}
	filter, classic, counting := must(bloom.New(n, 0.01)), must(bloom.NewClassic(n, 0.01)), must(bloom.NewCounting(n, 0.01))
	for _, h := range hashes {
		filter.AddHash(h)
		classic.AddHash(h)
		counting.AddHash(h)
	}
	for name, f := range map[string]encodable{"Filter": filter, "Classic": classic, "Counting": counting, "Static": must(bloom.NewStatic(hashes, 0.01))} {
		encoded := must(f.MarshalBinary())
		for _, h := range hashes {
			require.True(t, readers[name](encoded, h), name)
		}
		for range testkit.Cases(t, 20*n) {
			h := rng.Uint64()
			require.Equal(t, f.ContainsHash(h), readers[name](encoded, h), "%s and %#x", name, h)
		}
	}
}
