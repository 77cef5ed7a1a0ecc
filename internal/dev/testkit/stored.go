package testkit

import (
	"bytes"
	"encoding"
	"encoding/gob"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"regexp"
	"testing"
	"testing/iotest"
	"testing/synctest"

	"github.com/distkit/distkit/internal/codec"
)

// Stored describes a test value whose type uses the internal/codec envelope. [TestStored] checks
// that the type follows the encoding rules, and [FuzzStored] searches for inputs that violate them.
// Use one Stored per representation, such as sparse and dense. Keep values small, because the tests
// flip every bit of the encoding.
type Stored struct {
	Name string
	// Value is a pointer to a populated value. The tests cover whichever standard encoding methods
	// it implements.
	Value any
	// Receiver returns a value to decode into. If nil, a zero value is used.
	Receiver func() any
	// Keyed returns a value that holds n keys (1 or 2) and uses the given secret, which may be nil.
	// Leave Keyed nil if the type does not support secrets.
	Keyed func(secret *[16]byte, n int) any
	// Converts indicates that decoding converts the data to the receiver's parameters, so
	// re-encoding may produce different bytes.
	Converts bool
	// Timed indicates that the encoding records the time, so the tests must stop the clock.
	Timed bool
	// Memory is the number of bytes that decoding may allocate beyond eight times the input size,
	// for inputs no larger than Value's encoding. The default is 1 MiB.
	Memory uint64
}

func (s *Stored) receiver() any {
	if s.Receiver != nil {
		return s.Receiver()
	}
	return reflect.New(reflect.TypeOf(s.Value).Elem()).Interface()
}

// TestStored runs the encoding conformance tests on each value.
func TestStored(t *testing.T, values ...Stored) {
	t.Helper()
	for i := range values {
		s := &values[i]
		t.Run(s.Name, func(t *testing.T) {
			s.run(t, "round trip", s.testRoundTrip)
			s.run(t, "text", s.testText)
			s.run(t, "corruption", s.testCorruption)
			s.run(t, "newer release", s.testNewer)
			s.run(t, "extreme values", s.testExtremes)
			s.run(t, "secrets", s.testSecrets)
			s.run(t, "broken streams", s.testBrokenStreams)
			s.run(t, "zero value", s.testZero)
		})
	}
}

// run runs f as a subtest, in virtual time if s is Timed.
func (s *Stored) run(t *testing.T, name string, f func(*testing.T)) {
	if s.Timed {
		t.Run(name, func(t *testing.T) { synctest.Test(t, f) })
		return
	}
	t.Run(name, f)
}

// encode encodes v with MarshalBinary if it has that method, or with WriteTo otherwise.
func encode(v any) ([]byte, error) {
	if m, ok := v.(encoding.BinaryMarshaler); ok {
		return m.MarshalBinary()
	}
	var b bytes.Buffer
	_, err := v.(io.WriterTo).WriteTo(&b)
	return b.Bytes(), err
}

func (s *Stored) encoded(t testing.TB, v any) []byte {
	t.Helper()
	encoded, err := encode(v)
	if err != nil {
		t.Fatalf("encoding %s: %v", s.Name, err)
	}
	return encoded
}

// source selects a decoding method.
type source int

const (
	fromSlice  source = iota // UnmarshalBinary
	fromStream               // ReadFrom
)

var sources = []source{fromSlice, fromStream}

// decode decodes into v using the selected method, and returns ok == false if v lacks that method.
func decode(v any, encoded []byte, from source) (err error, ok bool) {
	if from == fromSlice {
		m, ok := v.(encoding.BinaryUnmarshaler)
		if !ok {
			return nil, false
		}
		return m.UnmarshalBinary(encoded), true
	}
	m, ok := v.(io.ReaderFrom)
	if !ok {
		return nil, false
	}
	src := bytes.NewReader(encoded)
	n, err := m.ReadFrom(iotest.HalfReader(src))
	switch {
	case int(n) != len(encoded)-src.Len():
		return fmt.Errorf("ReadFrom returned %d, but consumed %d bytes", n, len(encoded)-src.Len()), true
	case err == nil && src.Len() > 0:
		return fmt.Errorf("%w: %d bytes follow the encoding", codec.ErrCorrupt, src.Len()), true
	}
	return err, true
}

// mustDecode checks that each decoding method accepts the input, and that the result re-encodes to
// the same bytes.
func (s *Stored) mustDecode(t *testing.T, encoded []byte) {
	t.Helper()
	for _, from := range sources {
		v := s.receiver()
		input := bytes.Clone(encoded)
		err, ok := decode(v, input, from)
		clear(input) // the result must not retain it
		if !ok {
			continue
		}
		if err != nil {
			t.Fatalf("decoding: %v", err)
		}
		if again := s.encoded(t, v); !bytes.Equal(again, encoded) {
			t.Fatalf("a round trip changed the encoding to\n%x, want\n%x", again, encoded)
		}
	}
}

func (s *Stored) testRoundTrip(t *testing.T) {
	encoded := s.encoded(t, s.Value)
	s.mustDecode(t, encoded)
	if v, ok := s.Value.(encoding.BinaryAppender); ok {
		appended, err := v.AppendBinary([]byte("before"))
		if err != nil || !bytes.Equal(appended, append([]byte("before"), encoded...)) {
			t.Fatalf("AppendBinary returned %x, %v, want the prefix followed by %x", appended, err, encoded)
		}
	}
	w, ok := s.Value.(io.WriterTo)
	if !ok {
		return
	}
	var stream bytes.Buffer
	for range 2 {
		if n, err := w.WriteTo(&stream); err != nil || int(n) != len(encoded) {
			t.Fatalf("WriteTo returned %d, %v, want %d", n, err, len(encoded))
		}
	}
	if !bytes.Equal(stream.Bytes(), append(bytes.Clone(encoded), encoded...)) {
		t.Fatalf("two WriteTo calls wrote %x, want two copies of MarshalBinary's %x", stream.Bytes(), encoded)
	}
	// ReadFrom must consume exactly one of several concatenated encodings.
	stream.WriteByte('x')
	for range 2 {
		v := s.receiver()
		n, err := v.(io.ReaderFrom).ReadFrom(iotest.OneByteReader(&stream))
		if err != nil || int(n) != len(encoded) || !bytes.Equal(s.encoded(t, v), encoded) {
			t.Fatalf("ReadFrom returned %d, %v, want %d, nil and the original value", n, err, len(encoded))
		}
	}
	if stream.Len() != 1 {
		t.Fatalf("ReadFrom must stop at the end of its encoding: %d bytes are unread, want 1", stream.Len())
	}
	n, err := s.receiver().(io.ReaderFrom).ReadFrom(new(bytes.Buffer))
	if n != 0 || !errors.Is(err, io.EOF) || !errors.Is(err, codec.ErrCorrupt) {
		t.Fatalf("ReadFrom of an empty stream returned %d, %v, want 0 and an error matching io.EOF and ErrCorrupt", n, err)
	}
}

// testText checks round trips through JSON, which uses the text form, and gob, which uses the
// binary form.
func (s *Stored) testText(t *testing.T) {
	encoded := s.encoded(t, s.Value)
	if _, ok := s.Value.(encoding.TextMarshaler); ok {
		text, err := json.Marshal(s.Value)
		if err != nil {
			t.Fatal(err)
		}
		v := s.receiver()
		if err := json.Unmarshal(text, v); err != nil || !bytes.Equal(s.encoded(t, v), encoded) {
			t.Fatalf("the value did not survive a JSON round trip (error: %v)", err)
		}
		u := s.receiver().(encoding.TextUnmarshaler)
		for _, text := range []string{"", "no base64!", string(text[1 : len(text)-2])} {
			if err := u.UnmarshalText([]byte(text)); !errors.Is(err, codec.ErrCorrupt) {
				t.Fatalf("UnmarshalText(%.20q) returned %v, want ErrCorrupt", text, err)
			}
		}
	}
	if _, ok := s.Value.(encoding.BinaryMarshaler); ok {
		var b bytes.Buffer
		v := s.receiver()
		if err := errors.Join(gob.NewEncoder(&b).Encode(s.Value), gob.NewDecoder(&b).Decode(v)); err != nil || !bytes.Equal(s.encoded(t, v), encoded) {
			t.Fatalf("the value did not survive a gob round trip (error: %v)", err)
		}
	}
}

// testSecrets checks that an encoding does not contain its secret, and decodes only into a receiver
// with the same secret.
func (s *Stored) testSecrets(t *testing.T) {
	if s.Keyed == nil {
		return
	}
	secrets := []*[16]byte{nil, {0x5e, 1, 14: 0xc7, 15: 0x17}, {0x5e, 2, 14: 0xc7, 15: 0x17}}
	for _, theirs := range secrets {
		encoded := s.encoded(t, s.Keyed(theirs, 1))
		if theirs != nil && bytes.Contains(encoded, theirs[:]) {
			t.Fatal("the encoding leaks the secret")
		}
		for _, mine := range secrets {
			v := s.Keyed(mine, 2)
			before := s.encoded(t, v)
			if mine != theirs {
				s.checkRejected(t, v, before, encoded, codec.ErrIncompatible, "another secret")
				continue
			}
			for _, from := range sources {
				if err, ok := decode(v, encoded, from); ok && err != nil {
					t.Fatalf("decoding with the matching secret failed: %v", err)
				}
				if !bytes.Equal(s.encoded(t, v), encoded) {
					t.Fatal("the decoded value encodes differently, but decoding must preserve the receiver's secret")
				}
			}
		}
	}
}

// testBrokenStreams checks that I/O errors are returned to the caller, and not reported as
// corruption.
func (s *Stored) testBrokenStreams(t *testing.T) {
	failure := errors.New("disk is full")
	encoded := s.encoded(t, s.Value)
	if w, ok := s.Value.(io.WriterTo); ok {
		for limit := range encoded {
			if n, err := w.WriteTo(&shortWriter{limit, failure}); int(n) != limit || !errors.Is(err, failure) {
				t.Fatalf("with room for %d bytes, WriteTo returned %d, %v, want %d, %v", limit, n, err, limit, failure)
			}
		}
	}
	r, ok := s.receiver().(io.ReaderFrom)
	if !ok {
		return
	}
	for cut := range encoded {
		n, err := r.ReadFrom(io.MultiReader(bytes.NewReader(encoded[:cut]), iotest.ErrReader(failure)))
		if int(n) != cut || !errors.Is(err, failure) || errors.Is(err, codec.ErrCorrupt) {
			t.Fatalf("with a reader that fails after %d bytes, ReadFrom returned %d, %v, want that count and the reader's error, not ErrCorrupt", cut, n, err)
		}
		_, err = r.ReadFrom(bytes.NewReader(encoded[:cut]))
		end := io.ErrUnexpectedEOF
		if cut == 0 {
			end = io.EOF
		}
		if !errors.Is(err, end) {
			t.Fatalf("with a stream truncated to %d bytes, ReadFrom returned %v, want %v", cut, err, end)
		}
	}
}

// shortWriter accepts a limited number of bytes and then fails.
type shortWriter struct {
	remaining int
	err       error
}

func (w *shortWriter) Write(p []byte) (int, error) {
	n := min(len(p), w.remaining)
	w.remaining -= n
	if n < len(p) {
		return n, w.err
	}
	return n, nil
}

// testZero checks that encoding a zero value either round-trips, or fails with an error that names
// a constructor or option.
func (s *Stored) testZero(t *testing.T) {
	v := reflect.New(reflect.TypeOf(s.Value).Elem()).Interface()
	encoded, err := encode(v)
	if err == nil {
		s.mustDecode(t, encoded)
		return
	}
	if len(encoded) > 0 || !regexp.MustCompile("New|With").MatchString(err.Error()) {
		t.Fatalf("encoding a zero value returned %d bytes and %v, want an error that names a constructor or an option", len(encoded), err)
	}
	if a, ok := v.(encoding.BinaryAppender); ok {
		if b, err := a.AppendBinary([]byte("before")); err == nil || string(b) != "before" {
			t.Fatalf("AppendBinary of a zero value returned %q, %v, want the unchanged prefix and an error", b, err)
		}
	}
	if m, ok := v.(encoding.TextMarshaler); ok {
		if text, err := m.MarshalText(); err == nil {
			t.Fatalf("MarshalText of a zero value returned %q, want an error", text)
		}
	}
}
