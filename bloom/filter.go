package bloom

import (
	"fmt"
	"math"
	"slices"

	"github.com/distkit/distkit/internal/codec"
	"github.com/distkit/distkit/internal/invariants"
	"github.com/distkit/distkit/internal/nocopy"
)

// Filter is a split-block Bloom filter. It never forgets a key, and reports other keys
// as present at the rate that you chose. Every operation touches half a cache line, and
// costs the same whether or not the key is present.
//
// If you have many keys at once, use AddHashes and ContainsHashes. They prefetch memory
// and take less than half the time for each key. For rates below 1e-4, use [Classic] or
// [Static], which then need clearly fewer bits.
//
// Any number of goroutines may query a Filter while none adds to it. If several
// goroutines add keys, use [Concurrent].
//
// The zero Filter is empty, and you can decode into it. Adding to it panics: use [New].
type Filter struct {
	nocopy.Guard // makes encoders refuse a copy
	filter
}

// filter holds the fields of a Filter.
type filter struct {
	past history // first, because it takes no memory there
	blocks
	keyed
}

// New returns an empty Filter for n >= 1 keys. Its false-positive rate is p, 1e-6 <= p
// < 1, once all n keys are in. It takes 10.5 bits a key at 1 %, 16.9 at 0.1 % and 26.3
// at 1e-4. With more than n keys the filter still works, but the rate rises. The
// options WithSecret, WithMaxBytes and WithPowerOfTwo apply.
func New(n uint64, p float64, opts ...Option) (*Filter, error) {
	c, err := newConfig("New", optSecret|optMaxBytes|optPowerOfTwo, opts)
	if err != nil {
		return nil, err
	}
	return newFilter(n, p, c, mixedHashes)
}

// How a filter uses the hashes of its keys; see blocks.raw.
const (
	mixedHashes = false
	rawHashes   = true
)

func newFilter(n uint64, p float64, c config, raw bool) (*Filter, error) {
	if err := checkCount(n); err != nil {
		return nil, err
	}
	if err := checkRate(p, minRate, "a Classic or a Static reaches lower"); err != nil {
		return nil, err
	}
	z, err := blocksFor(n, p, c.powerOfTwo)
	if err != nil {
		return nil, err
	}
	if raw && z*blockBytes > math.MaxInt32 {
		return nil, fmt.Errorf("bloom: %d keys at a rate of %g need %d bytes, want less than 2^31 in a Parquet file", n, p, z*blockBytes)
	}
	if err := c.fits(z * blockBytes); err != nil {
		return nil, err
	}
	return &Filter{filter: filter{blocks: blocks{words: make([]uint64, z*blockWords), raw: raw}, keyed: c.keyed}}, nil
}

// Add adds key and reports whether it was new. False means that key was added before,
// or that it is a false positive.
func (f *Filter) Add(key []byte) bool {
	if invariants.Enabled {
		defer f.checkChange(f.Hash(key))
	}
	return addKey(&f.filter, key)
}

// AddString is like Add for a string key.
func (f *Filter) AddString(key string) bool {
	if invariants.Enabled {
		defer f.checkChange(f.HashString(key))
	}
	return addString(&f.filter, key)
}

// AddHash is like Add for a key with the hash h: distkit.Hash(key), or any other 64-bit
// value that differs for different keys, such as an integer id or a keyed hash. Only a
// NewParquet filter needs the XXH64 of the key.
//
// Always use the same form for a key: AddHash(42) and AddString("42") add two different
// keys.
func (f *Filter) AddHash(h uint64) bool {
	if invariants.Enabled {
		defer f.checkChange(h)
	}
	return add(&f.blocks, h)
}

// AddHashes calls AddHash for every hash in hs. It prefetches memory, so it is faster
// than single calls.
func (f *Filter) AddHashes(hs []uint64) {
	if invariants.Enabled {
		defer f.checkChange(hs...)
	}
	addBatch(&f.blocks, hs)
}

// Contains reports whether key was added. False is always correct; true may be a false
// positive.
func (f *Filter) Contains(key []byte) bool { return containsKey(&f.filter, key) }

// ContainsString is like Contains for a string key.
func (f *Filter) ContainsString(key string) bool { return containsString(&f.filter, key) }

// ContainsHash is like Contains for a key with the hash h. See AddHash for h.
func (f *Filter) ContainsHash(h uint64) bool { return contains(&f.blocks, h) }

// ContainsHashes sets out[i] to ContainsHash(hs[i]) for each i, up to the length of the
// shorter slice. It returns how many results are true. It prefetches memory, so it is
// faster than single calls.
func (f *Filter) ContainsHashes(out []bool, hs []uint64) int {
	n := min(len(out), len(hs))
	return containsBatch(&f.blocks, out[:n], hs[:n])
}

// Merge adds all keys of other to f. The sizes must be equal, or one a multiple of the
// other; then f gets the smaller size, which raises its false-positive rate. Only an empty
// filter leaves the size as it is.
//
// The error is [ErrIncompatible], and f is unchanged, if size, layout or secret do not match,
// or if f would have a rate above one half from shrinking alone. That happens when a much
// smaller filter, such as the Compact one of a quiet day, is merged into a large, full one.
func (f *Filter) Merge(other *Filter) error {
	if invariants.Enabled {
		defer f.checkInvariants()
	}
	if err := f.checkFit(other, "merge"); err != nil {
		return err
	}
	if a, b := f.count(), other.count(); a > b {
		if other.isEmpty() {
			return nil // folding f would raise its rate and add no key
		}
		if foldedRate(f.words, a/b, ruinedRate) > ruinedRate {
			return codec.Incompatible("bloom", "cannot merge a filter of %d bits with one of %d bits, at which size it would contain most keys that were never added", 8*blockBytes*a, 8*blockBytes*b)
		}
	}
	for i, w := range f.align(other) {
		f.words[i] |= w
	}
	return nil
}

// Intersect keeps only the bits of f that other has too. The result contains every key
// that is in both filters. Its false-positive rate is at most the smaller one of the
// two at their common size, but higher than that of a new filter with only the common keys.
// The sizes must be equal, or one a multiple of the other; then f gets the smaller size.
//
// The error is [ErrIncompatible], and f is unchanged, if size, layout or secret do not match.
func (f *Filter) Intersect(other *Filter) error {
	if invariants.Enabled {
		defer f.checkInvariants()
	}
	if err := f.checkFit(other, "intersect"); err != nil {
		return err
	}
	for i, w := range f.align(other) {
		f.words[i] &= w
	}
	if invariants.Enabled {
		f.past.Get().Revise(func(h, n uint64) uint64 {
			if !other.ContainsHash(h) {
				return 0
			}
			return n
		})
	}
	return nil
}

// isEmpty reports whether f has no keys.
func (f *Filter) isEmpty() bool {
	return !slices.ContainsFunc(f.words, func(w uint64) bool { return w != 0 })
}

// ruinedRate is the false-positive rate above which Merge does not shrink a filter. Intersect needs no
// such bound, because its result has at most the rate of the smaller filter.
const ruinedRate = 0.5

// checkFit returns an error unless align can give f and other the same size and layout.
func (f *Filter) checkFit(other *Filter, verb string) error {
	if len(f.words) == 0 {
		panic("bloom: " + verb + " into a zero Filter, make one with New")
	}
	if err := compatible(&f.blocks, f.keyed, other, verb); err != nil {
		return err
	}
	if a, b := f.count(), other.count(); a%b != 0 && b%a != 0 {
		return codec.Incompatible("bloom", "cannot %s filters of %d bits and %d bits, want one a multiple of the other", verb, 8*blockBytes*a, 8*blockBytes*b)
	}
	return nil
}

// align folds f to the size of other if that is smaller. It returns the words of other
// in the size of f.
func (f *Filter) align(other *Filter) []uint64 {
	switch a, b := f.count(), other.count(); {
	case a > b:
		f.words = fold(f.words, a/b)
	case a < b:
		return fold(other.words, b/a)
	}
	return other.words
}

// compatible returns an error unless a key sets the same bits in other as in the filter
// made of b and k, apart from their sizes.
func compatible(b *blocks, k keyed, other *Filter, verb string) error {
	switch {
	case other == nil || len(other.words) == 0:
		return codec.Incompatible("bloom", "cannot %s a zero Filter", verb)
	case b.raw != other.raw:
		return codec.Incompatible("bloom", "cannot %s a filter made with NewParquet and one made with New", verb)
	case !k.keys.Same(other.keys):
		return codec.Incompatible("bloom", "cannot %s filters with different secrets", verb)
	}
	return nil
}

// Clone returns an independent copy of f.
func (f *Filter) Clone() *Filter {
	g := &Filter{filter: f.filter}
	g.words = slices.Clone(f.words)
	return g
}

// Equal reports whether f and other have the same layout, size, secret and bits. Equal
// filters have equal encodings.
func (f *Filter) Equal(other *Filter) bool {
	return other != nil && f.raw == other.raw && f.keys.Same(other.keys) && slices.Equal(f.words, other.words)
}

// Reset removes all keys. f keeps its size.
func (f *Filter) Reset() {
	f.past = history{}
	clear(f.words)
}

// Bits returns the number of bits in the filter, a multiple of 256.
func (f *Filter) Bits() uint64 { return 64 * uint64(len(f.words)) }

// SizeBytes returns the size of the bits in bytes.
func (f *Filter) SizeBytes() int { return 8 * cap(f.words) }
