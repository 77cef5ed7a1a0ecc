package hll

import (
	"math"

	"github.com/distkit/distkit/internal/codec"
)

// Overlap is the result of [Intersect]: an estimate of how many keys two sets share.
type Overlap struct {
	OnlyA, OnlyB float64 // keys in only one of the sets
	Both         float64 // keys in both sets
}

// Union returns the number of keys in at least one of the sets.
func (o Overlap) Union() float64 { return o.OnlyA + o.OnlyB + o.Both }

// Jaccard returns the Jaccard similarity, the size of the intersection divided by the size of the
// union. It is 1 for equal sets, and 0 if the sets are disjoint or both empty.
func (o Overlap) Jaccard() float64 {
	if o.Both == 0 {
		return 0
	}
	return o.Both / o.Union()
}

// Intersect estimates how many keys are in both a and b, and how many are in only one of them.
// Treat estimates far below 1 as zero. Sketches with different precisions are compared at the lower
// precision, and neither is modified.
//
// Sparse sketches are compared directly, which is nearly exact. For dense sketches, Intersect makes
// one pass over the registers and computes a joint maximum-likelihood estimate (Ertl 2017, "New
// cardinality estimation algorithms for HyperLogLog sketches", section 4), which achieves the
// theoretical minimum error. Inclusion-exclusion is never more accurate, and has more than twice
// the error when the sets overlap by 5% or less. The error is larger for sets of unequal size; see
// [Overlap.Bounds].
//
// Intersect returns [ErrIncompatible] if the secrets differ or either argument is the zero Sketch.
func Intersect(a, b *Sketch) (Overlap, error) {
	switch {
	case a == nil || a.p == 0 || b == nil || b.p == 0:
		return Overlap{}, codec.Incompatible("hll", "cannot intersect a zero sketch")
	case !a.keys.Same(b.keys):
		return Overlap{}, codec.Incompatible("hll", "cannot intersect sketches with different secrets")
	case len(a.regs) == 0 && len(b.regs) == 0:
		return a.tokens.overlap(&b.tokens), nil
	}
	p := min(a.p, b.p)
	return countPairs(a.registers(p), b.registers(p)).overlap(p), nil
}

// registers returns the registers of s at precision p, which must not exceed the precision of s if
// s is dense. The result may alias s.regs.
func (s *Sketch) registers(p uint8) []uint8 {
	if s.p == p && len(s.regs) > 0 {
		return s.regs
	}
	regs := make([]uint8, 1<<p)
	if len(s.regs) > 0 {
		fold(regs, s.regs, s.p-p)
		return regs
	}
	for _, token := range s.tokens.sorted() {
		i, r := tokenRegister(token, p)
		regs[i] = max(regs[i], r)
	}
	return regs
}

// overlap estimates the overlap of two sparse sketches by comparing their tokens.
func (t *tokenSet) overlap(other *tokenSet) Overlap {
	n, both := countCommon(t.sorted(), other.sorted())
	return Overlap{OnlyA: t.estimateWithout(n, &both), OnlyB: other.estimateWithout(n, &both), Both: tokenEstimate(n, &both)}
}

// estimateWithout estimates the number of keys in t after excluding a subset of n tokens with the
// given histogram.
func (t *tokenSet) estimateWithout(n int, subset *zeroCounts) float64 {
	counts := t.counts()
	for j := range counts {
		counts[j] -= subset[j]
	}
	return tokenEstimate(int(t.n)-n, &counts)
}

// pairCounts compares two sketches, a and b, register by register. It holds histograms of the
// register values, split by the outcome of the comparison. The joint likelihood depends only on
// these counts.
type pairCounts struct {
	aLess, bMore [64]uint32 // the values of a and b where a < b
	aMore, bLess [64]uint32 // the values of a and b where a > b
	same         [64]uint32
}

func countPairs(a, b []uint8) *pairCounts {
	var c pairCounts
	for i, r := range a {
		s := b[i]
		switch {
		case r < s:
			c.aLess[r&63]++
			c.bMore[s&63]++
		case r > s:
			c.aMore[r&63]++
			c.bLess[s&63]++
		default:
			c.same[r&63]++
		}
	}
	return &c
}

// a, b and union return the stats of the two sketches and of their union.
func (c *pairCounts) a(q uint8) stats     { return statsFromCounts(q, &c.aLess, &c.aMore, &c.same) }
func (c *pairCounts) b(q uint8) stats     { return statsFromCounts(q, &c.bLess, &c.bMore, &c.same) }
func (c *pairCounts) union(q uint8) stats { return statsFromCounts(q, &c.aMore, &c.bMore, &c.same) }

func statsFromCounts(q uint8, counts ...*[64]uint32) (s stats) {
	for _, histogram := range counts {
		for k, n := range histogram {
			s.add(q, uint8(k), n)
		}
	}
	return s
}

func (c *pairCounts) overlap(p uint8) Overlap {
	q := 64 - p
	a, b, union := c.a(q), c.b(q), c.union(q)
	na, nb, nu := finite(a.estimate(p)), finite(b.estimate(p)), finite(union.estimate(p))
	if c.aLess[0]+c.same[0]+c.bLess[0] == 1<<p { // no register is nonzero in both sketches
		return Overlap{OnlyA: na, OnlyB: nb}
	}
	// Start from the inclusion-exclusion estimate, with each of the three counts raised to about
	// that estimate's error if it is lower. The search runs in log space, where the likelihood is
	// flat for counts near 0, so it would stop immediately if it started there.
	both := na + nb - nu
	minStart := max(1, min(nu*precisionError(int(p)), na/2, nb/2))
	n := newJointLikelihood(c, p).maximize([3]float64{max(na-both, minStart), max(nb-both, minStart), max(both, minStart)})
	bias := 1 + likelihoodBias/float64(uint64(1)<<p)
	return Overlap{OnlyA: n[0] / bias, OnlyB: n[1] / bias, Both: n[2] / bias}
}

// finite caps the infinite estimate of a sketch whose registers are all full.
func finite(x float64) float64 { return min(x, math.MaxUint64) }
