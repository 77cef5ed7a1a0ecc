package testkit

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"testing"

	"github.com/distkit/distkit/internal/codec"
)

// checkRejected checks that each decoding method rejects a bad input with the wanted error, and
// that the receiver (filled) still has its previous encoding (before).
func (s *Stored) checkRejected(t *testing.T, filled any, before, bad []byte, want error, what string, args ...any) {
	t.Helper()
	for _, from := range sources {
		if err, ok := decode(filled, bad, from); ok && !errors.Is(err, want) {
			t.Fatalf("%s: the error is %v, want %v", fmt.Sprintf(what, args...), err, want)
		}
	}
	if !bytes.Equal(s.encoded(t, filled), before) {
		t.Fatalf("%s: a failed decode modified the receiver", fmt.Sprintf(what, args...))
	}
}

// filled returns a receiver that holds a decoded copy of s.Value, along with its encoding.
func (s *Stored) filled(t *testing.T) (v any, encoded []byte) {
	t.Helper()
	v = s.receiver()
	encoded = s.encoded(t, s.Value)
	err, ok := decode(v, encoded, fromSlice)
	if !ok {
		err, _ = decode(v, encoded, fromStream)
	}
	if err != nil {
		t.Fatal(err)
	}
	return v, encoded
}

// testCorruption checks that decoders detect every truncation and bit flip, trailing data, and an
// encoding of the wrong kind.
func (s *Stored) testCorruption(t *testing.T) {
	v, encoded := s.filled(t)
	for cut := range encoded {
		s.checkRejected(t, v, encoded, encoded[:cut], codec.ErrCorrupt, "cut to %d bytes", cut)
	}
	bad := bytes.Clone(encoded)
	for bit := range 8 * len(encoded) {
		bad[bit/8] ^= 1 << (bit % 8)
		s.checkRejected(t, v, encoded, bad, codec.ErrCorrupt, "bit %d", bit)
		bad[bit/8] ^= 1 << (bit % 8)
	}
	s.checkRejected(t, v, encoded, append(bad, 0), codec.ErrCorrupt, "a trailing byte")
	other := codec.AppendSum(codec.AppendHeader(nil, codec.Header{Kind: 255}, 0), 0)
	s.checkRejected(t, v, encoded, other, codec.ErrCorrupt, "an encoding of another kind")
}

// Resum recomputes the checksum of a modified encoding, in place.
func Resum(encoded []byte) []byte { return codec.AppendSum(encoded[:len(encoded)-8], 0) }

// testNewer checks that an unknown version or critical flag in an intact encoding is reported as
// ErrNewerVersion.
func (s *Stored) testNewer(t *testing.T) {
	v, encoded := s.filled(t)
	for _, bad := range Newer(encoded) {
		s.checkRejected(t, v, encoded, bad, codec.ErrNewerVersion, "header is %x", bad[:8])
	}
}

// Newer returns two intact copies of an encoding that require a newer release: one has an unknown
// version, and the other an unknown critical flag.
func Newer(encoded []byte) (copies [][]byte) {
	const version, critical = 3, 4
	for _, at := range []int{version, critical} {
		c := bytes.Clone(encoded)
		c[at] |= 0x80
		copies = append(copies, Resum(c))
	}
	return copies
}

// AddEncoding seeds a fuzz target with a valid encoding, and with copies that decode to ErrCorrupt
// and ErrNewerVersion.
func AddEncoding(f *testing.F, encoded []byte) {
	f.Add(encoded)
	f.Add(encoded[:len(encoded)/2])
	for _, c := range Newer(encoded) {
		f.Add(c)
	}
}

// CheckDecodeError fails the test unless err wraps one of the three codec errors.
func CheckDecodeError(t testing.TB, err error) {
	t.Helper()
	if !errors.Is(err, codec.ErrCorrupt) && !errors.Is(err, codec.ErrIncompatible) && !errors.Is(err, codec.ErrNewerVersion) {
		t.Fatalf("decoding returned %v, want ErrCorrupt, ErrIncompatible or ErrNewerVersion", err)
	}
}

// extremes lists boundary values that often break decoders.
var extremes = []uint64{
	0, 1, 1 << 16, 1 << 27, 1<<32 - 1, 1 << 32, 1 << 40, 1 << 58, 1 << 59, 1 << 61, 1 << 63, math.MaxInt64, math.MaxUint64,
	math.Float64bits(math.Inf(1)), math.Float64bits(math.NaN()), math.Float64bits(1e-300),
}

// testExtremes writes extreme values at each offset in the first 200 bytes of an encoding, and
// repairs the checksum. Decoders may accept or reject the result, but must not allocate out of
// proportion to its size.
func (s *Stored) testExtremes(t *testing.T) {
	encoded := s.encoded(t, s.Value)
	for at := 0; at+8 <= min(len(encoded)-8, 200); at++ {
		var encodings [][]byte
		for _, v := range extremes {
			bad := bytes.Clone(encoded)
			binary.LittleEndian.PutUint64(bad[at:], v)
			encodings = append(encodings, Resum(bad))
		}
		s.checkInputs(t, encodings...)
	}
}

// checkInputs runs checkDecoding on inputs of equal length, and checks each one's memory use.
// Measuring memory stops the world, so inputs are measured individually only if their total exceeds
// the limit for one.
func (s *Stored) checkInputs(t testing.TB, encodings ...[]byte) {
	t.Helper()
	maxBytes := cmp.Or(s.Memory, 1<<20) + 8*uint64(len(encodings[0]))
	together := AllocatedBytes(func() {
		for _, encoded := range encodings {
			s.checkDecoding(t, encoded)
		}
	})
	if together <= maxBytes {
		return
	}
	for _, encoded := range encodings {
		for _, from := range sources {
			v := s.receiver()
			if used := AllocatedBytes(func() { _, _ = decode(v, encoded, from) }); used > maxBytes {
				t.Fatalf("decoding %d bytes allocated %d bytes, want at most %d; input: %x", len(encoded), used, maxBytes, encoded)
			}
		}
	}
}

// checkDecoding checks the rules that hold for arbitrary input: both decoding methods agree on
// whether it is valid, errors wrap one of the three codec errors, and accepted input is canonical.
func (s *Stored) checkDecoding(t testing.TB, encoded []byte) {
	t.Helper()
	var errs []error
	for _, from := range sources {
		v := s.receiver()
		err, ok := decode(v, encoded, from)
		if !ok {
			continue
		}
		errs = append(errs, err)
		if err != nil {
			CheckDecodeError(t, err)
			continue
		}
		// Byte 5 holds the optional flags, which re-encoding may drop.
		if again, err := encode(v); err != nil || !bytes.Equal(again, encoded) && encoded[5] == 0 && !s.Converts {
			t.Fatalf("decoded %x, but encoding it again returned %x, %v; want the same bytes", encoded, again, err)
		}
	}
	if len(errs) == 2 && (errs[0] == nil) != (errs[1] == nil) {
		t.Fatalf("UnmarshalBinary and ReadFrom disagree on %x: %v, %v", encoded, errs[0], errs[1])
	}
}

// FuzzStored fuzzes each value's decoders. It tries every input both as is and with a repaired
// checksum.
func FuzzStored(f *testing.F, values ...Stored) {
	f.Helper()
	for i := range values {
		s := &values[i]
		AddEncoding(f, s.encoded(f, s.Value))
		if s.Keyed != nil {
			f.Add(s.encoded(f, s.Keyed(&[16]byte{0x5e}, 1))) // decodes to ErrIncompatible
		}
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		for i := range values {
			values[i].checkInputs(t, data)
			if len(data) >= 8 {
				values[i].checkInputs(t, Resum(bytes.Clone(data)))
			}
		}
	})
}
