package bloom

import (
	"math"
	"slices"

	"github.com/distkit/distkit/internal/invariants"
	"github.com/distkit/distkit/internal/nocopy"
)

// Scalable is a filter for an unknown number of keys. It grows in layers, each twice as
// large as the one before, and keeps its false-positive rate (Almeida et al. 2007). At
// 1 % it takes 14 to 49 bits a key, 28 on average while it grows, because a new layer
// is as large as all earlier ones together. A large [Filter] that you make smaller with
// Compact takes 10.5.
//
// The layers have the rates p/4, 3p/16, ..., so that their sum stays below p. A key is
// added to the newest layer unless a layer has it already, so repeated keys do not fill
// the filter.
//
// Any number of goroutines may query a Scalable while none adds to it. The zero
// Scalable is empty, and adding to it panics: use [NewScalable].
type Scalable struct {
	nocopy.Guard // makes encoders refuse a copy
	scalable
}

// scalable holds the fields of a Scalable.
type scalable struct {
	past   history // first, because it takes no memory there
	layers []blocks
	first  uint64  // number of keys that layer 0 is made for
	rate   float64 // false-positive rate of all layers together
	fresh  uint64  // number of keys in the newest layer
	full   bool    // set by AddHash when no further layer is possible
	keyed
}

const (
	// layerShare is the ratio of a layer's rate to that of the previous one. Almeida et
	// al. recommend 0.8 to 0.9. 0.75 was chosen because of the sizes of the first ten
	// layers.
	layerShare = 0.75
	// layerStep is added to the hash once for each layer. It makes the bits of a key in
	// different layers independent.
	layerStep = 0x9E3779B185EBCA87
	maxLayers = 48
	// minScalableRate leaves room for the lower rates of the layers.
	minScalableRate = 1e-5
)

// NewScalable returns an empty Scalable whose first layer is for first >= 1 keys. Its
// false-positive rate stays below p, 1e-5 <= p < 1, however many keys you add. The
// options WithSecret and WithMaxBytes apply.
//
// If a further layer would exceed WithMaxBytes, or the limit of 128 GiB for a layer,
// keys continue to fill the last layer. Then the rate rises, which EstimatedFPR shows.
func NewScalable(first uint64, p float64, opts ...Option) (*Scalable, error) {
	c, err := newConfig("NewScalable", optSecret|optMaxBytes, opts)
	if err != nil {
		return nil, err
	}
	if err := checkCount(first); err != nil {
		return nil, err
	}
	if err := checkRate(p, minScalableRate, "each layer needs a lower rate"); err != nil {
		return nil, err
	}
	s := &Scalable{scalable: scalable{first: first, rate: p, keyed: c.keyed}}
	if err := s.grow(); err != nil {
		return nil, err
	}
	return s, nil
}

// capacity returns how many keys layer i is for.
func (s *scalable) capacity(i int) uint64 {
	if s.first > math.MaxUint64>>i {
		return math.MaxUint64
	}
	return s.first << i
}

// layerBlocks returns how many blocks layer i has.
func (s *scalable) layerBlocks(i int) (uint64, error) {
	return blocksFor(s.capacity(i), s.rate*(1-layerShare)*math.Pow(layerShare, float64(i)), anyCount)
}

// grow adds a layer, or returns an error if it cannot.
func (s *Scalable) grow() error {
	i := len(s.layers)
	z, err := s.layerBlocks(i)
	if err != nil {
		return err
	}
	if err := s.fits(s.Bits()/8 + z*blockBytes); err != nil {
		return err
	}
	s.layers = append(s.layers, s.newLayer(z))
	s.fresh = 0
	return nil
}

// newLayer returns an empty layer of z blocks, in the memory that Reset has kept. A
// decoded filter may have layers of other sizes, which are released.
func (s *Scalable) newLayer(z uint64) blocks {
	kept := s.layers[len(s.layers):cap(s.layers)]
	if len(kept) > 0 && kept[0].count() == z {
		clear(kept[0].words)
		return kept[0]
	}
	clear(kept)
	return blocks{words: make([]uint64, z*blockWords)}
}

// Add adds key and reports whether it was new. False is wrong at the false-positive rate.
func (s *Scalable) Add(key []byte) bool { return s.AddHash(s.Hash(key)) }

// AddString is like Add for a string key.
func (s *Scalable) AddString(key string) bool { return s.AddHash(s.HashString(key)) }

// AddHash is like Add for a key with the hash h: distkit.Hash(key), or any other 64-bit
// value that differs for different keys, such as an integer id.
//
// Always use the same form for a key: AddHash(42) and AddString("42") add two different
// keys.
func (s *Scalable) AddHash(h uint64) bool {
	if invariants.Enabled {
		defer s.checkChange(h)
	}
	if len(s.layers) == 0 {
		panic("bloom: Add to a zero Scalable, make one with NewScalable")
	}
	if s.ContainsHash(h) {
		return false
	}
	if !s.full && s.fresh >= s.capacity(len(s.layers)-1) {
		s.full = len(s.layers) == maxLayers || s.grow() != nil
	}
	i := len(s.layers) - 1
	s.fresh++
	return add(&s.layers[i], h+uint64(i)*layerStep)
}

// AddHashes calls AddHash for every hash in hs.
func (s *Scalable) AddHashes(hs []uint64) {
	for _, h := range hs {
		s.AddHash(h)
	}
}

// Contains reports whether key was added. False is always correct; true may be a false
// positive.
func (s *Scalable) Contains(key []byte) bool { return s.ContainsHash(s.Hash(key)) }

// ContainsString is like Contains for a string key.
func (s *Scalable) ContainsString(key string) bool { return s.ContainsHash(s.HashString(key)) }

// ContainsHash is like Contains for a key with the hash h. See AddHash for h. It
// searches the newest layer first, which holds half of the keys.
func (s *Scalable) ContainsHash(h uint64) bool {
	for i := len(s.layers) - 1; i >= 0; i-- {
		if contains(&s.layers[i], h+uint64(i)*layerStep) {
			return true
		}
	}
	return false
}

// ContainsHashes sets out[i] to ContainsHash(hs[i]) for each i, up to the length of the
// shorter slice. It returns how many results are true.
func (s *Scalable) ContainsHashes(out []bool, hs []uint64) (present int) {
	for i := range min(len(out), len(hs)) {
		out[i] = s.ContainsHash(hs[i])
		if out[i] {
			present++
		}
	}
	return present
}

// Layers returns the number of layers.
func (s *Scalable) Layers() int { return len(s.layers) }

// EstimatedCount estimates how many added keys were new, from the bits. See
// [Filter.EstimatedCount]. It reads all bits.
func (s *Scalable) EstimatedCount() (sum float64) {
	for _, l := range s.layers {
		sum += blocksCount(l.words)
	}
	return sum
}

// EstimatedFPR returns the present false-positive rate, computed from the bits that are
// set. It reads all bits.
func (s *Scalable) EstimatedFPR() float64 {
	miss := 1.0
	for _, l := range s.layers {
		miss *= 1 - foldedRate(l.words, 1, 1)
	}
	return 1 - miss
}

// Clone returns an independent copy of s.
func (s *Scalable) Clone() *Scalable {
	t := &Scalable{scalable: s.scalable}
	t.layers = slices.Clone(s.layers)
	for i := range t.layers {
		t.layers[i].words = slices.Clone(t.layers[i].words)
	}
	return t
}

// Equal reports whether s and other have the same parameters, layers and secret.
func (s *Scalable) Equal(other *Scalable) bool {
	return other != nil && s.first == other.first && s.rate == other.rate && s.fresh == other.fresh &&
		s.keys.Same(other.keys) &&
		slices.EqualFunc(s.layers, other.layers, func(a, b blocks) bool { return slices.Equal(a.words, b.words) })
}

// Reset removes all keys and all layers but the first. s keeps its memory for the next
// keys.
func (s *Scalable) Reset() {
	if len(s.layers) == 0 {
		return
	}
	s.past = history{}
	clear(s.layers[0].words)
	s.layers = s.layers[:1]
	s.fresh = 0
	s.full = false
}

// Bits returns the number of bits in all layers.
func (s *Scalable) Bits() (sum uint64) {
	for _, l := range s.layers {
		sum += 64 * uint64(len(l.words))
	}
	return sum
}

// SizeBytes returns the size of all layers in bytes, with the memory that Reset has
// kept.
func (s *Scalable) SizeBytes() (sum int) {
	for _, l := range s.layers[:cap(s.layers)] {
		sum += 8 * len(l.words)
	}
	return sum
}
