package bloom

import "github.com/distkit/distkit/internal/codec"

// acceptSize returns an error if an encoding needs more memory than the receiver allows.
func (k *keyed) acceptSize(bytes uint64) error {
	if k.limit != 0 && bytes > k.limit {
		return codec.Incompatible("bloom", "encoding needs %d bytes, limit of WithMaxBytes is %d", bytes, k.limit)
	}
	return nil
}

// acceptSecret returns an error if the encoding was made with another secret than the
// receiver. The check value of the secret is the last parameter of the encoding.
func (k *keyed) acceptSecret(h codec.Header) error {
	return codec.CheckSecret(h.Kind, h.Params[len(h.Params)-1], k.keys.Secret())
}
