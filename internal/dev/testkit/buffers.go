package testkit

import (
	"slices"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/assert"
)

// Buffers provides arguments whose memory is later reused, as fiber does when a request ends.
type Buffers struct {
	control   bool // Reuse does nothing
	overwrite []func()
}

// String returns a copy of s that Reuse fills with the letter x.
func (b *Buffers) String(s string) string {
	return unsafe.String(unsafe.SliceData(b.Bytes([]byte(s))), len(s))
}

// Bytes returns a copy of p that Reuse fills with the letter x.
func (b *Buffers) Bytes(p []byte) []byte {
	p = slices.Clone(p)
	b.overwrite = append(b.overwrite, func() {
		for i := range p {
			p[i] = 'x'
		}
	})
	return p
}

// BufferOf returns a copy of elements that b.Reuse clears.
func BufferOf[T any](b *Buffers, elements ...T) []T {
	elements = slices.Clone(elements)
	b.overwrite = append(b.overwrite, func() { clear(elements) })
	return elements
}

// Reuse overwrites the arguments provided so far. Call it as soon as the call under test returns.
func (b *Buffers) Reuse() {
	if !b.control {
		for _, f := range b.overwrite {
			f()
		}
	}
	b.overwrite = nil
}

// TestReusedBuffers runs a subtest that calls scenario twice, first with buffers that are never
// overwritten. Both runs must return the same non-nil outcome.
func TestReusedBuffers(t *testing.T, name string, scenario func(*testing.T, *Buffers) (outcome any)) {
	t.Run(name, func(t *testing.T) {
		want := scenario(t, &Buffers{control: true})
		assert.NotNil(t, want)
		assert.Equal(t, want, scenario(t, new(Buffers)), "an argument was used after its call returned")
	})
}
