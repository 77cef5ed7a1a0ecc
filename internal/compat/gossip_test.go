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

// station is one of two processes with three nodes each, which gossip in rounds.
type station struct {
	self, other string // prefixes of the names of the nodes
	in          *bufio.Reader
	out         io.Writer
	nodes       []*gossip.Table
	down        int // the node that has crashed, -1 for none
	now         time.Time
}

// tableOptions are the options of all nodes.
var tableOptions []gossip.Option

// afterStart is called for each new process, and afterAct for each station when it has settled.
var (
	afterStart = func(*gossip.Table) {}
	afterAct   = func(*station) error { return nil }
)

// act is an event, and the number of rounds after which all nodes must know of it.
type act struct {
	name   string
	rounds int
	do     func() error
}

// laterActs returns the acts that follow those that every release can play.
var laterActs = func(*station) []act { return nil }

// tell runs the first station, which starts each exchange. listen runs the second one,
// whose nodes join the cluster of the first.
func tell() error   { return newStation("first", "second").run(true) }
func listen() error { return newStation("second", "first").run(false) }

func newStation(self, other string) *station {
	s := &station{self: self, other: other, in: bufio.NewReader(os.Stdin), out: os.Stdout, down: -1, now: start}
	for i := range 3 {
		s.nodes = append(s.nodes, must(gossip.New(fmt.Sprint(self, "-", i), tableOptions...)))
		afterStart(s.nodes[i])
	}
	return s
}

// run lets nodes join, crash, come back and leave, and records what each node sees.
func (s *station) run(asks bool) error {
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
	acts := []act{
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
	for _, act := range append(acts, laterActs(s)...) {
		if act.do != nil {
			if err := act.do(); err != nil {
				return err
			}
		}
		for round := range act.rounds {
			if err := s.round(round, asks); err != nil {
				return fmt.Errorf("%s, round %d: %w", act.name, round, err)
			}
		}
		s.describe(act.name)
		if err := afterAct(s); err != nil {
			return fmt.Errorf("%s: %w", act.name, err)
		}
	}
	return nil
}

// In each round, every running node ticks and gossips with a neighbor in this process.
// Then nodes of both processes gossip in pairs.
func (s *station) round(round int, asks bool) error {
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
	// Both stations go through the same pairs, because the same node of each is down.
	for i := range 3 {
		from, to := i, (i+round)%3
		if from == s.down || to == s.down {
			continue
		}
		var err error
		if asks {
			err = s.ask(s.nodes[from])
		} else {
			err = s.answer(s.nodes[to])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// ask sends a digest (SYN), receives a delta and a digest (ACK), and sends a delta
// (ACK2).
func (s *station) ask(t *gossip.Table) error {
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

func (s *station) answer(t *gossip.Table) error {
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

func (s *station) send(message []byte) {
	must(s.out.Write(append(binary.AppendUvarint(nil, uint64(len(message))), message...)))
}

func (s *station) receive() ([]byte, error) {
	n, err := binary.ReadUvarint(s.in)
	if err != nil {
		return nil, err
	}
	message := make([]byte, n)
	_, err = io.ReadFull(s.in, message)
	return message, err
}

// describe records what each running node sees. Package upgrade compares these records.
func (s *station) describe(when string) {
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
