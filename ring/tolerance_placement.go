package ring

import (
	"math/bits"
	"slices"

	"github.com/distkit/distkit/internal/codec"
)

// placement tracks the tokens and node shares while WithTolerance adjusts the token counts. With
// the default options, all rounds combined change only a few percent of the tokens, so it adds and
// removes tokens individually, and rebuilds from scratch only when many change.
type placement struct {
	c       *config
	nodes   []Node
	counts  []int      // per node: token count
	share   []uint64   // per node: fraction of the ring, in units of 2^-64
	points  []uint64   // all points, sorted; nil after splitBuckets moves them to buckets
	buckets [][]uint64 // point p is in buckets[p>>shift]; each bucket is sorted
	shift   uint
	changed int // tokens added or removed since the last rebuild
	spent   int // work so far, in tokens placed; an individual change counts as changeCost
}

const (
	// changeCost is the cost of adding or removing one token, relative to the per-token cost of a
	// rebuild.
	changeCost = 16
	// maxBucketSize is the largest bucket that applyChanges accepts; a larger one forces a rebuild.
	// Only node IDs that were crafted to collide can exceed it.
	maxBucketSize = 256
)

// place updates the tokens and shares so that node i has counts[i] tokens.
func (p *placement) place(counts []int) error {
	total, changed := 0, 0
	for i, n := range counts {
		total += n
		if p.counts != nil {
			changed += max(n, p.counts[i]) - min(n, p.counts[i])
		}
	}
	if p.counts != nil && !p.c.Has(setTokens) && p.changed+changed <= total/changeCost {
		if err := p.charge(changeCost * changed); err != nil {
			return err
		}
		if p.applyChanges(counts) {
			p.changed += changed
			p.counts = slices.Clone(counts)
			return nil
		}
	}
	if err := p.charge(total); err != nil {
		return err
	}
	points, err := p.c.points(p.nodes, counts)
	if err != nil {
		return err
	}
	p.points = points
	p.buckets = nil
	p.changed = 0
	p.share = shares(points, len(p.nodes))
	p.counts = slices.Clone(counts)
	return nil
}

// charge accounts for the work of placing the given number of tokens, and returns an error if the
// total exceeds the decoding budget.
func (p *placement) charge(tokens int) error {
	p.spent += tokens
	if p.c.budget > 0 && p.spent > p.c.budget {
		return codec.Incompatible("ring", "reaching a tolerance of %g requires placing more than %d tokens for %d nodes", p.c.tolerance, p.c.budget, len(p.nodes))
	}
	return nil
}

// applyChanges adds and removes individual tokens to match counts. It returns false if a bucket
// grows too large, in which case the caller must rebuild.
func (p *placement) applyChanges(counts []int) bool {
	if p.buckets == nil && !p.splitBuckets() {
		return false
	}
	for i, n := range counts {
		old := p.counts[i]
		if n == old {
			continue
		}
		seed := p.c.hashString(p.nodes[i].ID)
		for k := min(n, old); k < max(n, old); k++ {
			point := defaultPoint(seed, k, i)
			if n < old {
				p.remove(point)
			} else if !p.add(point) {
				return false
			}
		}
	}
	return true
}

// splitBuckets divides the points into buckets that average 16 to 32 points. It returns false if a
// bucket is too large.
func (p *placement) splitBuckets() bool {
	k := bits.Len(uint(len(p.points) / 32))
	p.buckets = make([][]uint64, 1<<k)
	p.shift = uint(64 - k)
	rest := p.points
	for i := range p.buckets {
		n := 0
		for n < len(rest) && rest[n]>>p.shift == uint64(i) {
			n++
		}
		if n > maxBucketSize {
			return false
		}
		p.buckets[i] = rest[:n:n]
		rest = rest[n:]
	}
	p.points = nil
	return true
}

// add inserts a point, which takes over part of its successor's arc. It returns false if the
// point's bucket becomes too large.
func (p *placement) add(point uint64) bool {
	bucket := &p.buckets[point>>p.shift]
	at, _ := slices.BinarySearch(*bucket, point)
	arc, next := p.arc(point, at)
	p.share[point&nodeMask] += arc
	p.share[next] -= arc
	*bucket = slices.Insert(*bucket, at, point)
	return len(*bucket) <= maxBucketSize
}

// remove deletes a point and transfers its arc to its successor.
func (p *placement) remove(point uint64) {
	bucket := &p.buckets[point>>p.shift]
	at, _ := slices.BinarySearch(*bucket, point)
	*bucket = slices.Delete(*bucket, at, at+1)
	arc, next := p.arc(point, at)
	p.share[point&nodeMask] -= arc
	p.share[next] += arc
}

// arc returns the distance from a point's predecessor to the point, and the node index of its
// successor. The point must not be in its bucket, and at is the index where it would be inserted.
func (p *placement) arc(point uint64, at int) (arc, next uint64) {
	last := len(p.buckets) - 1
	i := int(point >> p.shift)
	k := at
	for k == 0 {
		i = (i - 1) & last
		k = len(p.buckets[i])
	}
	before := p.buckets[i][k-1]
	i = int(point >> p.shift)
	k = at
	for k == len(p.buckets[i]) {
		i = (i + 1) & last
		k = 0
	}
	return point&^nodeMask - before&^nodeMask, p.buckets[i][k] & nodeMask
}

// sorted returns all points in order, with spare capacity for the sentinels.
func (p *placement) sorted() []uint64 {
	if p.points != nil || p.buckets == nil {
		return p.points
	}
	total := 0
	for _, n := range p.counts {
		total += n
	}
	points := make([]uint64, 0, total+sentinels)
	for _, bucket := range p.buckets {
		points = append(points, bucket...)
	}
	return points
}
