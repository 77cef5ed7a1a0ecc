package bloom

import (
	"errors"
	"fmt"
	"math"
	"time"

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

// ErrIncompatible means that two valid values do not match: filters with different
// sizes, layouts or secrets in Merge, or an encoding that was made with another secret or
// exceeds the receiver's WithMaxBytes. All packages of distkit share this value.
var ErrIncompatible = codec.ErrIncompatible

// Option configures a constructor. Each option lists the types that it applies to.
// Passing it to another constructor is an error.
type Option func(*config)

// WithSecret hashes keys with SipHash-2-4 under the secret instead of XXH64. It applies
// to all types, but not to NewParquet. Use it if untrusted clients choose the keys,
// because they can invert XXH64 to fill or deceive a filter. It costs about 10 ns for
// each key. Encodings never contain the secret, and only a receiver with the same secret
// can decode them. A distkit.Secret fits.
func WithSecret(secret [16]byte) Option {
	return func(c *config) {
		c.keys = hash64.NewKeyed(&secret)
		c.Note(optSecret)
	}
}

// WithMaxBytes limits the memory of a filter to n > 0 bytes. Creating, growing or
// decoding a larger filter fails. A receiver keeps its limit when it decodes. It
// applies to all types except View. By default only the type's own limit applies.
func WithMaxBytes(n uint64) Option {
	return func(c *config) {
		c.limit = n
		c.Note(optMaxBytes)
		if n == 0 {
			c.Fail("limit of WithMaxBytes is 0, want at least 1")
		}
	}
}

// WithPowerOfTwo rounds the number of 32-byte blocks up to a power of two. Some readers
// of Parquet files require that (ClickHouse, Arrow C++, Velox). It costs up to twice
// the memory. It applies to Filter and Concurrent.
func WithPowerOfTwo() Option {
	return func(c *config) {
		c.powerOfTwo = true
		c.Note(optPowerOfTwo)
	}
}

const (
	optSecret options.Set = 1 << iota
	optMaxBytes
	optPowerOfTwo
	optWindow
	optPanes
)

var optionNames = options.Names{"WithSecret", "WithMaxBytes", "WithPowerOfTwo", "WithWindow", "WithPanes"}

type config struct {
	options.Given
	keyed
	powerOfTwo bool
	window     time.Duration
	panes      int
}

// newConfig applies opts for the named constructor, which accepts the options in
// allowed.
func newConfig(constructor string, allowed options.Set, opts []Option) (config, error) {
	var c config
	err := options.Apply("bloom", constructor, &c, &c.Given, optionNames, allowed, opts)
	return c, err
}

// keyed holds the options that every type gets from its constructor and keeps when it
// decodes.
type keyed struct {
	keys  hash64.Keyed // must come first, because block_amd64.s tests this word for a secret
	limit uint64       // the most memory that the filter may take, in bytes; 0 for no limit
}

// Hash returns the hash of key to pass to AddHash and ContainsHash: distkit.Hash(key),
// or the secret's Hash if there is a secret.
func (k keyed) Hash(key []byte) uint64 { return k.keys.Hash(key) }

// HashString is like Hash for a string key.
func (k keyed) HashString(key string) uint64 { return k.keys.HashString(key) }

// fits returns an error if bytes exceeds the limit of WithMaxBytes, or the address
// space.
func (k *keyed) fits(bytes uint64) error {
	if bytes > math.MaxInt {
		return fmt.Errorf("bloom: filter needs %d bytes, want at most %d", bytes, math.MaxInt)
	}
	if k.limit != 0 && bytes > k.limit {
		return fmt.Errorf("bloom: filter needs %d bytes, limit of WithMaxBytes is %d", bytes, k.limit)
	}
	return nil
}

// checkRate returns an error unless minP <= p < 1. instead names the types to use for
// lower rates.
func checkRate(p, minP float64, instead string) error {
	if !(p > 0 && p < 1) {
		return fmt.Errorf("bloom: false-positive rate is %g, want 0 < p < 1", p)
	}
	if p < minP {
		return fmt.Errorf("bloom: false-positive rate is %g, want at least %g (%s)", p, minP, instead)
	}
	return nil
}

// checkCount returns an error if n is 0.
func checkCount(n uint64) error {
	if n == 0 {
		return errors.New("bloom: number of keys is 0, want at least 1")
	}
	return nil
}
