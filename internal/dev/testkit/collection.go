package testkit

import (
	"bytes"
	"errors"
	"testing"

	"github.com/distkit/distkit/internal/codec"
)

// Mutable is the method set common to all mutable types that store or count keys.
type Mutable[T any] interface {
	*T
	Clone() *T
	Equal(other *T) bool
	Reset()
	SizeBytes() int
	MarshalBinary() ([]byte, error)
}

// Collection describes a mutable type for [TestCollection].
type Collection[T any, P Mutable[T]] struct {
	// New returns an empty value that uses the given secret, which may be nil.
	New func(secret *[16]byte) P
	// Change adds the i-th key of an arbitrary sequence to p.
	Change func(p P, i int)
	// Merge merges other into p. It is nil if the type does not support merging.
	Merge func(p, other P) error
}

// TestCollection tests a type's Clone, Equal, Reset, Merge and SizeBytes methods.
func TestCollection[T any, P Mutable[T]](t *testing.T, c Collection[T, P]) {
	t.Helper()
	t.Run("copies", c.testCopies)
	t.Run("reset", c.testReset)
	t.Run("merge", c.testMerge)
	t.Run("size", c.testSize)
}

// add adds n consecutively numbered keys to p, starting at first, and returns p.
func (c *Collection[T, P]) add(p P, first, n int) P {
	for i := range n {
		c.Change(p, first+i)
	}
	return p
}

func encodingOf[T any, P Mutable[T]](t *testing.T, p P) []byte {
	t.Helper()
	encoded, err := p.MarshalBinary()
	if err != nil {
		t.Fatal(err)
	}
	return encoded
}

func (c Collection[T, P]) testCopies(t *testing.T) {
	p := c.add(c.New(nil), 0, 60)
	before := encodingOf(t, p)
	clone := P(p.Clone())
	if !clone.Equal(p) || !p.Equal(clone) {
		t.Fatalf("Clone returned %v, which does not equal the original, %v", clone, p)
	}
	c.add(clone, 1000, 50)
	if clone.Equal(p) {
		t.Fatal("Equal is still true after adding keys to only the clone")
	}
	if !bytes.Equal(before, encodingOf(t, p)) {
		t.Fatal("adding keys to the clone modified the original")
	}
}

func (c Collection[T, P]) testReset(t *testing.T) {
	p := c.add(c.New(nil), 0, 60)
	fresh := c.New(nil)
	p.Reset()
	if !p.Equal(fresh) || !bytes.Equal(encodingOf(t, p), encodingOf(t, fresh)) {
		t.Fatalf("the value after Reset, %v, differs from a new one, %v", p, fresh)
	}
	var zero T
	if fresh.Equal(&zero) || P(&zero).Equal(fresh) || !P(&zero).Equal(new(T)) || fresh.Equal(nil) {
		t.Fatalf("Equal returned %t for (new, zero), %t for (zero, new), %t for (zero, zero) and %t for (new, nil); want true only for (zero, zero)",
			fresh.Equal(&zero), P(&zero).Equal(fresh), P(&zero).Equal(new(T)), fresh.Equal(nil))
	}
	P(&zero).Reset()
	P(P(&zero).Clone()).Reset()
}

func (c Collection[T, P]) testMerge(t *testing.T) {
	if c.Merge == nil {
		return
	}
	left := c.add(c.New(nil), 0, 110)
	right := c.add(c.add(c.New(nil), 0, 60), 2000, 50)
	union, reverse := P(left.Clone()), P(right.Clone())
	if err := errors.Join(c.Merge(union, right), c.Merge(reverse, left)); err != nil {
		t.Fatal(err)
	}
	if !union.Equal(reverse) {
		t.Fatalf("Merge is not commutative: got %v in one order and %v in the other", union, reverse)
	}
	before := encodingOf(t, left)
	if err := c.Merge(left, c.New(&[16]byte{1})); !errors.Is(err, codec.ErrIncompatible) {
		t.Fatalf("merging values with different secrets returned %v, want ErrIncompatible", err)
	}
	if !bytes.Equal(before, encodingOf(t, left)) {
		t.Fatal("a failed merge changed the receiver")
	}
}

func (c Collection[T, P]) testSize(t *testing.T) {
	p := c.add(c.New(nil), 0, 60)
	if size, encoded := p.SizeBytes(), len(encodingOf(t, p)); size < encoded/2 {
		t.Fatalf("SizeBytes is %d, want at least half of the encoding's %d bytes", size, encoded)
	}
	if size := P(new(T)).SizeBytes(); size < 0 {
		t.Fatalf("SizeBytes of a zero value is %d, want at least 0", size)
	}
}
