package gossip

import (
	"fmt"
	"math"
)

// Join makes a node a member with a weight above 0 and a zone. For a member, it changes
// weight and zone, and a node that has left becomes a member again. Join records a
// decision, and does not show that the process is running. The decision gets a number, is
// gossiped, and is valid until the next Join or Leave of this node on any member. Joining
// with the same weight and zone again changes nothing.
//
// A new node can join under the name of one that left, or of a member whose machine it
// replaces. When it hears of the earlier decision, it makes a later one with its own weight
// and zone.
//
// A name has 1 to 255 bytes, a zone has at most 255, and a weight is finite. If the table
// has no room for the node, Join returns an error and changes nothing.
func (t *Table) Join(node string, weight float64, zone string) error {
	t.must("Join")
	if err := checkName(node); err != nil {
		return err
	}
	if !(weight > 0) || math.IsInf(weight, 1) {
		return fmt.Errorf("gossip: weight of %q is %g, want > 0", node, weight)
	}
	if len(zone) > maxZone {
		return fmt.Errorf("gossip: zone of %q has %d bytes, want at most %d", node, len(zone), maxZone)
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	n, err := t.entry(node)
	if err != nil {
		return err
	}
	if node == t.self && n.admin.Status == Unknown {
		t.newcomer.rounds = newsRounds
	}
	err = t.administer(n, Admin{Status: Member, Weight: weight, Zone: zone})
	if err == nil && node == t.self {
		t.newcomer.joined = n.admin
		t.leftItself = false
	}
	return err
}

// Leave ends the membership of a node. It returns an error if the node is not known. Wait until
// a new node has ticked: before, it takes the decision for one about an earlier node. A node
// that has only crashed is still a member. If the process starts again without its stored
// table and joins, the node is a member again; [Table.Remove] prevents that.
//
// With [WithReplaceableMembers] or [WithAutoLeave], a node that is running stays out only after
// Leave on its own table, or after Remove.
func (t *Table) Leave(node string) error {
	t.must("Leave")
	t.mu.Lock()
	defer t.mu.Unlock()
	n := t.nodes[node]
	if _, left := t.gone[node]; left {
		return nil
	}
	if n == nil || n.admin.Status == Unknown {
		return fmt.Errorf("gossip: node %q is not a member", node)
	}
	t.leftItself = t.leftItself || node == t.self
	left := n.admin
	left.Status = Left
	return t.administer(n, left)
}

// Remove ends the membership of a node permanently, so that no node can join under its name
// again. Use it for a dead node whose disk, with its table, may come back. It returns an
// error if the node is not known.
//
// All tables keep the names of removed nodes, and send them to new members. They count for
// [WithMaxNodes], and each makes a digest about 30 bytes longer.
func (t *Table) Remove(node string) error {
	t.must("Remove")
	t.mu.Lock()
	defer t.mu.Unlock()
	n := t.nodes[node]
	if _, left := t.gone[node]; left {
		var err error
		if n, err = t.entry(node); err != nil {
			return err
		}
	}
	if n == nil || n.admin.Status == Unknown {
		return fmt.Errorf("gossip: node %q is not a member", node)
	}
	n.admin.Status = Left
	n.admin.Generation = removed
	n.summed = false
	t.evaluateAll(t.clock.now)
	return nil
}

// administer records a decision of this node's user, with the next generation. A decision that
// changes nothing is ignored.
func (t *Table) administer(n *node, a Admin) error {
	a.Generation = n.admin.Generation
	if a == n.admin {
		return nil
	}
	a.Generation++
	if a.Generation == 0 {
		return fmt.Errorf("gossip: node %q was removed permanently", n.name)
	}
	n.admin = a
	n.decided = n.version
	n.summed = false
	t.evaluateAll(t.clock.now)
	return nil
}
