package quorum_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/ring"
	"github.com/stretchr/testify/require"
)

// These tests simulate "Move data to a new ring" in docs/ring.md while the operator follows "Skip an
// unreachable process", by either stopping such processes or fencing them with epochs. Each run follows
// one range, with strict majority quorums and calls that arrive in any order.

// skipRule is a way to skip a process, with at most one mistake.
type skipRule struct {
	stop, epochs bool

	skipCopy     bool // a node that gains the range copies it only when it returns
	restartEarly bool // a stopped process serves before it has applied the steps that it missed
	skipQuorum   bool // the skipped processes can form a read quorum
	retryCall    bool // a call is retried with its coordinator's latest epoch
	acceptNewer  bool // replicas reject only older epochs
	forgetEpoch  bool // a process returns with epoch 0
	lateEpoch    bool // the epoch changes when a step finishes
}

var (
	errMissedWrite = errors.New("a read missed an acknowledged write")
	errChangeStuck = errors.New("the change did not finish")
)

// With either rule, adding, removing or replacing nodes must finish without a stale read, even if the
// removed nodes are dead.
func TestRingChangeSkipsProcesses(t *testing.T) {
	for _, tt := range []struct {
		n             int
		before, after string
	}{
		{3, "abcd", "abcde"},
		{3, "abcd", "bcd"},
		{3, "abc", "bcd"},
		{5, "abcde", "abcdef"},
		{5, "abcdef", "bcdef"},
		{5, "abcde", "bcdef"},
		{5, "abcde", "cdefg"},
	} {
		t.Run(fmt.Sprintf("N=%d/%s to %s", tt.n, tt.before, tt.after), func(t *testing.T) {
			c := newRingChange(t, tt.n, tt.before, tt.after)
			for seed := range testkit.Seeds(t, testkit.Size(t, uint64(15), 200)) {
				for _, rule := range []skipRule{{stop: true}, {epochs: true}} {
					require.NoError(t, c.simulate(rule, seed, nil), "%+v", rule)
					require.NoError(t, c.simulate(rule, seed, c.removed), "%+v with dead nodes", rule)
				}
			}
		})
	}
}

// Any one mistake must make some run fail.
func TestRingChangeSkipMistakes(t *testing.T) {
	c := newRingChange(t, 3, "abcd", "bcd")
	for rule, want := range map[skipRule]error{
		{}:                                errMissedWrite,
		{stop: true, skipCopy: true}:      errMissedWrite,
		{stop: true, restartEarly: true}:  errMissedWrite,
		{epochs: true, skipCopy: true}:    errChangeStuck,
		{epochs: true, skipQuorum: true}:  errMissedWrite,
		{epochs: true, retryCall: true}:   errMissedWrite,
		{epochs: true, acceptNewer: true}: errMissedWrite,
		{epochs: true, forgetEpoch: true}: errMissedWrite,
		{epochs: true, lateEpoch: true}:   errChangeStuck,
	} {
		var err error
		for seed := uint64(0); seed < 3000 && !errors.Is(err, want); seed++ {
			err = c.simulate(rule, seed, nil)
		}
		require.ErrorIs(t, err, want, "%+v", rule)
	}
}

type ringChange struct {
	nodes, removed []string
	moves          []ring.Move
}

// newRingChange returns the change between two rings, whose nodes are named by one letter each.
func newRingChange(t *testing.T, n int, from, to string) ringChange {
	all := ring.Move{From: strings.Split(from, ""), To: strings.Split(to, "")}
	before, err := ring.New(ring.Nodes(all.From...))
	require.NoError(t, err)
	after, err := ring.New(ring.Nodes(all.To...))
	require.NoError(t, err)
	moves, err := ring.Moves(before, after, n)
	require.NoError(t, err)
	return ringChange{slices.Concat(all.From, all.Gained()), all.Lost(), slices.Collect(moves)}
}

// writeSet has one bit per write. Each write is to a new key, so a later one cannot hide its loss.
type writeSet uint64

// moveProcess is a coordinator, and a replica if it owns the range.
type moveProcess struct {
	oldOwner, newOwner bool
	step               int
	copying            bool
	data               writeSet

	failsAt, returnsAt int  // the span of its outage, in ticks
	unreachable        bool // by the operator; unless stopped, it still makes and serves calls
	stopped            bool
}

// moveOp is a read, write or copy in flight.
type moveOp struct {
	by               *moveProcess
	step, epoch      int
	pending          []*moveProcess
	needOld, needNew int // responses still required from each set of owners
	write            writeSet
	want, got        writeSet
	isCopy           bool
}

type moveModel struct {
	skipRule
	rng         *rand.Rand
	quorum      int // R, W and N - W + 1
	step        int // the operator's step, or 6 when the change is complete
	processes   []*moveProcess
	ops         []*moveOp
	next, acked writeSet
}

// simulate runs the change with random outages of up to two processes. In addition, the dead nodes
// fail before it starts, and never return.
func (c ringChange) simulate(rule skipRule, seed uint64, dead []string) error {
	const startTick, busyTicks, maxTicks = 100, 1000, 20_000
	rng := rand.New(rand.NewPCG(seed, 0))
	move := c.moves[rng.IntN(len(c.moves))]
	m := &moveModel{skipRule: rule, rng: rng, quorum: len(move.From)/2 + 1, next: 1}
	names := append([]string{"client"}, c.nodes...)
	failing := []string{names[rng.IntN(len(names))], names[rng.IntN(len(names))]}
	for _, name := range names {
		p := &moveProcess{oldOwner: slices.Contains(move.From, name), newOwner: slices.Contains(move.To, name)}
		if slices.Contains(dead, name) {
			p.failsAt, p.returnsAt = rng.IntN(startTick), maxTicks
		} else if slices.Contains(failing, name) {
			p.failsAt = rng.IntN(busyTicks / 2)
			p.returnsAt = p.failsAt + rng.IntN(busyTicks/2)
		}
		m.processes = append(m.processes, p)
	}

	behind := func(p *moveProcess) bool { return !p.unreachable && p.step < 5 }
	for tick := range maxTicks {
		for _, p := range m.processes {
			m.setUnreachable(p, p.failsAt <= tick && tick < p.returnsAt)
		}
		p := m.processes[rng.IntN(len(m.processes))]
		switch rng.IntN(6) {
		case 0:
			m.advance(p)
			if tick > startTick && m.step < 6 && m.stepComplete() {
				m.step++
			}
		case 1:
			m.startRequest(p)
		default:
			if err := m.deliver(); err != nil {
				return err
			}
		}
		if tick > busyTicks && m.step == 6 && !slices.ContainsFunc(m.processes, behind) {
			return m.checkNewOwners()
		}
	}
	return errChangeStuck
}

func (m *moveModel) setUnreachable(p *moveProcess, unreachable bool) {
	if p.unreachable == unreachable {
		return
	}
	p.unreachable = unreachable
	switch {
	case unreachable && m.stop:
		p.stopped = true
		m.ops = slices.DeleteFunc(m.ops, func(op *moveOp) bool { return op.by == p })
	case !unreachable && m.restartEarly:
		p.stopped = false
	case !unreachable && m.forgetEpoch:
		p.step = 0
	}
}

// stepComplete reports whether the operator can start the next step.
func (m *moveModel) stepComplete() bool {
	skippedOwners := 0
	for _, p := range m.processes {
		draining := slices.ContainsFunc(m.ops, func(op *moveOp) bool { return op.by == p && op.step < m.step })
		switch {
		case p.step == m.step && !p.copying && !draining: // done
		case !p.unreachable:
			return false
		case p.oldOwner:
			skippedOwners++
		case p.newOwner && m.step == 2 && !m.skipCopy:
			return false
		}
	}
	return !m.epochs || m.skipQuorum || skippedOwners < m.quorum
}

// advance moves p toward the operator's step.
func (m *moveModel) advance(p *moveProcess) {
	switch {
	case p.unreachable: // it gets no instructions
	case p.copying:
		m.start(&moveOp{by: p, needOld: m.quorum, isCopy: true})
	case p.step < min(m.step, 5):
		p.step++
		p.copying = p.step == 2 && p.newOwner && !p.oldOwner
		if p.step == 5 && !p.newOwner {
			p.data = 0
		}
	default:
		p.stopped = false
	}
}

func (m *moveModel) epoch(p *moveProcess) int {
	if m.lateEpoch && p.copying {
		return p.step - 1
	}
	return p.step
}

// startRequest starts a read or a write, with the quorums of p's step.
func (m *moveModel) startRequest(p *moveProcess) {
	if p.stopped || len(m.ops) > 8 {
		return
	}
	op := &moveOp{by: p, want: m.acked}
	useOld, useNew := p.step < 3, p.step >= 3
	if m.next != 0 && m.rng.IntN(2) == 0 {
		op = &moveOp{by: p, write: m.next}
		m.next <<= 1
		useOld, useNew = p.step < 4, p.step >= 1
	}
	if useOld {
		op.needOld = m.quorum
	}
	if useNew {
		op.needNew = m.quorum
	}
	m.start(op)
}

func (m *moveModel) start(op *moveOp) {
	op.step, op.epoch = op.by.step, m.epoch(op.by)
	for _, p := range m.processes {
		if p.oldOwner && op.needOld > 0 || p.newOwner && op.needNew > 0 {
			op.pending = append(op.pending, p)
		}
	}
	m.ops = append(m.ops, op)
}

// deliver runs one pending call. Once an operation has its quorum, its other calls are lost.
func (m *moveModel) deliver() error {
	if len(m.ops) == 0 {
		return nil
	}
	i := m.rng.IntN(len(m.ops))
	op := m.ops[i]
	if op.by.unreachable && m.rng.IntN(20) > 0 {
		return nil // its calls can stay in flight for several steps
	}
	j := m.rng.IntN(len(op.pending))
	p := op.pending[j]
	fenced := m.epochs && (op.epoch < m.epoch(p) || op.epoch > m.epoch(p) && !m.acceptNewer)
	if fenced && m.retryCall && op.epoch < m.epoch(p) {
		op.epoch = m.epoch(op.by)
		return nil
	}
	op.pending = slices.Delete(op.pending, j, j+1)
	if !fenced && !p.stopped {
		p.data |= op.write
		op.got |= p.data
		if p.oldOwner {
			op.needOld--
		}
		if p.newOwner {
			op.needNew--
		}
	}

	succeeded := op.needOld <= 0 && op.needNew <= 0
	if succeeded || len(op.pending) == 0 {
		m.ops = slices.Delete(m.ops, i, i+1)
	}
	switch {
	case !succeeded:
	case op.isCopy && op.by.copying:
		op.by.data |= op.got
		op.by.copying = false
	case op.want&^op.got != 0:
		return errMissedWrite
	default:
		m.acked |= op.write
	}
	return nil
}

// checkNewOwners verifies that no read quorum of the new owners lacks an acknowledged write.
func (m *moveModel) checkNewOwners() error {
	for write := writeSet(1); write != 0; write <<= 1 {
		missing := 0
		for _, p := range m.processes {
			if p.newOwner && m.acked&write&^p.data != 0 {
				missing++
			}
		}
		if missing >= m.quorum {
			return errMissedWrite
		}
	}
	return nil
}
