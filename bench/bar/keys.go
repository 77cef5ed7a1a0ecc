package bar

import (
	"math/rand/v2"
	"unsafe"

	"github.com/distkit/distkit/internal/dev/testkit"
)

const keySize = 24

// Keys is a list of 24-byte keys such as "user:0000000000000000042". The keys are laid out in
// memory in the order they are used, as in a request stream. Lists never share memory, so a string
// comparison cannot take the equal-pointer shortcut. Keys are available as strings or byte slices
// without copying.
type Keys struct {
	text []byte
	mask int
}

// NewKeys returns a list of keys numbered by successive calls to next. Its length is n rounded up
// to a power of two, and larger indexes wrap around.
func NewKeys(n int, next func() uint64) Keys {
	size := 1
	for size < n {
		size *= 2
	}
	k := Keys{make([]byte, size*keySize), size - 1}
	for i := range size {
		key, number := k.Bytes(i), next()
		copy(key, "user:")
		for at := keySize - 1; at >= len("user:"); at-- {
			key[at], number = '0'+byte(number%10), number/10
		}
	}
	return k
}

// Sequence returns the keys 0, 1, 2 and so on, at least n of them.
func Sequence(n int) Keys {
	i := uint64(0)
	return NewKeys(n, func() uint64 {
		i++
		return i - 1
	})
}

// Uniform returns keys drawn uniformly from the first n of a Sequence. The list is long enough that
// the CPU's branch predictor cannot memorize it.
func Uniform(n int) Keys {
	rng := rand.New(rand.NewPCG(1, 2))
	return NewKeys(min(max(n, 1<<16), 1<<21), func() uint64 { return rng.Uint64N(uint64(n)) })
}

// Zipf returns about a million Zipf-distributed keys drawn from the first n of a Sequence.
func Zipf(exponent float64, n int) Keys { return NewKeys(1<<20, testkit.Zipf(1, exponent, uint64(n))) }

// Bytes returns key i.
func (k Keys) Bytes(i int) []byte { return k.text[i&k.mask*keySize:][:keySize:keySize] }

// String returns key i.
func (k Keys) String(i int) string { return unsafe.String(&k.text[i&k.mask*keySize], keySize) }
