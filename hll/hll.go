package hll

import (
	"github.com/distkit/distkit/internal/codec"
	"github.com/distkit/distkit/internal/hash64"
)

// ErrCorrupt means that the bytes are not a valid encoding of the type: they are damaged,
// truncated, too long, or of another type. All packages of distkit share this value.
var ErrCorrupt = codec.ErrCorrupt

// ErrNewerVersion means that the encoding is valid, but only a newer release can read its
// layout. All packages of distkit share this value.
var ErrNewerVersion = codec.ErrNewerVersion

// ErrIncompatible means that two valid values do not match: sketches with different
// secrets, a sketch with a lower precision than the one that it is merged into, or an
// encoding that was made with another secret. All packages of distkit share this value.
var ErrIncompatible = codec.ErrIncompatible

// keyed hashes the keys of a type. A receiver keeps it when it decodes.
type keyed struct{ keys hash64.Keyed }

// Hash returns the hash of key to pass to AddHash: distkit.Hash(key), or the secret's
// Hash if there is a secret.
func (k keyed) Hash(key []byte) uint64 { return k.keys.Hash(key) }

// HashString is like Hash for a string key.
func (k keyed) HashString(key string) uint64 { return k.keys.HashString(key) }

// remix returns the word that determines the register and its value. It is a bijection,
// so different hashes stay different. Its bits are evenly distributed even if those of
// h are not: h may be a row number, or all keys may be from a shard that was selected
// by bits of h.
func remix(h uint64) uint64 { return hash64.Mix(h, hash64.SaltHLL) }
