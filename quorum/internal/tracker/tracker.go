package tracker

import (
	"iter"
	"slices"
)

// Policy determines which replicas are called beyond those that the quorum needs.
type Policy uint8

// The policies.
const (
	AsNeeded  Policy = iota // none
	OneByOne                // none, and each owner gets at most one stand-in
	AllOwners               // all owners
	AllCopies               // all owners, and a stand-in for each that fails, even after the result
)

// Tracker counts the answers for one key. Replica i is entry i of the preference list: the
// owners come first, and then the stand-ins.
//
// After every change, call [Tracker.Next] until it returns false. Only then is the result
// up to date.
type Tracker struct {
	quorum   Quorum
	policy   Policy
	owners   int
	replicas []replica
	order    []uint8 // in which owners are preferred
	progress
}

// progress sums up the replicas. Its numbers are sets of owners.
type progress struct {
	result   Result
	found    bool   // some answer has a value
	planned  bool   // Next has found nothing to do, and only good news has come since
	own      tally  // their own calls
	first    uint64 // they are idle and not avoided
	replaced uint64 // a stand-in was called for them
	noHint   uint64 // such a stand-in had no hint
	refused  uint64 // they failed permanently, so that no stand-in follows
	missed   uint64 // TakeMissed has returned them
}

type replica struct {
	state   State
	owner   uint8 // for which it is called
	overdue bool  // running, but not counted on
	avoided bool  // called only if the quorum is out of reach otherwise
}

// tally has the owners for which a call was answered, is running, and is running without
// being overdue.
type tally struct{ acked, running, awaited uint64 }

func (t *tally) add(r *replica) {
	switch bit := uint64(1) << (r.owner % MaxOwners); r.state {
	case Acked:
		t.acked |= bit
	case Running:
		t.running |= bit
		if !r.overdue {
			t.awaited |= bit
		}
	}
}

// Reset begins a count in which all replicas are idle. It reuses the memory of t.
func (t *Tracker) Reset(q Quorum, p Policy, owners, replicas int) {
	t.replicas, t.order = slices.Grow(t.replicas[:0], replicas)[:replicas], t.order[:0]
	t.quorum, t.policy, t.owners, t.progress = q, p, owners, progress{}
	t.first = t.everyOwner()
	for i := range t.replicas {
		t.replicas[i] = replica{owner: uint8(min(i, owners-1))}
	}
}

func (t *Tracker) everyOwner() uint64 { return ^uint64(0) >> (MaxOwners - t.owners) }

// set changes the state of replica i.
func (t *Tracker) set(i int, s State) {
	r := &t.replicas[i]
	r.state = s
	if i < t.owners {
		others := ^(uint64(1) << (i % MaxOwners))
		t.first &= others
		t.own.running &= others
		t.own.awaited &= others
		t.own.add(r)
	}
}

// Prefer sets the order in which owners are called, if that is not the order of the list.
func (t *Tracker) Prefer(order []uint8) { t.order = append(t.order[:0], order...) }

// Avoid makes idle replica i the last resort.
func (t *Tracker) Avoid(i int) {
	t.replicas[i].avoided = true
	t.first &^= 1 << i
}

// Start records that replica i is called for an owner, which is i unless it is a stand-in.
// Next does so itself for the replicas that it returns.
func (t *Tracker) Start(i, owner int) {
	t.replicas[i].owner = uint8(owner)
	t.set(i, Running)
	if i != owner {
		t.replaced |= 1 << owner
	}
}

// Overdue records that the call of replica i takes too long, or will. Its answer still counts,
// but Next plans as if it had failed.
func (t *Tracker) Overdue(i int) {
	t.replicas[i].overdue, t.planned = true, false
	t.own.awaited &^= 1 << i
}

// Ack records the answer of replica i. found reports whether it has a value.
func (t *Tracker) Ack(i int, found bool) {
	t.set(i, Acked)
	t.planned = t.planned && t.noHint == 0 // or the hope for a value may be gone
	t.found = t.found || found
	t.count()
}

// Fail records that the call of replica i has failed, or that i cannot be called.
func (t *Tracker) Fail(i int, how Failure) {
	t.set(i, Failed)
	t.planned = false
	switch how {
	case NoHint:
		t.noHint |= 1 << t.Owner(i)
		t.count()
	case Permanent:
		t.refused |= 1 << t.Owner(i)
		t.decide(Refused)
	}
}

// Stop ends a count that is pending.
func (t *Tracker) Stop() { t.decide(Stopped) }

func (t *Tracker) decide(r Result) {
	if t.result == Pending {
		t.result = r
	}
}

// count decides the operation if the answers are a quorum.
func (t *Tracker) count() {
	if t.result == Pending && t.enough(t.own.acked, t.all().acked, 0) {
		t.result = Won
	}
}

// all counts the calls of the owners and of their stand-ins.
func (t *Tracker) all() tally {
	all := t.own
	for i := t.owners; t.replaced != 0 && i < len(t.replicas); i++ {
		all.add(&t.replicas[i])
	}
	return all
}

// enough reports whether the answers for the owners in acked are a quorum together with
// future ones. own is the part of both that comes from the owners themselves. A stand-in
// without a hint counts only beside an answer that has a value, or may have one.
func (t *Tracker) enough(own, acked, future uint64) bool {
	if t.found || future != 0 {
		acked |= t.noHint
	}
	return t.quorum.met(acked|future, own)
}

// Result returns the outcome so far.
func (t *Tracker) Result() Result { return t.result }

// Owner returns the owner for which replica i is called.
func (t *Tracker) Owner(i int) int { return int(t.replicas[i].owner) }

// State returns the state of replica i.
func (t *Tracker) State(i int) State { return t.replicas[i].state }

// Awaited reports whether replica i is running and not overdue.
func (t *Tracker) Awaited(i int) bool {
	return t.replicas[i].state == Running && !t.replicas[i].overdue
}

// All yields the replicas that are Running or Acked, in the order of their owners, or the
// owners that are Idle.
func (t *Tracker) All(s State) iter.Seq[int] {
	return func(yield func(int) bool) {
		for owner := range t.owners {
			if t.State(owner) == s && !yield(owner) {
				return
			}
			for i := t.owners; s != Idle && t.replaced>>owner&1 == 1 && i < len(t.replicas); i++ {
				if t.State(i) == s && t.Owner(i) == owner && !yield(i) {
					return
				}
			}
		}
	}
}

// TakeMissed returns the owners that have failed and for which no stand-in has answered or
// still may. It returns each of them once.
func (t *Tracker) TakeMissed() (missed []int) {
	all := t.all()
	for set := t.everyOwner() &^ (all.acked | all.running | t.missed); set != 0; set &= set - 1 {
		if i := lowest(set); t.State(i) == Failed {
			t.missed |= 1 << i
			missed = append(missed, i)
		}
	}
	return missed
}
