package hll

import (
	"fmt"

	"github.com/distkit/distkit/internal/hash64"
	"github.com/distkit/distkit/internal/options"
)

// Option configures a constructor. Each option lists the types that it applies to.
// Passing it to another constructor is an error.
type Option func(*config)

// WithSecret hashes keys with SipHash-2-4 under the secret instead of XXH64. It applies to
// all types except Redis. Use it if untrusted clients choose the keys, because they could
// otherwise choose keys that do not count, or a few that count for millions. It costs about
// 10 ns for each key. Encodings never contain the secret, and only a receiver with the same
// secret can decode them. Sketches merge only if they have the same secret. A
// distkit.Secret fits.
func WithSecret(secret [16]byte) Option {
	return func(c *config) {
		c.keys = hash64.NewKeyed(&secret)
		c.Note(optSecret)
	}
}

// WithDense allocates all registers at once, so that Add never allocates. It applies to
// Sketch, ExaLogLog, Concurrent and Window. The price is the full size from the start, also when
// stored, and less accurate counts of small sets.
func WithDense() Option {
	return func(c *config) {
		c.dense = true
		c.Note(optDense)
	}
}

// WithMartingale lowers the error by a fifth, by estimating from the history of changes
// (Cohen 2014; Ting 2014). It applies to Sketch and ExaLogLog. It costs a float
// addition for each change. The effect ends with the first Merge of a sketch that has
// registers, and returns with Reset. The encoding then depends on the order in which keys
// were added.
func WithMartingale() Option {
	return func(c *config) {
		c.martingale = true
		c.Note(optMartingale)
	}
}

const (
	optSecret options.Set = 1 << iota
	optDense
	optMartingale
	optPanes
)

var optionNames = options.Names{"WithSecret", "WithDense", "WithMartingale", "WithPanes"}

type config struct {
	options.Given
	keyed
	dense, martingale bool
	panes             int
}

// newConfig applies opts for the named constructor, which accepts the options in
// allowed.
func newConfig(constructor string, allowed options.Set, opts []Option) (config, error) {
	if len(opts) == 0 {
		return config{}, nil // avoids an allocation: a config that options change is on the heap
	}
	var c config
	err := options.Apply("hll", constructor, &c, &c.Given, optionNames, allowed, opts)
	return c, err
}

// checkPrecision returns an error unless low <= p <= high.
func checkPrecision(p, low, high int) error {
	if p < low || p > high {
		return fmt.Errorf("hll: precision is %d, want %d to %d", p, low, high)
	}
	return nil
}
