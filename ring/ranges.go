package ring

import (
	"iter"
	"math"
	"slices"

	"github.com/distkit/distkit/ring/internal/zones"
)

// Range is the arc of positions (Start, End], clockwise. It may wrap around. If Start
// == End, as in the zero Range, it is the whole ring; functions of this package return
// the zero Range for that. A Range converts to a merkle.Range.
type Range struct{ Start, End uint64 }

// Contains reports whether the position h is in the range. See [Ring.OwnerHash] for h.
func (r Range) Contains(h uint64) bool {
	if r.Start < r.End {
		return r.Start < h && h <= r.End
	}
	return r.Start < h || h <= r.End || r.Start == r.End
}

// Fraction returns the part of the ring that r covers: above 0, and 1 for the whole ring.
func (r Range) Fraction() float64 {
	if r.Start == r.End {
		return 1
	}
	return float64(r.End-r.Start) / (1 << 64)
}

// Ranges yields the positions for which the node with the given ID is among the first n
// nodes. These are the keys that the node has to hold if each key has n copies.
// Adjacent ranges are merged. They ascend by Start, and a range that wraps around comes
// last. An unknown ID has no ranges. With n == 1 they are the arcs that the node owns.
//
// Ranges takes O(t log t + v*w) time for a node with v of t tokens, where w is the
// number of tokens that it walks back from each.
func (r *Ring) Ranges(id string, n int) iter.Seq[Range] {
	return func(yield func(Range) bool) {
		for _, arc := range r.ranges(id, n) {
			if !yield(arc) {
				return
			}
		}
	}
}

// SharedRanges yields the positions for which both nodes are among the first n nodes.
// These are the keys to compare when the two synchronize their copies. They come in the
// same order as from [Ring.Ranges].
func (r *Ring) SharedRanges(a, b string, n int) iter.Seq[Range] {
	return func(yield func(Range) bool) {
		for _, arc := range intersect(segments(r.ranges(a, n)), segments(r.ranges(b, n))) {
			if !yield(arc) {
				return
			}
		}
	}
}

// segment is the positions from lo to last, both included. It does not wrap around.
type segment struct{ lo, last uint64 }

// segments returns ranges as ascending segments.
func segments(ranges []Range) []segment {
	var all []segment
	for _, r := range ranges {
		if r.Start < r.End {
			all = append(all, segment{r.Start + 1, r.End})
			continue
		}
		// The range wraps around or is the whole ring. Only the last one can.
		all = slices.Insert(all, 0, segment{0, r.End})
		if r.Start < math.MaxUint64 {
			all = append(all, segment{r.Start + 1, math.MaxUint64})
		}
	}
	return all
}

// intersect returns the positions that are in both lists, as ranges.
func intersect(a, b []segment) []Range {
	var both []Range
	for len(a) > 0 && len(b) > 0 {
		lo, last := max(a[0].lo, b[0].lo), min(a[0].last, b[0].last)
		if lo <= last {
			if n := len(both); n > 0 && both[n-1].End == lo-1 {
				both[n-1].End = last
			} else {
				both = append(both, Range{lo - 1, last})
			}
		}
		if a[0].last == last {
			a = a[1:]
		}
		if len(b) > 0 && b[0].last == last {
			b = b[1:]
		}
	}
	return ascending(both)
}

// Share returns the exact fraction of positions for which the node with the given ID is
// among the first n nodes. It returns 0 for an unknown ID or n <= 0, and 1 if n >= Len.
// With n == 1, the fair share is the node's weight divided by the sum of all weights.
// Share costs as much as [Ring.Ranges].
func (r *Ring) Share(id string, n int) float64 {
	var sum uint64
	for _, arc := range r.ranges(id, n) {
		if arc.Start == arc.End {
			return 1
		}
		sum += arc.End - arc.Start
	}
	return float64(sum) / (1 << 64)
}

// ranges returns what [Ring.Ranges] yields.
func (r *Ring) ranges(id string, n int) []Range {
	node, found := search(r.nodes, id)
	if !found || n <= 0 {
		return nil
	}
	tokens := r.idx.tokens()
	p := r.zones.Places(len(r.nodes))
	defer p.Release()
	var ranges []Range
	for i, x := range tokens {
		if int(x&nodeMask) != node {
			continue
		}
		start, ok := r.reach(p, i, n)
		if !ok {
			continue
		}
		if last := len(ranges) - 1; last >= 0 && ranges[last].End == start {
			ranges[last].End = x | nodeMask
		} else {
			ranges = append(ranges, Range{start, x | nodeMask})
		}
	}
	return ascending(ranges)
}

// reach walks back from point i, one of the node's own, and returns the start of the
// range that ends there and in which the node is among the first n. The range ends at
// the node's previous token at the latest. ok is false if there is no such range.
func (r *Ring) reach(p *zones.Places, i, n int) (start uint64, ok bool) {
	tokens := r.idx.tokens()
	own := int(tokens[i] & nodeMask)
	p.Reset()
	for range tokens {
		prev := tokens[len(tokens)-1]
		if i > 0 {
			prev = tokens[i-1]
		}
		// The arc between equal tokens is empty. But if all tokens are equal, the arc
		// of the first one is the whole circle.
		if i == 0 || prev|nodeMask != tokens[i]|nodeMask {
			start = prev | nodeMask
			ok = true
		}
		node := int(prev & nodeMask)
		if node == own {
			break
		}
		p.Offer(node)
		if p.Next(own) >= n {
			break
		}
		i--
		if i < 0 {
			i = len(tokens) - 1
		}
	}
	return start, ok
}

// ascending sorts ranges by their starts. They are merged and sorted by their ends, so
// only the first one can wrap around, and it may touch the last one.
func ascending(ranges []Range) []Range {
	if len(ranges) == 0 {
		return nil
	}
	first := ranges[0]
	last := &ranges[len(ranges)-1]
	switch {
	case first.Start == last.End && len(ranges) == 1:
		ranges[0] = Range{}
	case first.Start == last.End:
		last.End = first.End
		ranges = ranges[1:]
	case first.Start > first.End:
		ranges = append(ranges[1:], first)
	}
	return ranges
}
