package bloom

import (
	"math"
	"math/bits"
	"sync/atomic"
)

// EstimatedCount estimates the number of distinct keys in f by scanning the filter. The relative
// error is below 1% plus 3/sqrt(keys), unless the filter is far over capacity.
//
// To estimate how many keys two filters of equal size share, add their counts and subtract the
// count of the merged filter.
func (f *Filter) EstimatedCount() float64 { return estimateKeys(f.words) }

// EstimatedFPR scans the filter and returns its current false-positive rate. The result is exact
// regardless of which keys were added, which makes it suitable for alerting. It does not apply to
// keys that a correlated filter has selected; see "Chaining filters" in the package documentation.
func (f *Filter) EstimatedFPR() float64 { return foldedRate(f.words, 1, 1) }

// estimateKeys estimates the number of distinct keys in a split-block bit array. It uses atomic
// loads, which add no cost, so that Concurrent can call it too.
func estimateKeys(words []uint64) float64 {
	if len(words) == 0 {
		return 0
	}
	zeros := uint64(0)
	for i := range words {
		zeros += uint64(bits.OnesCount64(^atomic.LoadUint64(&words[i])))
	}
	return keysFromZeros(zeros, 64*float64(len(words)))
}

// keysFromZeros estimates the number of keys in a split-block bit array from its number of zero
// bits. A full array is treated as having one zero bit, to keep the estimate finite.
func keysFromZeros(zeros uint64, totalBits float64) float64 {
	if totalBits == 0 {
		return 0
	}
	// The number of keys per block is Poisson distributed, so after n keys the expected fraction of
	// zero bits is exactly e^(-n/(32*blocks)). Solve for n.
	return totalBits / 8 * math.Log(totalBits/float64(max(zeros, 1)))
}

// foldedRate returns the false-positive rate that fold(words, factor) would have, without
// allocating the folded filter. A factor of 1 gives the current rate. Once the rate is known to
// exceed limit, foldedRate stops early and returns some value above limit. Like estimateKeys, it
// uses atomic loads.
func foldedRate(words []uint64, factor uint64, limit float64) float64 {
	numBlocks := uint64(len(words)) / blockWords / factor
	if numBlocks == 0 {
		return 0
	}
	totalPatterns := float64(numBlocks) * patternsPerBlock
	sum := 0.0
	for len(words) > 0 {
		var b [blockWords]uint64
		for group := words[:factor*blockWords]; len(group) > 0; group = group[blockWords:] {
			b[0] |= atomic.LoadUint64(&group[0])
			b[1] |= atomic.LoadUint64(&group[1])
			b[2] |= atomic.LoadUint64(&group[2])
			b[3] |= atomic.LoadUint64(&group[3])
		}
		words = words[factor*blockWords:]
		sum += float64(matchingPatterns(b[:]))
		if sum > limit*totalPatterns {
			break
		}
	}
	return sum / totalPatterns
}

// patternsPerBlock is the number of bit patterns that a key can have within a block: one of 32 bits
// in each of eight lanes, or 32^8.
const patternsPerBlock = 1 << 40

// matchingPatterns returns the number of bit patterns for which a lookup in block succeeds, which
// is the product of the lanes' set-bit counts. Dividing by patternsPerBlock gives the block's
// false-positive rate.
func matchingPatterns(block []uint64) uint64 {
	product := uint64(1)
	for _, w := range block {
		product *= uint64(bits.OnesCount32(uint32(w)) * bits.OnesCount32(uint32(w>>32)))
	}
	return product
}
