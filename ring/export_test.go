package ring

import (
	"math"
	"slices"
)

// Layout returns r's internal data structures, so that tests can check that they depend only on the
// nodes.
func Layout(r *Ring) any { return []any{r.idx, r.ids, r.nodes, r.zones} }

// Fill builds a Maglev table for equally weighted nodes. Node i's permutation starts at next[i] and
// advances by skip[i].
func Fill(size int, next, skip []uint32) []uint16 {
	states := make([]fillState, len(next))
	for i := range states {
		states[i] = fillState{next: next[i], skip: skip[i], pace: fullPace}
	}
	return fillTable(size, states)
}

// FillPaced is like Fill, but node i claims paces[i] entries per 2^32 rounds. If slow is true, it
// uses a naive algorithm that checks every node in every round.
func FillPaced(size int, next, skip []uint32, paces []uint64, slow bool) []uint16 {
	states := fillStates(next, skip, paces)
	if slow {
		return slowFill(size, states)
	}
	return fillTable(size, states)
}

func fillStates(next, skip []uint32, paces []uint64) []fillState {
	states := make([]fillState, len(next))
	for i := range states {
		states[i] = fillState{next: next[i], skip: skip[i], pace: paces[i]}
	}
	return states
}

// IdleChecks fills a table, and returns how often nodes were checked after their last claim. Each
// such check adds the node's pace to its credit.
func IdleChecks(size int, next, skip []uint32, paces []uint64) (checks uint64) {
	states := fillStates(next, skip, paces)
	fillTable(size, states)
	for _, s := range states {
		checks += s.credit / s.pace
	}
	return checks
}

// LimitReads returns a copy of m whose only valid entries are those in zone and the first n in the
// probe sequence for h. A lookup that reads any other entry panics.
func LimitReads(m *Maglev, h uint64, n int, zone string) *Maglev {
	limited := *m
	limited.table = slices.Clone(m.table)
	for entry, node := range m.table {
		if m.nodes[node].Zone != zone {
			limited.table[entry] = math.MaxUint16
		}
	}
	v := m.probe(h)
	for range n {
		limited.table[v.entry] = m.table[v.entry]
		v.next()
	}
	return &limited
}

func slowFill(size int, states []fillState) []uint16 {
	table := make([]uint16, size)
	taken := make([]bool, size)
	for i := range states {
		states[i].credit = fullPace - states[i].pace
	}
	for left := size; ; {
		for i := range states {
			t := &states[i]
			t.credit += t.pace
			if t.credit < fullPace {
				continue
			}
			t.credit -= fullPace
			for taken[t.next] {
				t.advance(uint32(size))
			}
			taken[t.next] = true
			table[t.next] = uint16(i)
			left--
			if left == 0 {
				return table
			}
		}
	}
}

// ProbeOrder returns m's nodes in the order in which they first appear in the probe sequence for h.
func ProbeOrder(m *Maglev, h uint64) []Node {
	seen := make([]bool, len(m.nodes))
	var order []Node
	for v := m.probe(h); len(order) < len(m.nodes); v.next() {
		if i := m.table[v.entry]; !seen[i] {
			seen[i] = true
			order = append(order, m.nodes[i])
		}
	}
	return order
}

// LowerDecodeLimits reduces the decoder's token limits and returns a function that restores them.
func LowerDecodeLimits() (undo func()) {
	all, each := decodeTokenLimit, decodeTokensPerNode
	decodeTokenLimit, decodeTokensPerNode = 1<<14, 1<<10
	return func() { decodeTokenLimit, decodeTokensPerNode = all, each }
}

// Place applies each set of per-node token counts in steps to a single placement, and returns the
// final points and shares.
func Place(nodes []Node, steps ...[]int) (points, shares []uint64) {
	p := placeAll(nodes, steps)
	return p.sorted(), p.share
}

// ChangesSinceRebuild is like Place, but returns the number of tokens that count toward the next rebuild.
func ChangesSinceRebuild(nodes []Node, steps ...[]int) int { return placeAll(nodes, steps).changed }

func placeAll(nodes []Node, steps [][]int) *placement {
	p := &placement{c: new(config), nodes: nodes}
	for _, counts := range steps {
		if err := p.place(counts); err != nil {
			panic(err)
		}
	}
	return p
}

// SkipToRare advances the probe for h past n entries in rare zones, with nextRare and with next, and returns both
// states. Without a rare zone, it does not advance.
func SkipToRare(m *Maglev, h uint64, n int) (fast, slow any) {
	a, b := m.probe(h), m.probe(h)
	for i := 0; i < n && m.rare != nil; i++ {
		a.nextRare()
		b.next()
		for m.rare.bits[b.entry>>6]>>(b.entry&63)&1 == 0 {
			b.next()
		}
	}
	return []uint64{uint64(a.jumps), a.entry}, []uint64{uint64(b.jumps), b.entry}
}
