package gossip

import (
	"fmt"
	"math"
)

// checkInvariants validates every entry, and checks that Up agrees with each node's liveness. If
// sumGaps is set, it also verifies each detector's sum, which takes up to 1,000 additions per node.
// The caller holds t.mu.
func (t *Table) checkInvariants(sumGaps bool) error {
	if t.nodes[t.self] == nil || len(t.nodes) > t.maxNodes {
		return fmt.Errorf("table lacks the local node or is too large: it has %d nodes, want %q and at most %d in total", len(t.nodes), t.self, t.maxNodes)
	}
	if len(t.departed) != t.departureOrder.Len() || len(t.departed) > tombstonesPerNode*t.maxNodes {
		return fmt.Errorf("table has tombstones for %d forgotten nodes, but %d names in the departure list; want equal counts of at most %d", len(t.departed), t.departureOrder.Len(), tombstonesPerNode*t.maxNodes)
	}
	for e := t.departureOrder.Front(); e != nil; e = e.Next() {
		if name := e.Value.(string); t.departed[name].place != e {
			return fmt.Errorf("tombstone of %q does not point to its place in the departure list", name)
		}
	}
	down := 0
	for name, n := range t.nodes {
		if _, gone := t.departed[name]; gone {
			return fmt.Errorf("node %q has both an entry and a tombstone", name)
		}
		if n.name != name {
			return fmt.Errorf("node %q is stored as %q instead of under its own name", n.name, name)
		}
		if err := n.checkInvariants(sumGaps); err != nil {
			return fmt.Errorf("node %q: %w", name, err)
		}
		if n.live == Down {
			down++
		}
		if (n.live == Down) == t.Up(name) {
			return fmt.Errorf("node %q is %v, but Up returns %v", name, n.live, t.Up(name))
		}
	}
	if set := t.down.Load(); set != nil && len(*set) != down {
		return fmt.Errorf("%d nodes are down, but the down set that Up reads has %d", down, len(*set))
	}
	return nil
}

func (n *node) checkInvariants(sumGaps bool) error {
	switch a := n.admin; {
	case a.Status == Unknown && a != (Admin{}):
		return fmt.Errorf("membership is %+v, want the zero value when the status is Unknown", a)
	case a.Status != Unknown && (a.Status > Left || a.Generation == 0 || !(a.Weight > 0) || math.IsInf(a.Weight, 1)):
		return fmt.Errorf("impossible membership %+v: want a valid status, a nonzero generation and a finite, positive weight", a)
	case n.autoLeft && (a.Status != Member || n.live != Down):
		return fmt.Errorf("marked as having left automatically while %v and %v, want a member that is down", a.Status, n.live)
	case n.version.incarnation == 0 && n.version.heartbeat != 0:
		return fmt.Errorf("%d heartbeats without an incarnation", n.version.heartbeat)
	case (len(n.suspicion.by) == 0) != n.suspicion.since.IsZero():
		return fmt.Errorf("suspicion has %d observers and start time %v, want both or neither", len(n.suspicion.by), n.suspicion.since)
	}
	d := &n.detector
	if len(d.gaps) > maxGaps || d.next > 0 && len(d.gaps) < maxGaps || d.next >= maxGaps {
		return fmt.Errorf("ring buffer has %d heartbeat gaps, the oldest at index %d; want at most %d, and an index in range that is 0 until the buffer is full", len(d.gaps), d.next, maxGaps)
	}
	if sumGaps {
		sum := uint64(0)
		for _, gap := range d.gaps {
			sum += uint64(gap)
		}
		if sum != d.sum {
			return fmt.Errorf("heartbeat gaps add up to %d, but the cached sum is %d", sum, d.sum)
		}
	}
	return nil
}
