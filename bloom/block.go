package bloom

import "github.com/distkit/distkit/internal/hash64"

// A block is 256 bits, or half a cache line, divided into eight 32-bit lanes. Each key maps to one
// block and sets one bit in each of its lanes. A block is stored as four words, with lane 2i in the
// low half of word i, so writing the words in little-endian order produces Parquet's split-block
// format.
const (
	blockWords = 4
	laneBits   = 32
	blockBytes = 8 * blockWords
)

// The salts are odd multipliers, one per lane, that select a key's bit in that lane. The Parquet
// specification (BloomFilter.md) defines their values.
const (
	salt0 = 0x47b6137b
	salt1 = 0x44974d91
	salt2 = 0x8824ad5b
	salt3 = 0xa2b7289d
	salt4 = 0x705495c7
	salt5 = 0x2df1424b
	salt6 = 0x9efc4947
	salt7 = 0x5c6bfb31
)

// saltBloom makes a key's bits independent of other uses of the same hash, such as sharding. The
// assembly also uses this constant.
const saltBloom = hash64.SaltBloom

// blocks is the bit array of a Filter, a Concurrent or a Scalable layer. block_amd64.s accesses its
// fields by name.
type blocks struct {
	words []uint64 // blockWords words per block; empty in the zero value
	raw   bool     // skip hash mixing, as Parquet requires
}

func (b *blocks) numBlocks() uint64 { return uint64(len(b.words)) / blockWords }

// mix converts a key's hash to its mixed hash. The high 32 bits of a mixed hash select the block,
// and the low 32 bits select the bits within that block.
func (b *blocks) mix(h uint64) uint64 {
	if b.raw {
		return h
	}
	return hash64.Mix(h, saltBloom)
}

// blockFor returns the block that the mixed hash h selects. It maps the hash to an index by
// multiplying and shifting, which works for any block count up to 2^32-1.
func blockFor(words []uint64, h uint64) *[blockWords]uint64 {
	i := (h >> 32) * (uint64(len(words)) / blockWords) >> 32 * blockWords
	return (*[blockWords]uint64)(words[i : i+blockWords])
}

// masks returns a key's eight bits as one mask per block word. x is the low half of the key's mixed
// hash. The masks let callers test or set all the bits without branching, so the cost is the same
// whether or not the key is present.
func masks(x uint32) (m0, m1, m2, m3 uint64) {
	m0 = 1<<(x*salt0>>27) | 1<<32<<(x*salt1>>27)
	m1 = 1<<(x*salt2>>27) | 1<<32<<(x*salt3>>27)
	m2 = 1<<(x*salt4>>27) | 1<<32<<(x*salt5>>27)
	m3 = 1<<(x*salt6>>27) | 1<<32<<(x*salt7>>27)
	return m0, m1, m2, m3
}

// containsGo is the portable implementation of contains. It reports whether all of the key's bits
// are set.
func containsGo(b *blocks, h uint64) bool {
	if len(b.words) == 0 {
		return false
	}
	h = b.mix(h)
	w := blockFor(b.words, h)
	m0, m1, m2, m3 := masks(uint32(h))
	return m0&^w[0]|m1&^w[1]|m2&^w[2]|m3&^w[3] == 0
}

const zeroFilterPanic = "bloom: Add called on a zero Filter; use New"

// addGo is the portable implementation of add. It sets the key's bits and reports whether any of
// them was previously 0.
func addGo(b *blocks, h uint64) bool {
	if len(b.words) == 0 {
		panic(zeroFilterPanic)
	}
	h = b.mix(h)
	w := blockFor(b.words, h)
	m0, m1, m2, m3 := masks(uint32(h))
	missing := m0&^w[0] | m1&^w[1] | m2&^w[2] | m3&^w[3]
	w[0] |= m0
	w[1] |= m1
	w[2] |= m2
	w[3] |= m3
	return missing != 0
}

//lint:ignore U1000 the assembly jumps here
func containsStringGo(f *filter, key string) bool { return contains(&f.blocks, f.HashString(key)) }

//lint:ignore U1000 the assembly jumps here
func addStringGo(f *filter, key string) bool { return add(&f.blocks, f.HashString(key)) }

// containsAnyGo is the portable implementation of containsAny. It reports whether any block in
// group contains the key with mixed hash h.
func containsAnyGo(group []uint64, h uint64) bool {
	m0, m1, m2, m3 := masks(uint32(h))
	found := uint64(0)
	for ; len(group) >= blockWords; group = group[blockWords:] {
		missing := m0&^group[0] | m1&^group[1] | m2&^group[2] | m3&^group[3]
		found |= (missing - 1) &^ missing // sets the top bit only if missing == 0
	}
	return found>>63 != 0
}
