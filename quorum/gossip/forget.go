package gossip

import (
	"fmt"
	"math"
	"time"
)

// forgotten has the last decisions about nodes that left long ago. They are not part of
// digests. Another node hears of such a decision only if it still has an earlier one.
type forgotten struct {
	gone map[string]departure
	last []string // the keys of gone, in the order in which the nodes were forgotten
}

// departure is the last decision about a forgotten node.
type departure struct {
	Admin
	since time.Time // the last tick before the node was forgotten, or zero if there was none
}

// A table remembers this many departures for each node that it has room for. Names of machines in
// the cloud are often new each time, so far more nodes can leave within days than are members.
const departuresPerNode = 16

// newsRounds is the number of intervals after which all nodes have heard of a departure.
const newsRounds = 100

// removed is the generation of a node that was removed permanently. No decision is later.
const removed = math.MaxUint64

// mayForget reports whether the node has left, but was not removed permanently. Everyone
// must know the removed ones, also nodes that join later.
func (a Admin) mayForget() bool { return a.Status == Left && a.Generation != removed }

// forgettable reports whether the entry of a node may be dropped.
func (t *Table) forgettable(n *node) bool {
	return n.name != t.self && (n.admin.mayForget() || n.expired)
}

// forget removes nodes that left long ago.
func (t *Table) forget(now time.Time) {
	for _, n := range t.nodes {
		switch {
		case !t.forgettable(n):
			n.left = time.Time{}
		case n.left.IsZero():
			n.left = now
		case now.Sub(n.left) >= t.config.forget:
			t.drop(n)
		}
	}
	for t.replaceable() && len(t.last) > 0 && now.Sub(t.gone[t.last[0]].since) >= t.config.forget {
		t.dropOldestDeparture()
	}
}

// makeRoom forgets the node that left first if the table is full. It returns an error if
// there is none.
func (t *Table) makeRoom(newcomer string) error {
	if len(t.nodes) < t.maxNodes {
		return nil
	}
	var oldest *node
	permanent := 0
	for _, n := range t.nodes {
		if t.forgettable(n) && (oldest == nil || n.left.Before(oldest.left)) {
			oldest = n
		}
		if n.admin.Generation == removed {
			permanent++
		}
	}
	if oldest != nil {
		t.drop(oldest)
		return nil
	}
	err := fmt.Errorf("gossip: no room for node %q, want at most %d nodes", newcomer, t.maxNodes)
	if permanent > 0 {
		err = fmt.Errorf("%w, of which %d were removed permanently", err, permanent)
	}
	return err
}

// drop moves a node that left to the forgotten ones. Nothing is kept of a member that left through
// WithAutoLeave, because its next heartbeat must bring it back.
func (t *Table) drop(n *node) {
	delete(t.nodes, n.name)
	t.order = nil
	if n.admin.Status == Left {
		t.remember(n.name, n.admin)
	}
}

// remember adds a decision about a node that left, and removes the oldest one if there are
// too many.
func (t *Table) remember(name string, a Admin) {
	if t.gone == nil {
		t.gone = make(map[string]departure)
	}
	t.gone[name] = departure{a, t.clock.ticked}
	t.last = append(t.last, name)
	if len(t.last) > departuresPerNode*t.maxNodes {
		t.dropOldestDeparture()
	}
}

func (t *Table) dropOldestDeparture() {
	delete(t.gone, t.last[0])
	t.last = t.last[1:]
}

// recall returns the last decision about a node that was forgotten, and removes it from
// the forgotten ones.
func (t *Table) recall(name string) Admin {
	a, ok := t.gone[name]
	if ok {
		delete(t.gone, name)
		for i, other := range t.last {
			if other == name {
				t.last = append(t.last[:i:i], t.last[i+1:]...)
				break
			}
		}
	}
	return a.Admin
}

// outdated reports whether a decision is older than the one about the forgotten node. If a
// node joined with the same generation, it must hear that another one left.
func (t *Table) outdated(name string, a Admin) bool {
	last, ok := t.gone[name]
	return ok && (a.Generation < last.Generation || a.Generation == last.Generation && a.Status == Left)
}

// isNews reports whether to tell a peer about n, although the peer's digest lacks n. If the peer
// remembers who left, and n left some time ago, the peer has already forgotten n. Nor is a peer
// told of a member that is about to leave through WithAutoLeave: each new table would start that
// wait again, so the member might never leave.
func (t *Table) isNews(n *node, peerRemembers bool) bool {
	if t.expires(n) {
		return false
	}
	return !peerRemembers || !t.leftLongAgo(n)
}

// leftLongAgo reports whether n's departure has had time to reach every node.
func (t *Table) leftLongAgo(n *node) bool {
	return !n.left.IsZero() && t.clock.ticked.Sub(n.left) >= newsRounds*t.interval
}

// reminders returns the forgotten nodes that the sender of a digest still has as members,
// because they left while it was away. An empty table gets the nodes that left last, as many as
// a table has room for.
func (t *Table) reminders(theirs map[string]digestEntry) (all []*node) {
	blank := true // the digest knows no decision and no heartbeat
	for name, their := range theirs {
		blank = blank && their.blank()
		if a, ok := t.gone[name]; ok && their.generation < a.Generation {
			all = append(all, &node{name: name, admin: a.Admin})
		}
	}
	if !blank {
		return all
	}
	all = nil
	for _, name := range t.last[max(0, len(t.last)-t.maxNodes):] {
		all = append(all, &node{name: name, admin: t.gone[name].Admin})
	}
	return all
}
