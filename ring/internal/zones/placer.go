package zones

import (
	"math/bits"
	"slices"
	"sync"
)

// A Placer applies the zone rule to a preference list of any length; [Rule.Place] does the same for
// short lists. Placers are pooled, so a Placer only computes slot numbers and never references the
// list, which can then stay on the caller's stack.
type Placer struct {
	zones *Rule
	taken int      // number of slots assigned
	seen  []uint64 // bit set of the nodes that have a slot
	ranks []int    // per zone: number of nodes that have a slot
	fill  []int    // per rank k: slots from RankStart[k] onward known to be assigned
	busy  []uint64 // bit set of assigned slots; used only if some nodes have no zone
}

var placerPool = sync.Pool{New: func() any { return new(Placer) }}

// NewPlacer returns an empty Placer for the given number of nodes. Call Release when done with it.
func (z *Rule) NewPlacer(nodes int) *Placer {
	p := placerPool.Get().(*Placer)
	p.seen = slices.Grow(p.seen[:0], (nodes+63)/64)[:(nodes+63)/64]
	p.ranks = slices.Grow(p.ranks[:0], z.Count)[:z.Count]
	p.fill = slices.Grow(p.fill[:0], len(z.RankStart))[:len(z.RankStart)]
	p.busy = p.busy[:0]
	if z.Count > z.Named {
		p.busy = slices.Grow(p.busy, nodes/64+1)[:nodes/64+1] // a spare bit that is never set terminates searches
	}
	p.zones = z
	p.Reset()
	return p
}

// Release returns p to the pool.
func (p *Placer) Release() {
	p.zones = nil
	placerPool.Put(p)
}

// Reset frees all slots, to start a new list.
func (p *Placer) Reset() {
	p.taken = 0
	clear(p.seen)
	clear(p.ranks)
	clear(p.fill)
	clear(p.busy)
}

// ResetFilled is like Reset, but its cost does not depend on the number of nodes or zones. list must
// hold exactly the nodes placed so far, in slot order and with no gaps.
func (p *Placer) ResetFilled(list []uint16) {
	p.taken = 0
	for _, node := range list {
		p.seen[node>>6] = 0
		if p.zones.NodeZone != nil {
			p.ranks[p.zones.NodeZone[node]] = 0
		}
	}
	clear(p.fill[:min(len(p.fill), len(list))]) // a node's rank never exceeds its slot
	clear(p.busy[:min(len(p.busy), len(list)/64+1)])
}

// NextSlot returns the slot that Place would assign to node, without assigning it.
func (p *Placer) NextSlot(node int) int {
	if p.zones.NodeZone == nil {
		return p.taken
	}
	at, _ := p.nextIn(int(p.zones.NodeZone[node]))
	return at
}

// nextIn returns the slot and rank for the next node in a zone. If all nodes have a zone, the slots
// for each rank fill up sequentially. Otherwise, nextIn must skip any slots taken by nodes without
// a zone.
func (p *Placer) nextIn(zone int) (at, rank int) {
	if zone < p.zones.Named {
		rank = p.ranks[zone]
	}
	first := p.zones.RankStart[rank]
	at = first + p.fill[rank]
	if len(p.busy) == 0 {
		return at, rank
	}
	for {
		run := bits.TrailingZeros64(^(p.busy[at>>6] >> (at & 63))) // consecutive assigned slots in this word
		at += run
		if run == 0 || at&63 != 0 {
			break
		}
	}
	p.fill[rank] = at - first
	return at, rank
}

// OpenZones returns a bit set of the zones whose next node would land in the first n slots. There
// must be at most 64 zones.
func (p *Placer) OpenZones(n int) (zones uint64) {
	for zone := range p.ranks {
		if at, _ := p.nextIn(zone); at < n {
			zones |= 1 << zone
		}
	}
	return zones
}

// Place assigns a slot to node and returns it, or returns -1 if node already has one. Nodes must be
// passed in their preference order ignoring zones.
func (p *Placer) Place(node int) int {
	word := &p.seen[node>>6]
	bit := uint64(1) << (node & 63)
	if *word&bit != 0 {
		return -1
	}
	*word |= bit
	p.taken++
	if p.zones.NodeZone == nil {
		return p.taken - 1
	}
	zone := int(p.zones.NodeZone[node])
	at, rank := p.nextIn(zone)
	p.fill[rank]++
	p.ranks[zone]++
	if len(p.busy) > 0 {
		p.busy[at>>6] |= 1 << (at & 63)
	}
	return at
}
