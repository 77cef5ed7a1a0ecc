package cms

import (
	"github.com/distkit/distkit/internal/codec"
	"github.com/distkit/distkit/internal/hash64"
	"github.com/distkit/distkit/internal/options"
)

// ErrCorrupt means that the bytes are not a valid encoding of the type: they are damaged,
// truncated, too long, or of another type. All packages of distkit share this value.
var ErrCorrupt = codec.ErrCorrupt

// ErrNewerVersion means that the encoding is valid, but only a newer release can read its
// layout. All packages of distkit share this value.
var ErrNewerVersion = codec.ErrNewerVersion

// ErrIncompatible means that two valid values do not match: sketches with different
// sizes, counters or secrets in Merge, a sketch in Subtract that was never merged into
// the other, or an encoding that was made with another secret. All packages of distkit
// share this value.
var ErrIncompatible = codec.ErrIncompatible

// Option configures a constructor. Each option lists the types that it applies to.
// Passing it to another constructor is an error.
type Option func(*config)

// WithConservative makes Add raise only the counters that are below the new estimate.
// That about halves the error and costs a Sketch next to no time. But Subtract,
// InnerProduct and CountMean need a plain sketch. A merged sketch still never
// underestimates, but it is less accurate than a single sketch of both streams. It
// applies to Sketch, Concurrent and Sharded.
func WithConservative() Option {
	return func(c *config) {
		c.conservative = true
		c.Note(optConservative)
	}
}

// WithWideCounters uses counters of 64 bits instead of 32, for bytes or money. It
// doubles the memory. Counters of 32 bits stay at 4,294,967,295 once they reach it. It
// applies to Sketch, Concurrent, Sharded and Window.
func WithWideCounters() Option {
	return func(c *config) {
		c.wide = true
		c.Note(optWide)
	}
}

// WithSecret hashes keys with SipHash-2-4 under the secret instead of XXH64. It
// applies to all types. Use it if untrusted clients choose the keys, because they can
// invert XXH64 to inflate the count of a key. It costs about 10 ns for each key.
// Encodings never contain the secret, and only a receiver with the same secret can decode
// them. A distkit.Secret fits.
func WithSecret(secret [16]byte) Option {
	return func(c *config) {
		c.keys = hash64.NewKeyed(&secret)
		c.Note(optSecret)
	}
}

const (
	optConservative options.Set = 1 << iota
	optWide
	optSecret
	optCounters
	optPanes
)

var optionNames = options.Names{"WithConservative", "WithWideCounters", "WithSecret", "WithCounters", "WithPanes"}

type config struct {
	options.Given
	keyed
	conservative, wide bool
	counters, panes    int
}

// newConfig applies opts for the named constructor, which accepts the options in
// allowed.
func newConfig(constructor string, allowed options.Set, opts []Option) (config, error) {
	var c config
	err := options.Apply("cms", constructor, &c, &c.Given, optionNames, allowed, opts)
	return c, err
}

// keyed hashes the keys of a type. A receiver keeps it when it decodes.
type keyed struct{ keys hash64.Keyed }

// Hash returns the hash of key to pass to AddHash and CountHash: distkit.Hash(key), or
// the secret's Hash if there is a secret.
func (k keyed) Hash(key []byte) uint64 { return k.keys.Hash(key) }

// HashString is like Hash for a string key.
func (k keyed) HashString(key string) uint64 { return k.keys.HashString(key) }
