package cms

import (
	"fmt"
	"math"
	"slices"

	"github.com/distkit/distkit/internal/invariants"
	"github.com/distkit/distkit/internal/nocopy"
)

// Sketch is a count-min sketch. It has depth rows of width counters, counts each key in
// one counter of every row, and returns the smallest of them. An estimate is never
// below the truth. The probability that it is more than [Sketch.ErrorBound] above the
// truth is at most [Sketch.Delta]. A full counter stays full; the estimate is then at
// least 4,294,967,295, or 2^64-1 with WithWideCounters.
//
// Sketches merge and subtract exactly. WithConservative gives that up for half the
// error. Besides the hash, adding takes about 10 ns, whatever the weight, and counting
// 7 ns, if the counters are in the CPU's cache. Otherwise each row costs a cache miss,
// and these overlap. Neither allocates.
//
// Any number of goroutines may query a Sketch while none changes it. If several
// goroutines add keys, use [Concurrent]. The zero Sketch is empty, and you can decode
// into it. Adding to it panics: use [New].
type Sketch struct {
	nocopy.Guard // makes encoders refuse a copy
	sketch
}

// sketch holds the fields of a Sketch.
type sketch struct {
	past history // first, because it takes no memory there
	counters
	total uint64
	keyed
}

// counters holds depth rows of width counters, row after row, in one of two sizes.
type counters struct {
	width, depth uint64
	narrow       []uint32
	wide         []uint64 // nil unless WithWideCounters
	conservative bool
}

// New returns an empty Sketch. The probability that an estimate is more than epsilon
// times the total above the truth is at most delta. Both must be between 0 and 1.
// New(0.001, 0.01) takes 53 KiB. The options WithConservative, WithWideCounters and
// WithSecret apply.
//
// The sketch has ceil(ln(1/delta)) rows, at most 16, of ceil(e/epsilon) counters, at
// most 2^32. It takes at most 2^40 bytes.
func New(epsilon, delta float64, opts ...Option) (*Sketch, error) {
	width, depth, err := sizeFor(epsilon, delta)
	if err != nil {
		return nil, err
	}
	return newSketch("New", width, depth, opts)
}

// NewSize returns an empty Sketch with depth rows, 1 to 16, of width counters, 1 to
// 2^32. The options WithConservative, WithWideCounters and WithSecret apply.
func NewSize(width, depth int, opts ...Option) (*Sketch, error) {
	if width < 0 || depth < 0 {
		return nil, fmt.Errorf("cms: width is %d and depth %d, want at least 1", width, depth)
	}
	return newSketch("NewSize", uint64(width), uint64(depth), opts)
}

func newSketch(constructor string, width, depth uint64, opts []Option) (*Sketch, error) {
	c, err := newConfig(constructor, optConservative|optWide|optSecret, opts)
	if err != nil {
		return nil, err
	}
	n, err := newCounters(width, depth, c)
	return &Sketch{sketch: sketch{counters: n, keyed: c.keyed}}, err
}

func newCounters(width, depth uint64, c config) (counters, error) {
	n := counters{width: width, depth: depth, conservative: c.conservative}
	if err := checkSize(width, depth, counterBytes(c.wide)); err != nil {
		return counters{}, err
	}
	if c.wide {
		n.wide = make([]uint64, width*depth)
	} else {
		n.narrow = make([]uint32, width*depth)
	}
	return n, nil
}

// Add counts key once and returns its new estimate.
func (s *Sketch) Add(key []byte) uint64 { return s.AddHashN(s.Hash(key), 1) }

// AddString is like Add for a string key.
func (s *Sketch) AddString(key string) uint64 { return s.AddHashN(s.HashString(key), 1) }

// AddHash is like Add for a key with the hash h: distkit.Hash(key), or any other 64-bit
// value that differs for different keys, such as an integer id.
//
// Always use the same form for a key: AddHash(42) and AddString("42") count two
// different keys.
func (s *Sketch) AddHash(h uint64) uint64 { return s.AddHashN(h, 1) }

// AddN counts key n times and returns its new estimate. It takes as long as Add.
func (s *Sketch) AddN(key []byte, n uint64) uint64 { return s.AddHashN(s.Hash(key), n) }

// AddStringN is like AddN for a string key.
func (s *Sketch) AddStringN(key string, n uint64) uint64 { return s.AddHashN(s.HashString(key), n) }

// AddHashN is like AddN for a key with the hash h. See AddHash for h.
func (s *Sketch) AddHashN(h, n uint64) uint64 {
	if invariants.Enabled {
		defer s.checkChange(h, n)
	}
	if s.width == 0 {
		panic("cms: Add to a zero Sketch, make one with New")
	}
	s.total = plus(s.total, n)
	x, g := spread(h)
	switch {
	case s.wide != nil && s.conservative:
		return addLow(s.wide, s.width, s.depth, x, g, n)
	case s.wide != nil:
		return addAll(s.wide, s.width, s.depth, x, g, n)
	case s.conservative:
		return uint64(addLow(s.narrow, s.width, s.depth, x, g, narrowed[uint32](n)))
	case s.depth == 5 && s.total < math.MaxUint32:
		// This is the usual sketch. No cell is larger than the total, so none can overflow.

		cells, w, n := s.narrow, s.width, uint32(n)
		return uint64(min(
			increase(&cells[place(w, 0, x, g)], n),
			increase(&cells[place(w, 1, x, g)], n),
			increase(&cells[place(w, 2, x, g)], n),
			increase(&cells[place(w, 3, x, g)], n),
			increase(&cells[place(w, 4, x, g)], n),
		))
	}
	return uint64(addAll(s.narrow, s.width, s.depth, x, g, narrowed[uint32](n)))
}

// Count returns an estimate of how often key was added. It is never too low, and with
// probability 1-Delta at most ErrorBound too high.
func (s *Sketch) Count(key []byte) uint64 { return s.CountHash(s.Hash(key)) }

// CountString is like Count for a string key.
func (s *Sketch) CountString(key string) uint64 { return s.CountHash(s.HashString(key)) }

// CountHash is like Count for a key with the hash h. See AddHash for h.
func (s *Sketch) CountHash(h uint64) uint64 {
	if s.width == 0 {
		return 0
	}
	x, g := spread(h)
	if s.wide != nil {
		return lowest(s.wide, s.width, s.depth, x, g)
	}
	return uint64(lowest(s.narrow, s.width, s.depth, x, g))
}

// Total returns the number of additions of all keys, at most 2^64-1.
func (s *Sketch) Total() uint64 { return s.total }

// Width returns the number of counters in a row.
func (s *Sketch) Width() int { return int(s.width) }

// Depth returns the number of rows.
func (s *Sketch) Depth() int { return int(s.depth) }

// Epsilon returns the error of estimates as a fraction of the total, e/Width. Estimates
// exceed it with a probability of at most Delta. It is 0 for a zero Sketch.
func (s *Sketch) Epsilon() float64 { return epsilon(s.width) }

// Delta returns the probability that an estimate is more than ErrorBound above the
// truth, e^-Depth. It is 0 for a zero Sketch.
func (s *Sketch) Delta() float64 {
	if s.depth == 0 {
		return 0
	}
	return math.Exp(-float64(s.depth))
}

// ErrorBound returns Epsilon times Total, rounded up. With probability 1-Delta, an
// estimate is at most that much above the truth.
func (s *Sketch) ErrorBound() uint64 { return errorBound(s.width, s.total) }

// Clone returns an independent copy of s.
func (s *Sketch) Clone() *Sketch {
	c := &Sketch{sketch: s.sketch}
	c.narrow, c.wide = slices.Clone(s.narrow), slices.Clone(s.wide)
	return c
}

// Equal reports whether s and other have the same size, kind, secret and counts.
func (s *Sketch) Equal(other *Sketch) bool {
	return other != nil && s.compatible(&other.counters) == "" && s.keys.Same(other.keys) && s.total == other.total &&
		slices.Equal(s.narrow, other.narrow) && slices.Equal(s.wide, other.wide)
}

// Reset sets all counts to 0. s keeps its size, kind and secret.
func (s *Sketch) Reset() {
	clear(s.narrow)
	clear(s.wide)
	s.past = history{}
	s.total = 0
}

// SizeBytes returns the size of the counters in bytes.
func (s *Sketch) SizeBytes() int { return 4*cap(s.narrow) + 8*cap(s.wide) }
