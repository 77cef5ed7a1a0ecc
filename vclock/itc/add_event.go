package itc

import (
	"cmp"
	"encoding/binary"
)

// addEvent returns the events after one more event in the parts that id owns. It follows the paper.
// First it raises the owned parts to the numbers of their surroundings, which makes the tree
// smaller ("fill"). Only if that changes nothing, it adds one in the place where the tree grows
// least ("grow").
func addEvent(id, event string) string {
	var few [4]raise
	f := filler{id: id, event: leavesOf(event)}
	f.nextPart()
	f.nextLeaf()
	raises := few[:0]
	if f.owned == (part{}) {
		raises = append(raises, f.settle(f.meet(), 0))
	} else {
		_, raises = f.fill(part{}, raises, lowUnneeded)
	}
	if f.raised {
		return raiseAll(f.event, raises)
	}
	return f.best.grow(f.event)
}

// filler walks through the owned parts and the leaves together, because both are in ascending
// order. So it reads each of them once.
type filler struct {
	id       string // the owned parts that nextPart has not read yet
	event    string // all leaves
	owned    part   // the next owned part
	more     bool   // set by nextPart while owned is valid
	leaf     part   // the current leaf
	n        uint64 // the number of the current leaf
	from, to int    // the position of the current leaf in event
	raised   bool   // set by settle when it raises a part
	best     view   // the owned part in which the tree grows least
}

// raise is a part that gets the number n instead of the leaves in [from, to). It is empty if the
// part does not change.
type raise struct {
	part
	n        uint64
	from, to int
}

// view describes the leaves within an owned part, or the one leaf around it.
type view struct {
	part
	from, to int    // position of these leaves
	cover    part   // first of these leaves
	high     uint64 // largest number
}

func (f *filler) nextPart() {
	f.more = f.id != ""
	if f.more {
		f.owned = partAt(f.id, 0)
		f.id = f.id[partBytes:]
	}
}

func (f *filler) nextLeaf() {
	f.from = f.to
	if f.from == len(f.event) {
		return
	}
	if f.from > 0 {
		f.leaf.start = f.leaf.last() + 1
	}
	f.leaf.depth, f.n, f.to = leafAt(f.event, f.from)
}

// read reads the leaves up to the one that ends at last, and returns their largest and smallest number.
func (f *filler) read(last uint64) (high, low uint64) {
	high, low = f.n, f.n
	event := f.event
	end := f.leaf.last()
	to := f.to
	for end != last {
		var depth int
		var n uint64
		depth, n, to = leafAt(event, to)
		end += 1 << (maxDepth - depth)
		high = max(high, n)
		low = min(low, n)
	}
	f.to = to
	f.leaf = part{end, maxDepth} // only its end matters
	f.nextLeaf()
	return high, low
}

// Whether the caller of fill needs the smallest number of the interval.
const (
	lowNeeded   = true
	lowUnneeded = false
)

// fill finds out which owned parts of an interval are raised, and appends them to raises in
// ascending order. The interval is not owned completely, and the current leaf is its first one.
// low is the smallest number in the interval after that. If low is not needed, fill reads no
// leaves after the last owned part.
func (f *filler) fill(in part, raises []raise, needed bool) (low uint64, _ []raise) {
	last := in.last()
	if !f.more && !needed {
		return 0, raises
	}
	if !f.more || f.owned.start > last {
		_, low = f.read(last)
		return low, raises
	}
	if f.leaf.depth == in.depth {
		for f.more && f.owned.start <= last {
			f.consider(view{part: f.owned, from: f.from, to: f.to, cover: f.leaf, high: f.n})
			f.nextPart()
		}
		low = f.n
		f.nextLeaf()
		return low, raises
	}
	// A half that is owned gets at least the smallest number of the other half.
	left, right := part{in.start, in.depth + 1}, part{in.start + in.half(), in.depth + 1}
	if f.owned == left {
		v := f.meet()
		i := len(raises)
		low, raises = f.fill(right, append(raises, raise{}), lowNeeded)
		raises[i] = f.settle(v, low)
		return low, raises
	}
	low, raises = f.fill(left, raises, needed)
	if f.more && f.owned == right {
		return low, append(raises, f.settle(f.meet(), low))
	}
	other, raises := f.fill(right, raises, needed)
	return min(low, other), raises
}

// meet reads the next owned part, which has one leaf or more, and its leaves.
func (f *filler) meet() view {
	v := view{part: f.owned, from: f.from, cover: f.leaf}
	f.nextPart()
	v.high, _ = f.read(v.last())
	v.to = f.from
	return v
}

// settle decides whether a part is raised. beside is the smallest number in the other half of
// its parent, or 0 for the whole interval.
func (f *filler) settle(v view, beside uint64) raise {
	if n := max(v.high, beside); v.cover.depth > v.depth || n > v.high {
		f.raised = true
		return raise{v.part, n, v.from, v.to}
	}
	f.consider(v)
	return raise{}
}

// consider makes v the place to grow if it is the cheapest so far.
func (f *filler) consider(v view) {
	if f.best.to == 0 || v.cheaper(f.best) {
		f.best = v
	}
}

// raiseAll returns the events after all raises.
func raiseAll(event string, raises []raise) string {
	var small [256]byte
	out := small[:0]
	next, i := uint64(0), 0 // the start of the first leaf that is not in out, and its position in event
	for _, r := range raises {
		if r.to > 0 {
			out = appendLeaf(appendLeaves(out, next, event[i:r.from]), r.part, r.n)
			next = r.last() + 1
			i = r.to
		}
	}
	return string(appendLeaves(out, next, event[i:]))
}

// appendLeaves appends leaves. The first one begins at start.
func appendLeaves(out []byte, start uint64, leaves string) []byte {
	for i := 0; i < len(leaves); {
		depth, n, end := leafAt(leaves, i)
		p := part{start, depth}
		before := len(out)
		out = appendLeaf(out, p, n)
		if len(out) > before {
			return append(out, leaves[end:]...) // no more halves to join
		}
		i = end
		start = p.last() + 1
	}
	return out
}

// cheaper reports whether the tree grows less here than at o: by fewer new leaves, then at a
// smaller depth. If both are equal, the right one is cheaper, as in the paper.
func (v view) cheaper(o view) bool {
	return cmp.Or(cmp.Compare(v.depth-v.cover.depth, o.depth-o.cover.depth), cmp.Compare(v.depth, o.depth),
		cmp.Compare(o.start, v.start)) < 0
}

// grow returns the events with one more event in the interval. The interval lies in one leaf,
// which is halved until a leaf equals the interval.
func (v view) grow(event string) string {
	var small [256]byte
	out := append(small[:0], event[:v.from]...)
	var right [maxDepth]int // depths of the halves to the right of the interval
	k := 0
	for p := v.part; p.depth > v.cover.depth; p = p.parent() {
		if !p.isRight() {
			right[k] = p.depth
			k++
		}
	}
	for depth := v.cover.depth + 1; depth <= v.depth; depth++ {
		if v.start&(1<<(maxDepth-depth)) != 0 {
			out = append(out, byte(depth))
			out = binary.AppendUvarint(out, v.high)
		}
	}
	out = append(out, byte(v.depth))
	out = binary.AppendUvarint(out, v.high+1)
	for _, depth := range right[:k] {
		out = append(out, byte(depth))
		out = binary.AppendUvarint(out, v.high)
	}
	return string(append(out, event[v.to:]...))
}
