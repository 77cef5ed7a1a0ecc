package compat

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/distkit/distkit/quorum/gossip"
)

// nodeGroup is the three gossip nodes that run in one process. Two processes form a cluster and
// gossip in lockstep rounds.
type nodeGroup struct {
	self, other string // node name prefixes for this group and its peer
	in          *bufio.Reader
	out         io.Writer
	nodes       []*gossip.Table
	down        int // index of the crashed node, or -1
	now         time.Time
}

// tableOptions is passed to gossip.New for every node.
var tableOptions []gossip.Option

// Test hooks. afterStart runs whenever a node starts or restarts, and afterPhase runs at the end of
// each phase.
var (
	afterStart = func(*gossip.Table) {}
	afterPhase = func(*nodeGroup) error { return nil }
)

// phase is one step of the scenario: an event, followed by enough rounds for every node to learn of
// it.
type phase struct {
	name   string
	rounds int
	do     func() error
}

// extraPhases returns the phases that a part adds to the end of the scenario.
var extraPhases = func(*nodeGroup) []phase { return nil }

// runInitiator runs the first group, which starts every exchange. runResponder runs the second
// group, whose nodes join the first group's cluster.
func runInitiator() error { return newNodeGroup("first", "second").run(true) }
func runResponder() error { return newNodeGroup("second", "first").run(false) }

func newNodeGroup(self, other string) *nodeGroup {
	s := &nodeGroup{self: self, other: other, in: bufio.NewReader(os.Stdin), out: os.Stdout, down: -1, now: start}
	for i := range 3 {
		s.nodes = append(s.nodes, must(gossip.New(fmt.Sprint(self, "-", i), tableOptions...)))
		afterStart(s.nodes[i])
	}
	return s
}

// run executes a scenario in which nodes join, crash, restart and leave. It logs each node's view
// of the cluster after each phase.
func (s *nodeGroup) run(initiator bool) error {
	seed := "first-0"
	for i, t := range s.nodes {
		if err := t.Join(fmt.Sprint(s.self, "-", i), float64(i+1), "zone "+s.self); err != nil {
			return err
		}
		if s.self != "first" || i > 0 {
			if err := t.Join(seed, 1, "zone first"); err != nil {
				return err
			}
		}
	}
	var encoded []byte
	phases := []phase{
		{"all have joined", 40, nil},
		{"a node of each station is down", 120, func() error {
			encoded = must(s.nodes[2].MarshalBinary())
			s.down = 2
			return nil
		}},
		{"they are back", 40, func() error {
			s.down = -1
			s.nodes[2] = must(gossip.New(s.self+"-2", tableOptions...))
			afterStart(s.nodes[2])
			return s.nodes[2].UnmarshalBinary(encoded)
		}},
		{"a node of each station has left, and the weight of another changed", 40, func() error {
			if err := s.nodes[0].Leave(s.other + "-2"); err != nil {
				return err
			}
			return s.nodes[1].Join(s.other+"-1", 7, "zone new")
		}},
	}
	for _, p := range append(phases, extraPhases(s)...) {
		if p.do != nil {
			if err := p.do(); err != nil {
				return err
			}
		}
		for round := range p.rounds {
			if err := s.round(round, initiator); err != nil {
				return fmt.Errorf("%s, round %d: %w", p.name, round, err)
			}
		}
		s.logMembers(p.name)
		if err := afterPhase(s); err != nil {
			return fmt.Errorf("%s: %w", p.name, err)
		}
	}
	return nil
}

// round runs one gossip round. Each live node ticks and gossips with a neighbor in its own group,
// and then with a node in the other process.
func (s *nodeGroup) round(round int, initiator bool) error {
	s.now = s.now.Add(time.Second)
	for i, t := range s.nodes {
		if i != s.down {
			t.TickAt(s.now)
		}
	}
	for i, t := range s.nodes {
		if next := (i + 1) % 3; i != s.down && next != s.down {
			if err := t.ApplyAt(s.now, must(s.nodes[next].AppendDelta(nil, t.AppendDigest(nil)))); err != nil {
				return err
			}
		}
	}
	// The same node index is down in both groups, so they iterate over the same pairs.
	for i := range 3 {
		from, to := i, (i+round)%3
		if from == s.down || to == s.down {
			continue
		}
		var err error
		if initiator {
			err = s.initiate(s.nodes[from])
		} else {
			err = s.respond(s.nodes[to])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// initiate sends a digest (SYN), receives a delta and a digest (ACK), and sends a delta (ACK2).
func (s *nodeGroup) initiate(t *gossip.Table) error {
	s.send(t.AppendDigest(nil))
	delta, err := s.receive()
	if err != nil {
		return err
	}
	if err := t.ApplyAt(s.now, delta); err != nil {
		return err
	}
	digest, err := s.receive()
	if err != nil {
		return err
	}
	delta, err = t.AppendDelta(nil, digest)
	s.send(delta)
	return err
}

func (s *nodeGroup) respond(t *gossip.Table) error {
	digest, err := s.receive()
	if err != nil {
		return err
	}
	delta, err := t.AppendDelta(nil, digest)
	if err != nil {
		return err
	}
	s.send(delta)
	s.send(t.AppendDigest(nil))
	if delta, err = s.receive(); err != nil {
		return err
	}
	return t.ApplyAt(s.now, delta)
}

func (s *nodeGroup) send(message []byte) {
	must(s.out.Write(append(binary.AppendUvarint(nil, uint64(len(message))), message...)))
}

func (s *nodeGroup) receive() ([]byte, error) {
	n, err := binary.ReadUvarint(s.in)
	if err != nil {
		return nil, err
	}
	message := make([]byte, n)
	_, err = io.ReadFull(s.in, message)
	return message, err
}

// logMembers writes each live node's member list to stderr, for package upgrade to compare.
func (s *nodeGroup) logMembers(when string) {
	for i, t := range s.nodes {
		if i == s.down {
			continue
		}
		var seen []string
		for name, m := range t.Members() {
			seen = append(seen, fmt.Sprintf("%s %v %v %q", name, m.Live, m.Weight, m.Zone))
		}
		slices.Sort(seen)
		fmt.Fprintf(os.Stderr, "%s: %s\n", when, strings.Join(seen, ", "))
	}
}
