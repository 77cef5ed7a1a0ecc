package tinylfu

import "slices"

// A sketch for millions of keys takes hundreds of megabytes. Copying them when it grows, or halving all
// counts at once, would stop the cache for a tenth of a second. So a large sketch has parts. Each part is
// copied and halved when it is used next.

const (
	partBits = 12
	partLen  = 1 << partBits // blocks in a part, which has 256 kB

	maxBlocks = 4 * partLen // the size of the largest sketch without parts
)

// part is a part of a sketch. After the sketch has grown, several places of its list have the same part,
// until their counts differ.
type part struct {
	blocks   []block
	places   int // how often Sketch.parts refers to this part
	halvings int // Sketch.halvings at the last use of this part
}

// Values for the parameter write of inPart.
const (
	forWriting = true
	forReading = false
)

// inPart returns the block of a key in a sketch with parts. The caller may change it if write is true.
func (s *Sketch) inPart(x uint64, write bool) *block {
	i := x & uint64(len(s.parts)*partLen-1)
	place := &s.parts[i/partLen]
	p := *place
	s.catchUp(p)
	if write && p.places > 1 {
		p.places--
		p = &part{blocks: slices.Clone(p.blocks), places: 1, halvings: p.halvings}
		*place = p
	}
	return &p.blocks[i%partLen]
}

// catchUp halves the counts of p as often as s was halved since its last use.
func (s *Sketch) catchUp(p *part) {
	// Four halvings make every counter of four bits 0.
	for p.halvings = max(p.halvings, s.halvings-4); p.halvings < s.halvings; p.halvings++ {
		odd := halve(p.blocks) * uint64(p.places)
		s.additions -= min(odd/rows/2, s.additions) // Sketch.halve could not count the odd counters of this part
	}
}

// resizeParts changes the number of blocks to size, which is more than maxBlocks.
func (s *Sketch) resizeParts(size int) {
	if len(s.parts)*partLen > size { // the user made the cache smaller
		s.joinParts()
		s.blocks = resized(s.blocks, size)
	}
	if len(s.parts) == 0 {
		s.blocks = resized(s.blocks, max(len(s.blocks), partLen))
		for blocks := range slices.Chunk(s.blocks, partLen) {
			s.parts = append(s.parts, &part{blocks: blocks, places: 1, halvings: s.halvings})
		}
		s.blocks = nil
	}
	for len(s.parts)*partLen < size {
		for _, p := range s.parts {
			p.places++ // the loop meets p once for each place that it has
		}
		s.parts = append(s.parts, s.parts...)
	}
}

// joinParts makes s a sketch without parts.
func (s *Sketch) joinParts() {
	for _, p := range s.parts {
		s.catchUp(p)
		s.blocks = append(s.blocks, p.blocks...)
	}
	s.parts = nil
}
