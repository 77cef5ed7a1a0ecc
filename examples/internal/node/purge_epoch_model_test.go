package node

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/assert"
)

// This file model checks the epoch rule (see purge_epoch.go) by exploring every reachable state of a
// small cluster. The model has one key, its owners, one fallback and one backup. The backup can
// also send its copy at any time, which simulates a delayed message or a removed node.

// scope bounds the model's size and selects which events can occur.
type scope struct {
	owners, rounds, faults uint8 // a fault is a lost disk or a restore from backup
	deletes                bool  // if true, a client deletes the value; if false, a client writes to a stale node
	missed                 bool  // one owner starts without the value
}

var scopes = []scope{
	{owners: 3, rounds: 2, deletes: true, missed: true},
	{owners: 2, rounds: 1, faults: 2, deletes: true},
	{owners: 2, rounds: 1, faults: 2},
	{owners: 2, rounds: 2, faults: 1, deletes: true},
	{owners: 3, rounds: 1, faults: 2, deletes: true},
}

// In every interleaving, a purged value stays deleted and no other write is lost.
func TestEpochModel(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	for _, s := range testkit.Size(t, scopes[:3], scopes) {
		states, violation := model{s, wholeRule}.explore()
		assert.Empty(t, violation)
		t.Logf("%+v: %d states", s, states)
	}
}

// Disabling any one part of the rule must lead to a violation.
func TestEpochModelWithIncompleteRule(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	for without, want := range map[rulePart]string{
		durableCommit: valueIsBack, checkOfCopies: valueIsBack, checkOfHints: valueIsBack,
		firstEpoch: valueIsBack, tombstoneOnOwners: valueIsBack, noHints: valueIsBack,
		catchUpFirst: valueIsBack, newestOwner: writeIsLost, allMembers: healthyIsStale, onlyCovered: writeIsLost,
	} {
		violation := ""
		for i := 0; i < len(scopes) && violation == ""; i++ {
			_, violation = model{scopes[i], without}.explore()
		}
		assert.True(t, strings.HasPrefix(violation, want), "without %q: %q", without, violation)
		t.Logf("without %q, %s", without, violation)
	}
}

type model struct {
	scope
	without rulePart
}

// rulePart names a part of the epoch rule that the model can disable.
type rulePart string

const (
	wholeRule         rulePart = ""
	durableCommit     rulePart = "a commit is durable"
	checkOfCopies     rulePart = "owners check the epoch of a copy"
	checkOfHints      rulePart = "fallbacks check the epoch of a hint"
	firstEpoch        rulePart = "a round commits two epochs"
	tombstoneOnOwners rulePart = "each owner stores the tombstone"
	noHints           rulePart = "no member has a hint"
	allMembers        rulePart = "all members take part"
	catchUpFirst      rulePart = "a stale node catches up before adopting the epoch"
	newestOwner       rulePart = "a stale node syncs with a current owner, or else the most recent one"
	onlyCovered       rulePart = "only values that a purge may have covered are dropped"
)

const (
	valueIsBack    = "a purged value reappeared"
	writeIsLost    = "a write was lost"
	healthyIsStale = "a member is stale although no disk has failed"
)

// fallback is the index of the node that holds only a hint. The owners have the indexes after it.
const fallback = 0

// States of a node's copy. Merging two copies yields the higher state.
const (
	absent uint8 = iota
	live
	deleted
)

type modelNode struct {
	value            uint8
	fresh            bool // holds the value written to a stale node, which is never deleted
	local, committed uint8
}

type modelState struct {
	nodes    [4]modelNode
	backup   modelNode
	backupOf int8 // -1 before the backup is taken

	step, next uint8 // current step (1 to 3, or 0 between rounds), and the next node to run it
	base       uint8 // committed epoch at the start of the round
	tombstone  bool  // whether the round includes this key's tombstone

	rounds, faults uint8
	wrote, deleted bool
	purgedAt       uint8 // epoch of the first purge
}

// explore visits the states breadth-first. It returns the number of states visited and the shortest
// event sequence that leads to a violation, if there is one.
func (m model) explore() (states int, violation string) {
	type visit struct {
		state modelState
		from  int32
		event modelEvent
	}
	start := modelState{backupOf: -1}
	for i := range m.owners + 1 {
		start.nodes[i] = modelNode{value: live, local: 1, committed: 1}
	}
	start.nodes[fallback].value = absent
	if m.missed {
		start.nodes[1].value = absent
	}
	visits := []visit{{state: start, from: -1}}
	seen := map[modelState]struct{}{start: {}}
	for i := 0; i < len(visits) && violation == ""; i++ {
		before := visits[i].state
		m.successors(before, func(e modelEvent, after modelState) {
			if after == before || violation != "" {
				return
			}
			if what := m.violation(before, after); what != "" {
				path := []string{e.String()}
				for at := i; visits[at].from >= 0; at = int(visits[at].from) {
					path = append(path, visits[at].event.String())
				}
				slices.Reverse(path)
				violation = what + ": " + strings.Join(path, ", ")
			} else if _, ok := seen[after]; !ok {
				seen[after] = struct{}{}
				visits = append(visits, visit{after, int32(i), e})
			}
		})
	}
	return len(visits), violation
}

type modelEvent struct {
	what string
	node int
}

func (e modelEvent) String() string { return fmt.Sprintf("%s %d", e.what, e.node) }

func (m model) violation(before, s modelState) string {
	committed := s.committed()
	for _, n := range s.nodes[:m.owners+1] {
		if s.purgedAt > 0 && n.local >= s.purgedAt && n.value == live {
			return valueIsBack
		}
		if s.faults == 0 && n.local < committed {
			return healthyIsStale
		}
	}
	value, fresh := s.held()
	hadValue, hadFresh := before.held()
	if s.faults == before.faults && (hadValue && !value && !s.deleted || hadFresh && !fresh) {
		return writeIsLost
	}
	return ""
}

func (s modelState) held() (value, fresh bool) {
	for _, n := range s.nodes[1:] {
		value = value || n.value == live
		fresh = fresh || n.fresh
	}
	return value, fresh
}

func (s modelState) committed() (epoch uint8) {
	for _, n := range s.nodes {
		epoch = max(epoch, n.committed)
	}
	return epoch
}

// successors calls yield for each possible next event and the state that it leads to.
func (m model) successors(before modelState, yield func(modelEvent, modelState)) {
	committed := before.committed()
	members := before.nodes[:m.owners+1]
	for i, was := range members {
		s := before
		n := &s.nodes[i]
		emit := func(what string) {
			yield(modelEvent{what, i}, s)
			s = before
		}
		for j, from := range members {
			m.receive(n, i, from, j)
			emit("send to")
		}
		if s.backupOf < 0 {
			s.backup = was
			s.backupOf = int8(i)
			emit("back up")
		} else {
			m.receive(n, i, s.backup, int(s.backupOf))
			emit("backup sends to")
		}
		if m.mayFail(before, i) {
			*n = modelNode{}
			s.faults++
			emit("wipe")
			if int(s.backupOf) == i {
				*n = s.backup
				s.faults++
				emit("restore")
			}
		}
		if m.without == durableCommit {
			n.committed = min(n.committed, 1)
			emit("crash")
		}
		if was.local < committed {
			n.committed = committed
			emit("learn epoch on")
		}
		for down := 0; down < len(members) && was.local < was.committed; down++ {
			m.catchUp(&s, i, down)
			emit("catch up")
		}
		switch {
		case i == fallback:
			n.value = absent
			emit("drop hint on")
		case m.deletes && !s.deleted && was.value == live:
			n.value = deleted
			s.deleted = true
			emit("delete on")
		case !m.deletes && !s.wrote && was.local < committed:
			n.fresh = true
			s.wrote = true
			emit("write on")
		}
		if s.step > 0 && int(s.next) == i {
			m.advance(&s)
			emit("step on")
		}
	}
	// Starting a round also models abandoning an interrupted one.
	s := before
	tombstone := slices.ContainsFunc(members, func(n modelNode) bool { return n.value == deleted })
	if s.rounds < m.rounds && (tombstone || !m.deletes || s.rounds > 0) {
		s.rounds++
		s.step = 1
		s.next = 0
		s.base = committed
		s.tombstone = tombstone
		yield(modelEvent{"begin round", int(s.rounds)}, s)
	}
}

// mayFail reports whether node i may lose its disk. That requires another owner that is not stale,
// is at least as recent as node i, and has seen any delete. The rule preserves a delete only while
// such an owner remains.
func (m model) mayFail(s modelState, i int) bool {
	for j := 1; j <= int(m.owners) && s.faults < m.faults; j++ {
		other := s.nodes[j]
		if j != i && other.local >= max(s.committed(), s.nodes[i].local) && (!s.deleted || other.value == deleted || s.purgedAt > 0) {
			return true
		}
	}
	return false
}

// receive models purgeState.admit on node i, for a copy sent by node j.
func (m model) receive(n *modelNode, i int, from modelNode, j int) {
	check := checkOfCopies
	if i == fallback {
		check = checkOfHints
	}
	if from.local < n.committed && from.value == live && m.without != check {
		from.value = absent
	}
	if i != fallback {
		n.value = max(n.value, from.value)
		n.fresh = n.fresh || from.fresh
	} else if from.value == live && j != fallback { // hints are sent only to owners
		n.value = live
	}
}

// catchUp models catchUp.run on node i while the node with index down is unreachable.
func (m model) catchUp(s *modelState, i, down int) {
	n := &s.nodes[i]
	source := modelNode{}
	if i != fallback {
		source = *n
		for j := 1; j <= int(m.owners); j++ {
			if j != down && s.nodes[j].local > source.local {
				source = s.nodes[j]
			}
		}
		if source.local < n.committed && down != i && down != fallback && m.without != newestOwner {
			return
		}
	}
	if m.without != catchUpFirst {
		if n.value == live {
			n.value = absent
		}
		n.value = max(n.value, source.value)
		n.fresh = source.fresh || n.fresh && m.without != onlyCovered
	}
	n.local = n.committed
}

// advance models one step of collector.round on the next node. If the node disagrees, the round
// ends.
func (m model) advance(s *modelState) {
	epoch := 2 * s.rounds
	steps := [][2]uint8{1: {s.base, epoch}, 2: {epoch, epoch + 1}, 3: {epoch + 1, epoch + 1}}
	if m.without == firstEpoch {
		steps[2] = steps[1]
		steps[3] = [2]uint8{epoch, epoch}
	}
	n := &s.nodes[s.next]
	agrees := true
	n.committed = max(n.committed, steps[s.step][0])
	switch {
	case n.local < n.committed:
		agrees = false
	case !s.tombstone:
	case s.step == 3 && n.value == deleted:
		n.value = absent
		s.purgedAt = cmp.Or(s.purgedAt, n.committed)
	case s.step == 3:
	case s.next == fallback:
		agrees = n.value == absent || m.without == noHints
	case n.value != absent || m.without != tombstoneOnOwners:
		n.value = deleted
	}
	if agrees {
		n.local = max(n.local, steps[s.step][1])
		s.next++
		if s.next > m.owners || s.next == m.owners && m.without == allMembers {
			s.step++
			s.next = 0
		}
	}
	if !agrees || s.step > 3 {
		s.step = 0
		s.next = 0
		s.base = 0
		s.tombstone = false
	}
}
