package merklehash

import (
	"bytes"
	"crypto/sha256"
	"hash"
	"slices"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Both Hasher implementations must match crypto/sha256, even when a Hasher is reused across calls.
func TestHasherMatchesSHA256(t *testing.T) {
	assert.True(t, directWorks(), "this Go release changed the layout of the marshaled SHA-256 state")
	for _, h := range []*Hasher{newDirectHasher(), newPlainHasher(), Get()} {
		a, b := Hash{1, 2, 3}, Hash{4, 5, 6}
		for n := MaxShort; n >= 0; n-- {
			data := bytes.Repeat([]byte{byte(n), 0xff}, MaxShort)[:n]
			for _, prefix := range []byte{0, 1, 0x80} {
				require.Equal(t, sha256.Sum256(append([]byte{prefix}, data...)), h.Short(prefix, data), n)
				want := sha256.Sum256(slices.Concat([]byte{prefix}, a[:], b[:]))
				got := h.Pair(prefix, &a, &b)
				require.Equal(t, want, got)
				a, b = got, a
			}
		}
	}
}

func TestHasherDoesNotAllocate(t *testing.T) {
	a, short, long := Hash{1}, make([]byte, 20), make([]byte, MaxShort)
	Get().Put()
	testkit.NoAllocs(t, "hashing", func() {
		h := Get()
		a = h.Pair(1, &a, &a)
		h.Short(0, short)
		h.Short(0, long)
		h.Put()
	})
}

// unknownLayoutHash simulates a SHA-256 implementation that marshals its state in a different
// format.
type unknownLayoutHash struct{ hash.Hash }

func (unknownLayoutHash) AppendBinary(b []byte) ([]byte, error) { return append(b, 1, 2, 3), nil }

func TestUnknownStateLayout(t *testing.T) {
	h := newDirectHasher()
	h.s = unknownLayoutHash{sha256.New()}
	assert.Equal(t, Hash{}, h.Short(0, nil))
}

func BenchmarkPair(b *testing.B) {
	x := Hash{1}
	b.Run("impl=direct", func(b *testing.B) {
		h := newDirectHasher()
		for b.Loop() {
			x = h.Pair(1, &x, &x)
		}
	})
	b.Run("impl=Sum256", func(b *testing.B) {
		h := newPlainHasher()
		for b.Loop() {
			x = h.Pair(1, &x, &x)
		}
	})
}
