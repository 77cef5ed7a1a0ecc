package bloom

import "github.com/distkit/distkit/internal/codec"

// checkEncodedSize returns ErrIncompatible if decoding a filter of the given size would exceed the
// WithMaxBytes limit.
func (s *settings) checkEncodedSize(bytes uint64) error {
	if s.maxBytes != 0 && bytes > s.maxBytes {
		return codec.Incompatible("bloom", "encoding needs %d bytes, but WithMaxBytes is %d", bytes, s.maxBytes)
	}
	return nil
}

// checkSecret returns ErrIncompatible if the encoded filter and the receiver have different
// secrets. Every filter format stores the secret's check value as its last header parameter.
func (s *settings) checkSecret(h codec.Header) error {
	return codec.CheckSecret(h.Kind, h.Params[len(h.Params)-1], s.hasher.Secret())
}
