package bloom

import (
	"encoding/binary"
	"math/bits"
)

// peeling is the state while a Static is built. Keys are the edges of a hypergraph
// whose nodes are places. An edge that is the only one at a node can be peeled off, and
// this repeats until no edge is left. In reverse order, every key then has a place of
// its own, which makes its three fingerprints add up.
type peeling struct {
	fuse
	degree []uint8  // by place: 4 times the number of edges, plus the xor of the place's position (0 to 2) in each
	edges  []uint64 // by place: the xor of its edges
	order  []uint64 // the edges in the order of peeling
	which  []uint8  // by edge in that order: the place that it had for itself (0 to 2)
}

// build returns the table, or false if the keys cannot be peeled with this seed.
func (f *fuse) build(keys []uint64) ([]byte, bool) {
	n := f.places()
	p := &peeling{
		fuse: *f, degree: make([]uint8, n), edges: make([]uint64, n),
		order: make([]uint64, len(keys)), which: make([]uint8, len(keys)),
	}
	if !p.count(keys) || !p.peel() {
		return nil, false
	}
	return p.assign(), true
}

// count adds all keys to their places. It goes through the table part by part, so that
// the part in use stays in the CPU's cache.
func (p *peeling) count(keys []uint64) bool {
	sorted := p.order // peel needs it only later
	shift := 64 - min(bits.Len64(p.segments), 16)
	starts := make([]int, 1<<(64-shift)+1)
	for _, k := range keys {
		starts[p.mixed(k)>>shift+1]++
	}
	for i := 1; i < len(starts); i++ {
		starts[i] += starts[i-1]
	}
	for _, k := range keys {
		h := p.mixed(k)
		sorted[starts[h>>shift]] = h
		starts[h>>shift]++
	}
	overflow := uint8(0)
	for _, h := range sorted {
		i0, i1, i2 := p.at(h)
		p.degree[i0] += 4
		p.degree[i1] = p.degree[i1] + 4 ^ 1
		p.degree[i2] = p.degree[i2] + 4 ^ 2
		p.edges[i0] ^= h
		p.edges[i1] ^= h
		p.edges[i2] ^= h
		overflow |= below(p.degree[i0]) | below(p.degree[i1]) | below(p.degree[i2])
	}
	return overflow == 0
}

// below returns 1 if degree has just overflowed.
func below(degree uint8) uint8 { return (degree>>2 - 1) >> 7 }

// peel fills order and which. Places with a single edge wait on a stack.
//
// The processor cannot predict whether a place has a single edge. So each place is written to the top of the
// stack, and the stack grows over it only if it has.
func (p *peeling) peel() bool {
	degree, edges := p.degree, p.edges
	stack := make([]uint64, len(degree)+1) // a place enters at most once
	top := 0
	for i, d := range degree {
		stack[top] = uint64(i)
		top += single(d)
	}

	done := 0
	for top > 0 {
		top--
		i := stack[top]
		if degree[i]>>2 != 1 {
			continue // its edge was peeled at another place
		}
		h, which := edges[i], degree[i]&3
		p.order[done], p.which[done] = h, which
		done++
		degree[i] = 0

		// Remove the edge from its two other places.
		i0, i1, i2 := p.at(h)
		places := [5]uint64{i0, i1, i2, i0, i1}
		second, third := places[which+1], places[which+2]
		d := (degree[second] - 4) ^ positions[which+1]
		degree[second] = d
		edges[second] ^= h
		stack[top] = second
		top += single(d)

		d = (degree[third] - 4) ^ positions[which+2]
		degree[third] = d
		edges[third] ^= h
		stack[top] = third
		top += single(d)
	}
	return done == len(p.order)
}

// positions has the remainders of a division by 3.
var positions = [5]uint8{0, 1, 2, 0, 1}

// single returns 1 for the degree of a place with a single edge, and otherwise 0.
func single(degree uint8) int { return int((uint32(degree>>2^1) - 1) >> 31) }

// assign sets the place that each key has for itself.
func (p *peeling) assign() []byte {
	table := make([]byte, p.bytes())
	for n := len(p.order) - 1; n >= 0; n-- {
		h := p.order[n]
		i0, i1, i2 := p.at(h)
		own := [4]uint64{i0, i1, i2}[p.which[n]&3]
		if p.width == 8 { // whole bytes need no shifts
			table[own] = byte(h^h>>32) ^ table[i0] ^ table[i1] ^ table[i2]
			continue
		}
		at := own * p.width
		b := table[at>>3:]
		binary.LittleEndian.PutUint64(b, binary.LittleEndian.Uint64(b)|p.missing(table, h)<<(at&7))
	}
	return table
}
