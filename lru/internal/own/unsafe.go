//go:build !purego

package own

import (
	"strings"
	"unsafe"
)

// BoxedString is like Key for an interface value whose dynamic type is a string type. A short string's
// bytes share one allocation with its header, which saves a CPU cache miss per lookup and an object per
// garbage collection.
func BoxedString(key any) any {
	// An interface value holds its type and a pointer to the string header. Package reflect always
	// allocates a new header, so only a direct write can choose that pointer. The write changes this
	// function's copy of key, never the header that it shares with the caller.
	words := (*struct {
		_      unsafe.Pointer
		header *string
	})(unsafe.Pointer(&key))

	// With a 16-byte header, each of these fills one of the allocator's size classes.
	switch s := *words.header; {
	case len(s) <= 16:
		words.header = cloneInline[[16]byte](s)
	case len(s) <= 32:
		words.header = cloneInline[[32]byte](s)
	case len(s) <= 48:
		words.header = cloneInline[[48]byte](s)
	default:
		clone := strings.Clone(s)
		words.header = &clone
	}
	return key
}

// cloneInline returns a pointer to a copy of s, which must fit in an A.
func cloneInline[A [16]byte | [32]byte | [48]byte](s string) *string {
	p := new(struct {
		header string
		bytes  A
	})
	bytes := unsafe.Slice(&p.bytes[0], len(p.bytes))
	p.header = unsafe.String(&bytes[0], copy(bytes, s))
	return &p.header
}
