package bloom

import (
	"encoding/binary"
	"math/bits"
	"slices"
)

// peeler holds the temporary state for building a Static's table.
//
// The build treats each slot as a vertex of a hypergraph, and each key as an edge that connects its
// three slots. An edge is represented by the key's mixed hash. If a slot has only one edge, that
// edge is peeled (removed from the graph) and becomes the slot's owner. Peeling repeats until no
// edges remain. The keys are then processed in reverse order, and each sets the slot it owns so
// that its three slots XOR to its fingerprint.
//
// Instead of an edge list, each slot stores the XOR of its edges, and the XOR of its position (0, 1
// or 2) among each edge's three slots. Once a single edge remains, these values are simply that
// edge and position.
type peeler struct {
	fuseLayout
	degree []uint8  // per slot: edge count << 2 | XOR of the slot's positions in its edges
	edges  []uint64 // per slot: XOR of its edges
	order  []uint64 // edges in the order they were peeled
	ownPos []uint8  // per entry in order: position of the slot that the edge owns
}

// build returns the table for the given key hashes. It returns false if they cannot all be peeled
// with this layout.
func (f *fuseLayout) build(keys []uint64) ([]byte, bool) {
	n := f.numSlots()
	p := &peeler{
		fuseLayout: *f, degree: make([]uint8, n), edges: make([]uint64, n),
		order: make([]uint64, len(keys)), ownPos: make([]uint8, len(keys)),
	}
	if !p.addEdges(keys) || !p.peel() {
		return nil, false
	}
	return p.assign(), true
}

// addEdges adds an edge to the graph for each key. It returns false if a slot's 6-bit edge count
// overflows.
//
// It first buckets the mixed hashes by their high bits, which orders them roughly by first slot, so
// that the slots being updated stay in the CPU cache.
func (p *peeler) addEdges(keys []uint64) bool {
	sorted := p.order // scratch space until peel fills it
	shift := 64 - min(bits.Len64(p.startSegments), 16)
	starts := make([]int, 1<<(64-shift)+1)
	for _, k := range keys {
		starts[p.mix(k)>>shift+1]++
	}
	for i := 1; i < len(starts); i++ {
		starts[i] += starts[i-1]
	}
	for _, k := range keys {
		h := p.mix(k)
		sorted[starts[h>>shift]] = h
		starts[h>>shift]++
	}
	overflow := uint8(0)
	for _, h := range sorted {
		i0, i1, i2 := p.slots(h)
		p.degree[i0] += 4
		p.degree[i1] = p.degree[i1] + 4 ^ 1
		p.degree[i2] = p.degree[i2] + 4 ^ 2
		p.edges[i0] ^= h
		p.edges[i1] ^= h
		p.edges[i2] ^= h
		overflow |= overflowed(p.degree[i0]) | overflowed(p.degree[i1]) | overflowed(p.degree[i2])
	}
	return overflow == 0
}

// overflowed returns 1 if the edge count in a just-incremented degree has wrapped to zero, and 0
// otherwise.
func overflowed(degree uint8) uint8 { return (degree>>2 - 1) >> 7 }

// peel peels as many edges as possible, recording them in p.order and p.ownPos, and reports whether
// it peeled them all.
//
// It keeps a stack of slots that have exactly one edge. A branch on that condition would be
// unpredictable, so peel always writes the slot just past the top of the stack, and then advances
// the top by 0 or 1.
func (p *peeler) peel() bool {
	degree, edges := p.degree, p.edges
	stack := make([]uint64, len(degree)+1) // each slot is pushed at most once
	top := 0
	for i, d := range degree {
		stack[top] = uint64(i)
		top += hasOneEdge(d)
	}

	done := 0
	for top > 0 {
		top--
		i := stack[top]
		if degree[i]>>2 != 1 {
			continue // the edge was already peeled through another slot
		}
		h, ownPos := edges[i], degree[i]&3
		p.order[done], p.ownPos[done] = h, ownPos
		done++
		degree[i] = 0

		// Remove the edge from its other two slots.
		i0, i1, i2 := p.slots(h)
		slots := [5]uint64{i0, i1, i2, i0, i1}
		second, third := slots[ownPos+1], slots[ownPos+2]
		d := (degree[second] - 4) ^ mod3[ownPos+1]
		degree[second] = d
		edges[second] ^= h
		stack[top] = second
		top += hasOneEdge(d)

		d = (degree[third] - 4) ^ mod3[ownPos+2]
		degree[third] = d
		edges[third] ^= h
		stack[top] = third
		top += hasOneEdge(d)
	}
	return done == len(p.order)
}

// mod3[i] is i % 3.
var mod3 = [5]uint8{0, 1, 2, 0, 1}

// hasOneEdge returns 1 if the edge count in degree is 1, and 0 otherwise, without branching.
func hasOneEdge(degree uint8) int { return int((uint32(degree>>2^1) - 1) >> 31) }

// assign builds the table from the peeled edges. It visits them in reverse peeling order, so a
// key's other two slots already have their final values when the key sets the slot it owns.
func (p *peeler) assign() []byte {
	table := make([]byte, p.tableBytes())
	for n, h := range slices.Backward(p.order) {
		i0, i1, i2 := p.slots(h)
		own := [4]uint64{i0, i1, i2}[p.ownPos[n]&3]
		if p.width == 8 { // byte-sized slots need no shifts
			table[own] = byte(h^h>>32) ^ table[i0] ^ table[i1] ^ table[i2]
			continue
		}
		bitOffset := own * p.width
		b := table[bitOffset>>3:]
		binary.LittleEndian.PutUint64(b, binary.LittleEndian.Uint64(b)|p.residual(table, h)<<(bitOffset&7))
	}
	return table
}
