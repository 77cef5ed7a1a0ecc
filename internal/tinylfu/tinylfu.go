// Package tinylfu estimates the recent access frequency of cache keys using 4-bit counters
// (Einziger, Friedman and Manes, "TinyLFU", 2017).
//
// It is not a general-purpose count-min sketch. Counters saturate at 15 and are periodically
// halved. A key's counters share one cache line, so a key that collides with a hot key can inherit
// its count. That is accurate enough to compare a candidate with an eviction victim, and costs only
// one CPU cache miss.
package tinylfu

import (
	"math/bits"

	"github.com/distkit/distkit/internal/hash64"
)

const (
	rows         = 4
	maxCount     = 15                 // counters saturate at this value
	sampleFactor = 10                 // counters are halved after this many additions per cache entry
	oneMask      = 0x1111111111111111 // the lowest bit of each counter
	lowMask      = 0x7777777777777777 // the lower three bits of each counter
)

// block is one cache line of counters. Each of its four rows has 32 4-bit counters in two words.
type block [2 * rows]uint64

// Sketch estimates key frequencies from 64-bit hashes, which need not be uniformly distributed. It
// is not safe for concurrent use. Estimate never allocates, and Touch allocates only to clone a
// shared [part] after a large sketch has grown.
type Sketch struct {
	blocks    []block // a small sketch's counters; the length is a power of two
	parts     []*part // a large sketch's counters; the length is a power of two
	halvings  int     // total number of halvings, which parts apply lazily
	seed      uint64
	additions uint64 // accesses that incremented a counter; halved along with the counters
	limit     uint64 // value of additions that triggers a halving

	sink       uint64            // keeps the compiler from removing Flush's prefetch loads
	numPending uint32            // number of hashes in pending
	pending    [batchSize]uint32 // hashes buffered by TouchLater
}

// New returns an empty Sketch for a cache of n keys (at least 8), using 8 to 16 bytes per key. The
// seed determines which keys share counters. It should be random outside of tests, because an
// attacker who knows it can inflate a key's count by accessing other keys.
func New(n int, seed uint64) *Sketch {
	s := &Sketch{seed: seed}
	s.Resize(n)
	return s
}

// blocksFor returns the smallest power-of-two number of blocks that holds n words.
func blocksFor(n int) int { return 1 << bits.Len(uint(max(n-1, 0))/8) }

// mix scrambles a key's hash. The low 32 bits of the result select the key's block. In the high 32
// bits, the low 5 bits of byte i select the key's counter in row i.
func (s *Sketch) mix(h uint64) uint64 { return hash64.Mix(h, s.seed) }

// Touch records an access to the key with hash h. When the total reaches ten accesses per cache
// entry, it halves all counters.
func (s *Sketch) Touch(h uint64) { s.touch(s.mix(h)) }

func (s *Sketch) touch(x uint64) {
	var b *block
	if n := len(s.blocks); n > 0 { // manually inlined, because a call would slow down every cache hit
		b = &s.blocks[x&uint64(n-1)]
	} else {
		b = s.partBlock(x, forWriting)
	}
	indexes := x >> 32
	s.additions += b.add(0, indexes) | b.add(1, indexes>>8) | b.add(2, indexes>>16) | b.add(3, indexes>>24)
	if s.additions >= s.limit {
		s.halve()
	}
}

// Age brings the next halving n accesses closer, without incrementing any counter. It halves the
// counters at most once.
func (s *Sketch) Age(n uint64) {
	s.additions += min(n, s.limit-s.additions)
	if s.additions >= s.limit {
		s.halve()
	}
}

// batchSize is the number of accesses that TouchLater buffers before flushing.
const batchSize = 16

// TouchLater is like Touch, but batches accesses, which is faster when the sketch does not fit in
// the CPU cache. Until Flush is called, Estimate may miss up to the last 15 accesses.
func (s *Sketch) TouchLater(h uint32) {
	s.pending[s.numPending%batchSize] = h
	s.numPending++
	if s.numPending == batchSize {
		s.Flush()
	}
}

// Flush records the accesses buffered by TouchLater.
func (s *Sketch) Flush() {
	var mixed [batchSize]uint64
	var sink uint64
	for k, h := range s.pending[:s.numPending] { // load the blocks first, so that their cache misses overlap
		x := s.mix(uint64(h))
		mixed[k] = x
		if len(s.blocks) > 0 {
			sink += s.blocks[x&uint64(len(s.blocks)-1)][0]
		}
	}
	for _, x := range mixed[:s.numPending] {
		s.touch(x)
	}
	s.numPending = 0
	s.sink = sink
}

// add increments the counter that the low 5 bits of indexes select within the row, unless it is
// saturated. It returns the amount added, and is branch-free.
func (b *block) add(row, indexes uint64) uint64 {
	w, shift := &b[(2*row+indexes>>4&1)%(2*rows)], indexes&15*4
	one := (*w>>shift&maxCount+1)>>4 ^ 1 // 0 if the counter is saturated, otherwise 1
	*w += one << shift
	return one
}

// Estimate returns the recent access count of the key with hash h, capped at 15. Below that cap, it
// never undercounts until the first halving.
func (s *Sketch) Estimate(h uint64) uint8 {
	x := s.mix(h)
	var b *block
	if n := len(s.blocks); n > 0 {
		b = &s.blocks[x&uint64(n-1)]
	} else {
		b = s.partBlock(x, forReading)
	}
	indexes := x >> 32
	return uint8(min(b.get(0, indexes), b.get(1, indexes>>8), b.get(2, indexes>>16), b.get(3, indexes>>24)))
}

// get returns the counter that the low 5 bits of indexes select within the row.
func (b *block) get(row, indexes uint64) uint64 {
	return b[(2*row+indexes>>4&1)%(2*rows)] >> (indexes & 15 * 4) & maxCount
}

// halve ages the sketch by halving all counters, or defers that work if it has parts. It corrects
// s.additions for rounding: each odd counter loses half a count, and one addition spans four
// counters.
func (s *Sketch) halve() {
	s.halvings++
	s.additions = (s.additions - min(halve(s.blocks)/rows, s.additions)) / 2
}

// halve halves every counter in blocks, and returns the number that were odd.
func halve(blocks []block) (odd uint64) {
	for i := range blocks {
		for j, w := range blocks[i] {
			odd += uint64(bits.OnesCount64(w & oneMask))
			blocks[i][j] = w >> 1 & lowMask
		}
	}
	return odd
}

// Resize adapts the sketch to a cache of n keys. Growing preserves all estimates. Shrinking never
// lowers one, unless the smaller limit triggers a halving. Resize allocates only if the number of
// blocks, a power of two, changes.
func (s *Sketch) Resize(n int) {
	s.limit = sampleFactor * uint64(max(n, 8))
	if size := blocksFor(n); size > maxFlatBlocks {
		s.resizeParts(size)
	} else {
		s.joinParts()
		s.blocks = resized(s.blocks, size)
	}
	for s.additions >= s.limit {
		s.halve()
	}
}

// resized returns the counters in old, resized to size blocks. Growing repeats the blocks, and
// shrinking merges them by taking each counter's maximum.
func resized(old []block, size int) []block {
	if size == len(old) {
		return old
	}
	blocks := make([]block, size)
	switch n := len(old); {
	case n == 0:
	case n < size:
		for i := range blocks {
			blocks[i] = old[i%n]
		}
	default:
		for i := range old {
			blocks[i%size].mergeMax(&old[i])
		}
	}
	return blocks
}

// mergeMax sets each counter in b to the maximum of itself and the corresponding counter in c.
func (b *block) mergeMax(c *block) {
	for i := range b {
		for shift := 0; shift < 64; shift += 4 {
			b[i] = b[i]&^(maxCount<<shift) | max(b[i]&(maxCount<<shift), c[i]&(maxCount<<shift))
		}
	}
}

// Reset clears all counters and any buffered accesses.
func (s *Sketch) Reset() {
	s.joinParts()
	clear(s.blocks)
	s.additions = 0
	s.numPending = 0
}

// SizeBytes returns the size of the counters in bytes.
func (s *Sketch) SizeBytes() int { return (len(s.blocks) + len(s.parts)*partLen) * rows * 16 }
