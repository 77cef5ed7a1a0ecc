package hll

import (
	"github.com/distkit/distkit/internal/codec"
	"github.com/distkit/distkit/internal/hash64"
)

// payload is the part of an encoding after the header.
type payload interface {
	size() int
	appendTo(b []byte) []byte
}

// stored is a type that has an encoding.
type stored interface {
	format() codec.Format
	// encode returns header and payload, or false for a zero value. The caller sets
	// kind, version and the last parameter, which is the check value of the secret.
	encode() (codec.Header, payload, bool)
	// accept checks the header against the number of bytes in the payload.
	accept(h codec.Header, payload int) error
	// restore replaces the receiver with the value of an accepted header and the payload
	// that it reads. It calls [codec.Reader.Verify] before it changes anything.
	restore(h codec.Header, r *codec.Reader) error
	key() *[16]byte
}

func (k keyed) key() *[16]byte { return k.keys.Secret() }

// image implements [codec.Stored]. It keeps the payload after it has returned the
// header, which needs its length, so that tokens are sorted only once.
type image struct {
	of      stored
	payload payload
}

func imageOf(s stored) *image { return &image{of: s} }

func (i *image) Format() codec.Format { return i.of.format() }

func (i *image) Header() (h codec.Header, size int, ok bool) {
	h, i.payload, ok = i.of.encode()
	if !ok {
		return h, 0, false
	}
	h.Params[len(h.Params)-1] = hash64.Check(i.of.key())
	return h, i.payload.size(), true
}

func (i *image) AppendPayload(b []byte) []byte { return i.payload.appendTo(b) }

func (i *image) Accept(h codec.Header, payload uint64) error { return i.of.accept(h, int(payload)) }

func (i *image) Restore(h codec.Header, r *codec.Reader) error { return i.of.restore(h, r) }
