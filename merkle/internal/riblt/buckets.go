package riblt

import (
	"math/bits"
	"sync"
)

// bucket is the sum of the entries that have the same pattern in one group. It is a Cell with its
// checksum and count in one word, which saves a store per update.
type bucket struct {
	hash, version uint64
	checkCount    uint64 // Check in the low half, Count in the high half
}

func (b *bucket) add(o bucket) {
	const low = 1<<32 - 1
	b.hash ^= o.hash
	b.version ^= o.version
	b.checkCount = (b.checkCount ^ o.checkCount&low) + o.checkCount&^low
}

func (b *bucket) cell() Cell {
	return Cell{Hash: b.hash, Version: b.version, Check: uint32(b.checkCount), Count: int32(b.checkCount >> 32)}
}

// numBuckets is the number of buckets that a bucketIndex assigns. It follows from SharedPatterns,
// which never changes.
const numBuckets = 2269

// buckets holds the entries that a Batch has not yet added to its sketch.
type buckets [numBuckets]bucket

// bucketPool holds zeroed buckets, so that a session does not retain 53 KiB between messages.
var bucketPool = sync.Pool{New: func() any { return new(buckets) }}

// add adds each entry to one bucket per group, with a count of n.
func (t *buckets) add(entries []Entry, n int32) {
	const mask = 1<<patternBits - 1
	ofPattern := &sharedBucketIndex().ofPattern
	for _, e := range entries {
		one := bucket{e.Hash, e.Version, uint64(n)<<32 | uint64(checksum(e.Hi))}
		t[ofPattern[0][e.Lo&mask]].add(one)
		t[ofPattern[1][e.Lo>>patternBits&mask]].add(one)
		t[ofPattern[2][e.Lo>>(2*patternBits)&mask]].add(one)
		t[ofPattern[3][e.Lo>>(3*patternBits)&mask]].add(one)
	}
}

// drain adds every bucket to the cells of dst in its pattern, and zeroes the buckets.
//
// It visits the cells in descending order. Each bucket is added to its highest cell and then to its
// parent, which passes it on to the remaining cells. That takes two additions per bucket, however
// many cells the pattern has.
func (t *buckets) drain(dst []Cell) {
	x := sharedBucketIndex()
	lastInGroup := (len(dst) - 1) | (groupCells - 1) // a pattern with cells in dst may also have later ones
	for i := lastInGroup; i >= 0; i-- {
		parents := x.parent[x.first[i]:x.first[i+1]]
		var sum bucket
		for k, b := range t[x.first[i]:][:len(parents)] {
			sum.add(b)
			t[parents[k]].add(b)
		}
		if i < len(dst) {
			dst[i].add(sum.cell())
		}
	}
	clear(t[:])
}

// bucketIndex assigns a bucket to each distinct pattern and to its ancestors. A pattern's parent is
// the same pattern without its highest cell.
//
// Buckets are ordered by their highest cell. Bucket 0 is the empty pattern of every group.
type bucketIndex struct {
	ofPattern [groups][1 << patternBits]uint16 // the bucket for each element of Patterns
	parent    [numBuckets]uint16
	first     [MaxCells + 1]uint16 // buckets first[i] to first[i+1]-1 have i as their highest cell
}

var sharedBucketIndex = sync.OnceValue(func() *bucketIndex {
	x := new(bucketIndex)
	x.first[0] = 1
	for g := range groups {
		x.addGroup(g)
	}
	return x
})

// addGroup assigns the buckets of group g. The earlier groups must already have theirs.
func (x *bucketIndex) addGroup(g int) {
	patterns := SharedPatterns()[g][:]
	needed := withAncestors(patterns)
	bucketOf := make([]uint16, 1<<groupCells)
	for k := range groupCells {
		cell := g*groupCells + k
		next := x.first[cell]
		for parent := range 1 << k {
			if pattern := 1<<k | parent; needed[pattern] {
				bucketOf[pattern] = next
				x.parent[next] = bucketOf[parent]
				next++
			}
		}
		x.first[cell+1] = next
	}
	for i, pattern := range patterns {
		x.ofPattern[g][i] = bucketOf[pattern]
	}
}

// withAncestors returns the set of the nonempty patterns and their ancestors, indexed by pattern.
func withAncestors(patterns []uint16) []bool {
	set := make([]bool, 1<<groupCells)
	for _, pattern := range patterns {
		for pattern != 0 {
			set[pattern] = true
			pattern &^= 1 << (bits.Len16(pattern) - 1)
		}
	}
	return set
}
