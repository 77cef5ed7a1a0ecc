package testkit

import (
	"bytes"
	"encoding"
	"io"
	"reflect"
	"testing"
)

// Openable is a serializable value that reports its memory use.
type Openable interface {
	encoding.BinaryMarshaler
	encoding.BinaryUnmarshaler
	io.ReaderFrom
	SizeBytes() int
}

// TestOpening tests how much memory decoding allocates. UnmarshalBinary may allocate up to
// sliceRatio times the decoded value's size, and ReadFrom up to streamRatio times. For a truncated
// stream, allocation must be proportional to the bytes received, not the declared length. Use a
// value of at least 500 kB, so that fixed-size buffers are negligible.
func TestOpening(t *testing.T, name string, v Openable, sliceRatio, streamRatio float64) {
	t.Helper()
	SkipIfShortOrInstrumented(t)
	encoded, err := v.MarshalBinary()
	if err != nil {
		t.Fatal(err)
	}
	zero := func() Openable { return reflect.New(reflect.TypeOf(v).Elem()).Interface().(Openable) }
	measure := func(maxRatio float64, how string, open func(into Openable) error) {
		into := zero()
		var err error
		used := AllocatedBytes(func() { err = open(into) })
		if err != nil {
			t.Fatalf("%s: %s: %v", name, how, err)
		}
		ratio := float64(used) / float64(into.SizeBytes())
		t.Logf("%s: %s of %d bytes allocates %.2f times that", name, how, into.SizeBytes(), ratio)
		if ratio > maxRatio {
			t.Errorf("%s: %s allocates %.2f times the memory of the value, want at most %.2f", name, how, ratio, maxRatio)
		}
	}
	measure(sliceRatio, "UnmarshalBinary", func(into Openable) error { return into.UnmarshalBinary(encoded) })
	measure(streamRatio, "ReadFrom", func(into Openable) error {
		_, err := into.ReadFrom(bytes.NewReader(encoded))
		return err
	})
	for _, arrived := range []int{200, 10_000, 100_000} {
		into := zero()
		used := AllocatedBytes(func() { _, err = into.ReadFrom(bytes.NewReader(encoded[:arrived])) })
		if err == nil || used > uint64(5*arrived+160<<10) {
			t.Errorf("%s: ReadFrom of a stream truncated to %d bytes allocated %d bytes and returned %v, want an error and at most %d bytes", name, arrived, used, err, 5*arrived+160<<10)
		}
	}
}
