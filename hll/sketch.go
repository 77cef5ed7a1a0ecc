package hll

import (
	"bytes"
	"math"
	"math/bits"
	"slices"

	"github.com/distkit/distkit/internal/invariants"
	"github.com/distkit/distkit/internal/nocopy"
)

// MinPrecision and MaxPrecision are the limits for the precision of a [Sketch]: 16 to
// 262,144 registers.
const (
	MinPrecision = 4
	MaxPrecision = 18
)

// Sketch counts different keys with the HyperLogLog algorithm. While there are few
// keys, it stores a token of 20 to 32 bits for each and is nearly exact. Above 3/16 of
// the number of registers, it changes to registers of one byte. After that, nearly every
// Add changes nothing, and takes a mix of the hash, one load and one comparison.
//
// Estimate takes constant time, whatever the size. Only between a Merge with a sketch
// that has registers and the next change by Add, it counts the registers.
//
// A Sketch depends only on the set of its keys, not on their order, nor on whether they
// came by Add or by Merge. So equal sets have equal encodings, unless you use WithDense or
// WithMartingale.
//
// Any number of goroutines may query a Sketch while none changes it. If several
// goroutines add keys, use a mutex or a [Concurrent]. The zero Sketch is empty, and you
// can decode into it. Adding to it panics: use [New].
type Sketch struct {
	nocopy.Guard // makes encoders refuse a copy
	sketch
}

// sketch holds the fields of a Sketch.
type sketch struct {
	past   history // first, because it takes no memory there
	regs   []uint8 // the registers, once the sketch is dense
	tokens tokens  // the tokens, while it is sparse
	stats          // the sums of the registers, unless stale is set
	p      uint8   // the precision; 0 in a zero Sketch
	stale  bool    // set by mergeRegisters: stats are out of date until the next change
	dense  bool    // set by WithDense: Reset keeps the registers
	reused bool    // set by Reset: the memory of the tokens is kept, because Reset will probably come again

	martingale bool    // set by WithMartingale
	history    float64 // the martingale estimate of a dense sketch; NaN once a Merge has lost it
	keyed
}

// New returns an empty Sketch with 2^precision registers. The precision is 4 to 18; see
// [Precision] for the choice. Estimates have a relative standard error of
// 1.04/sqrt(2^precision), which is 0.81 % at precision 14. There a Sketch takes 16 KiB;
// while there are few keys, it takes about 110 bytes and 3 to 5 for each key. The options
// WithSecret, WithDense and WithMartingale apply.
func New(precision int, opts ...Option) (*Sketch, error) {
	c, err := newConfig("New", optSecret|optDense|optMartingale, opts)
	if err != nil {
		return nil, err
	}
	if err := checkPrecision(precision, MinPrecision, MaxPrecision); err != nil {
		return nil, err
	}
	s := &Sketch{sketch: sketch{p: uint8(precision), dense: c.dense, martingale: c.martingale, keyed: c.keyed}}
	s.clear()
	return s, nil
}

// Add adds key and reports whether that changed s. A known key changes nothing, and the
// more keys there are, the fewer new ones change s. To keep a replica of s up to date,
// send it only the keys for which Add returns true.
func (s *Sketch) Add(key []byte) bool {
	h := s.Hash(key)
	return !s.covers(remix(h)) && s.AddHash(h)
}

// AddString is like Add for a string key.
func (s *Sketch) AddString(key string) bool {
	h := s.HashString(key)
	return !s.covers(remix(h)) && s.AddHash(h)
}

// covers reports whether s is dense and has the key of a mixed hash. The compiler inlines it, which
// saves a call of AddHash for most keys.
func (s *sketch) covers(x uint64) bool {
	if invariants.Enabled || len(s.regs) == 0 {
		return false
	}
	i, rest := split(x, s.p)
	return atLeast(s.regs[i], rest)
}

// AddHash is like Add for a key with the hash h: distkit.Hash(key), or any other 64-bit
// value that differs for different keys, such as an integer id or a keyed hash.
//
// Always use the same form for a key: AddHash(42) and AddString("42") add two different
// keys.
func (s *Sketch) AddHash(h uint64) bool {
	if invariants.Enabled {
		defer s.checkChange(h)
	}
	x := remix(h)
	if len(s.regs) == 0 {
		return s.addToken(tokenOf(x))
	}
	i, rest := split(x, s.p)
	if atLeast(s.regs[i], rest) {
		return false
	}
	s.raise(i, value(rest))
	return true
}

// raise sets a register to a larger value and updates the sums.
func (s *sketch) raise(i uint64, r uint8) {
	if s.stale || s.martingale {
		s.beforeChange()
	}
	s.change(s.q(), s.regs[i], r)
	s.regs[i] = r
}

// beforeChange prepares a change of a register. Usually there is nothing to do.
func (s *sketch) beforeChange() {
	if s.stale {
		s.stats = count(s.regs, s.q())
		s.stale = false
	}
	if s.martingale {
		s.history += s.unlikeliness()
	}
}

// unlikeliness returns the inverse of the probability that the next new key changes a
// register. That probability is agg/2^64.
func (s *sketch) unlikeliness() float64 {
	if int(s.zeros) == len(s.regs) {
		return 1
	}
	return 1 / (float64(s.agg) / (1 << 64))
}

// q returns the number of hash bits besides the index. Registers are at most q+1.
func (s *sketch) q() uint8 { return 64 - s.p }

// limit returns the maximum number of tokens in a sketch of 2^p registers. That many take
// about half as much memory as the registers. The limit is part of the stored format: the
// change to registers depends only on the number of tokens, so that equal sets have equal
// encodings.
func limit(p uint8) int { return 3 << p >> 4 }

// addToken is AddHash for a sparse sketch.
func (s *Sketch) addToken(token uint32) bool {
	switch {
	case s.p == 0:
		panic("hll: Add to a zero Sketch, make one with New")
	case int(s.tokens.n) < limit(s.p):
		return s.tokens.add(token, limit(s.p))
	case s.tokens.has(token):
		return false
	}
	s.densify()
	s.addRegister(token)
	return true
}

// densify converts tokens to registers.
func (s *Sketch) densify() {
	s.regs = zeros(s.regs, 1<<s.p)
	s.stats = newStats(s.p)
	s.stale = false
	s.addTokens(&s.tokens)
	if s.martingale {
		s.history = s.tokens.estimate()
	}
	s.tokens.release(s.reused)
}

// addRegister adds a token to a dense sketch.
func (s *Sketch) addRegister(token uint32) {
	if i, r := register(token, s.p); r > s.regs[i] {
		s.raise(i, r)
	}
}

// register returns the register of a token at precision p, and the value for it.
func register(token uint32, p uint8) (i uint64, r uint8) {
	i, rest := split(tokenHash(token), p)
	return i, value(rest)
}

// split divides a mixed hash into the index of a register and the rest of the bits. A one after
// the last bit limits the value of the rest to q+1.
func split(x uint64, p uint8) (i, rest uint64) { return x >> (-p & 63), (x<<1 | 1) << ((p - 1) & 63) }

// value returns the value of a register for the rest of a mixed hash.
func value(rest uint64) uint8 { return uint8(bits.LeadingZeros64(rest)) + 1 }

// atLeast reports whether register r is at least value(rest). Then one of the first r bits of rest
// is set. This takes fewer steps than to count the zeros.
func atLeast(r uint8, rest uint64) bool { return rest>>1>>(^r&63) != 0 }

// Estimate returns the estimated number of different keys. It does not modify s.
func (s *sketch) Estimate() uint64 {
	if len(s.regs) == 0 {
		return s.tokens.rounded()
	}
	return whole(s.estimate())
}

func (s *sketch) estimate() float64 {
	switch {
	case len(s.regs) == 0:
		return s.tokens.estimate()
	case s.martingale && !math.IsNaN(s.history):
		return s.history
	}
	sums := s.sums()
	return sums.estimate(s.p)
}

// sums returns the statistics of a dense sketch.
func (s *sketch) sums() stats {
	if s.stale {
		return count(s.regs, s.q())
	}
	return s.stats
}

// Bounds returns an interval around Estimate. It contains the true number with a
// probability of 68 % for 1 sigma, 95 % for 2 and 99.7 % for 3. The lower end is never
// below the number that is certain. Negative sigmas count as 0.
//
// At low precisions, the lower end is too high more often than that. 3 sigmas cover 99.5 % at
// precision 8, 99.4 % at 7, 99.1 % at 6, 98.6 % at 5, and 97.5 % at 4, where 2 sigmas cover 92 %.
// Close to 2^64 keys, each figure is up to 1.5 points lower.
func (s *sketch) Bounds(sigmas float64) (lower, upper uint64) {
	if len(s.regs) == 0 {
		return bounds(s.tokens.estimate(), tokenError, sigmas, int(s.tokens.n))
	}
	sums := s.sums()
	return bounds(s.estimate(), s.RelativeError(), sigmas, len(s.regs)-int(sums.zeros))
}

// Precision returns log2 of the number of registers, or 0 for a zero Sketch.
func (s *Sketch) Precision() int { return int(s.p) }

// RelativeError returns the relative standard error of estimates:
// 1.04/sqrt(2^Precision), or 0.83/sqrt(2^Precision) while WithMartingale is in effect.
// Small sets, which have no registers yet, have an error of only 5e-5.
func (s *sketch) RelativeError() float64 {
	switch {
	case s.p == 0:
		return 0
	case s.martingale && !math.IsNaN(s.history):
		return martingaleError / math.Sqrt(float64(uint64(1)<<s.p))
	}
	return precisionError(int(s.p))
}

// IsEmpty reports whether no key was added.
func (s *sketch) IsEmpty() bool {
	switch {
	case len(s.regs) == 0:
		return s.tokens.n == 0
	case s.stale:
		return isZero(s.regs)
	}
	return int(s.zeros) == len(s.regs)
}

// isZero reports whether all registers are zero.
func isZero[T uint8 | uint32](regs []T) bool {
	return !slices.ContainsFunc(regs, func(r T) bool { return r != 0 })
}

// Clone returns an independent copy of s.
func (s *Sketch) Clone() *Sketch { return &Sketch{sketch: s.clone()} }

func (s *sketch) clone() sketch {
	c := *s
	c.regs = append([]uint8(nil), s.regs...) // without the spare capacity that Reset keeps
	c.tokens = s.tokens.clone()
	c.reused = false
	return c
}

// Equal reports whether s and other have the same precision, secret, options and state.
// Equal sketches have equal estimates and encodings.
func (s *Sketch) Equal(other *Sketch) bool { return other != nil && s.equal(&other.sketch) }

func (s *sketch) equal(other *sketch) bool {
	return s.p == other.p && s.martingale == other.martingale && s.keys.Same(other.keys) &&
		math.Float64bits(s.history) == math.Float64bits(other.history) &&
		bytes.Equal(s.regs, other.regs) && s.tokens.equal(&other.tokens)
}

// Reset removes all keys. s keeps its memory for the next keys. A large sketch has given back
// the memory for its first keys when it changed to registers, so it allocates that once more
// after the first Reset, and keeps it from then on. WithDense avoids this memory.
func (s *Sketch) Reset() {
	s.reused = true
	s.clear()
}

// clear removes all keys.
func (s *sketch) clear() {
	s.tokens.reset()
	s.past = history{}
	s.history = 0
	s.stale = false
	if !s.dense {
		s.regs = s.regs[:0]
		s.stats = stats{}
		return
	}
	s.regs = zeros(s.regs, 1<<s.p)
	s.stats = newStats(s.p)
}

// SizeBytes returns the memory that s uses now: 2^Precision bytes with registers, and at most
// that for small sets. After a Reset it may use both, up to 1.75 times as much. The 112 bytes of the
// struct itself are not included.
func (s *sketch) SizeBytes() int { return cap(s.regs) + s.tokens.sizeBytes() }

// zeros returns n zeros, in the memory of old if it has room.
func zeros[T uint8 | uint32](old []T, n int) []T {
	if cap(old) < n {
		return make([]T, n)
	}
	old = old[:n]
	clear(old)
	return old
}
