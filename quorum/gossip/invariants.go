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
		return fmt.Errorf("%d nodes, want %q and at most %d", len(t.nodes), t.self, t.maxNodes)
	}
	if len(t.departed) != t.departureOrder.Len() || len(t.departed) > tombstonesPerNode*t.maxNodes {
		return fmt.Errorf("decisions about %d forgotten nodes, but %d names, want at most %d", len(t.departed), t.departureOrder.Len(), tombstonesPerNode*t.maxNodes)
	}
	for e := t.departureOrder.Front(); e != nil; e = e.Next() {
		if name := e.Value.(string); t.departed[name].place != e {
			return fmt.Errorf("tombstone of %q does not point to its place, so removing it would need a search", name)
		}
	}
	down := 0
	for name, n := range t.nodes {
		if _, gone := t.departed[name]; gone {
			return fmt.Errorf("node %q is known and forgotten", name)
		}
		if n.name != name {
			return fmt.Errorf("%q is stored as %q", n.name, name)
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
		return fmt.Errorf("%d nodes are down, but Up has %d", down, len(*set))
	}
	return nil
}

func (n *node) checkInvariants(sumGaps bool) error {
	switch a := n.admin; {
	case a.Status == Unknown && a != (Admin{}):
		return fmt.Errorf("nobody decided on its membership, but it is %+v", a)
	case a.Status != Unknown && (a.Status > Left || a.Generation == 0 || !(a.Weight > 0) || math.IsInf(a.Weight, 1)):
		return fmt.Errorf("impossible membership %+v", a)
	case n.autoLeft && (a.Status != Member || n.live != Down):
		return fmt.Errorf("it has left by itself, but is %v and %v", a.Status, n.live)
	case n.version.incarnation == 0 && n.version.heartbeat != 0:
		return fmt.Errorf("%d heartbeats without an incarnation", n.version.heartbeat)
	case (len(n.suspicion.by) == 0) != n.suspicion.since.IsZero():
		return fmt.Errorf("%d observers suspect it since %v", len(n.suspicion.by), n.suspicion.since)
	}
	d := &n.detector
	if len(d.gaps) > maxGaps || d.next > 0 && len(d.gaps) < maxGaps || d.next >= maxGaps {
		return fmt.Errorf("%d heartbeat gaps, the oldest at %d", len(d.gaps), d.next)
	}
	if sumGaps {
		sum := uint64(0)
		for _, gap := range d.gaps {
			sum += uint64(gap)
		}
		if sum != d.sum {
			return fmt.Errorf("heartbeat gaps add up to %d, not to %d", sum, d.sum)
		}
	}
	return nil
}
