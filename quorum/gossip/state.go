package gossip

import (
	"fmt"
	"iter"
	"time"
)

// State has the information about one node: its membership record, its liveness, and what it
// says about itself.
type State struct {
	Admin
	Live        Liveness
	Incarnation uint64  // grows with each restart and each refuted suspicion
	Heartbeat   uint64  // the number of its ticks
	Phi         float64 // the probability that a living node is silent for this long is 10^-Phi
	Observers   int     // the number of members that suspect it
	Address     string  // see Table.SetAddress
	Meta        string  // see Table.SetMeta
}

// Admin is the membership record of a node. Only Join, Leave and Remove change it, and the
// ring is built from it alone. A crash does not change it.
type Admin struct {
	Status     Status
	Weight     float64
	Zone       string
	Generation uint64 // the number of the decision; the highest one is valid
}

// Status is the membership status of a node.
type Status uint8

// The values of Status.
const (
	Unknown Status = iota // no decision is known
	Member                // after Join
	Left                  // after Leave or Remove, or the time of WithAutoLeave
)

// String returns "unknown", "member" or "left".
func (s Status) String() string {
	switch s {
	case Unknown:
		return "unknown"
	case Member:
		return "member"
	case Left:
		return "left"
	}
	return fmt.Sprintf("Status(%d)", uint8(s))
}

// Liveness is the state of a node as the owner of the table sees it: alive, suspect, down
// or not heard from.
type Liveness uint8

// The values of Liveness.
const (
	Unheard Liveness = iota // no heartbeat has arrived since this process began
	Alive
	Suspect // one observer suspects it, or several for a short time
	Down    // enough observers have suspected it for long enough
)

// String returns "unheard", "alive", "suspect" or "down".
func (l Liveness) String() string {
	switch l {
	case Unheard:
		return "unheard"
	case Alive:
		return "alive"
	case Suspect:
		return "suspect"
	case Down:
		return "down"
	}
	return fmt.Sprintf("Liveness(%d)", uint8(l))
}

// State returns the information about a node. It calls [Table.StateAt] with the current
// time.
func (t *Table) State(node string) State { return t.StateAt(time.Now(), node) }

// StateAt returns the information about a node, or the zero State if the table does not
// know the node. Live is from the last tick or message, and Phi is calculated for the time
// now.
func (t *Table) StateAt(now time.Time, node string) State {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := t.nodes[node]
	if n == nil {
		return State{Admin: t.gone[node].Admin}
	}
	return t.state(n, t.clock.after(now))
}

// state returns the state of a node, with Phi for a time of the table's clock.
func (t *Table) state(n *node, now time.Time) State {
	s := State{
		Admin:       n.admin,
		Live:        n.live,
		Incarnation: n.version.incarnation,
		Heartbeat:   n.version.heartbeat,
		Observers:   t.observers(n),
		Address:     n.contact.address,
		Meta:        n.contact.meta,
	}
	if n.expired {
		s.Status = Left
	} else if n.name != t.self && n.member() {
		s.Phi = n.detector.phi(now, t.interval)
	}
	return s
}

// Members yields the members of the cluster in the order of their names, including those
// that are down. Build the ring from them. Live is from the last tick or message, and Phi
// from the last tick.
func (t *Table) Members() iter.Seq2[string, State] {
	return func(yield func(string, State) bool) {
		for name, s := range t.All() {
			if s.Status == Member && !yield(name, s) {
				return
			}
		}
	}
}

// All is like [Table.Members], but also yields the nodes that are not members, until they are
// forgotten ([WithForget]).
func (t *Table) All() iter.Seq2[string, State] {
	return func(yield func(string, State) bool) {
		t.mu.Lock()
		names := t.names()
		states := make([]State, len(names))
		for i, name := range names {
			states[i] = t.state(t.nodes[name], t.clock.now)
		}
		t.mu.Unlock()
		for i, name := range names {
			if !yield(name, states[i]) {
				return
			}
		}
	}
}

// Up reports whether a node is up, for quorum.WithHealth. It returns false only for nodes
// that are [Down], and true for unknown nodes. It takes no lock.
func (t *Table) Up(node string) bool {
	down := t.down.Load()
	if down == nil {
		return true
	}
	_, isDown := (*down)[node]
	return !isDown
}

// Stats has the numbers of members, and what happened to the entries of messages.
type Stats struct {
	Members, Alive, Suspect, Down int
	Applied                       uint64 // entries that changed the table
	Stale                         uint64 // entries that were not newer than those in the table
	Refused                       uint64 // entries with an impossible incarnation, or beyond WithMaxNodes
	Foreign                       uint64 // messages of other clusters
}

// Stats returns the counts so far.
func (t *Table) Stats() Stats {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.stats
	for _, n := range t.nodes {
		if !n.member() {
			continue
		}
		s.Members++
		switch n.live {
		case Alive:
			s.Alive++
		case Suspect:
			s.Suspect++
		case Down:
			s.Down++
		}
	}
	return s
}
