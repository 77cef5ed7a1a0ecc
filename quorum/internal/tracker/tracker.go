package tracker

import (
	"iter"
	"slices"
)

// Policy determines which replicas are called beyond those that the quorum needs.
type Policy uint8

// Policy values.
const (
	AsNeeded  Policy = iota // only the replicas that the quorum needs
	OneByOne                // like AsNeeded, but with at most one fallback per owner
	AllOwners               // every owner, plus fallbacks as needed
	AllCopies               // every owner, plus a fallback for each that fails, even after the result is known
)

// Tracker counts responses for one key. Replica i is entry i of the preference list, in which the
// owners precede the fallbacks. A fallback's response counts for the owner that it stands in for.
//
// After every update, call [Tracker.Next] until it returns false. The result is not up to date
// until then.
type Tracker struct {
	quorum   Quorum
	policy   Policy
	owners   int // number of owners
	replicas []replica
	order    []uint8 // owner order set by Prefer; empty means preference list order
	progress
}

// progress summarizes the replica states. Each uint64 field is a set of owners.
type progress struct {
	result  Result
	found   bool  // some response contained a value
	started uint8 // number of calls started, modulo 256

	// planned is set when Next finds no replica to call, so that later calls to Next can return
	// immediately. Any event that may require another call clears it.
	planned bool

	// awaitingSpare is set while the only way to reach a quorum is to reassign a spare fallback
	// whose call is still running. See reassignFallback.
	awaitingSpare bool

	direct   tally  // calls to the owners themselves, excluding fallbacks
	ready    uint64 // owners that are idle and not avoided
	replaced uint64 // owners for which a fallback was called
	noHint   uint64 // owners whose fallback had no hint
	rejected uint64 // owners that failed permanently, and so get no fallback
	missed   uint64 // owners already returned by TakeMissed
	hinted   uint64 // owners whose fallback acknowledged and was then reassigned
}

type replica struct {
	state    State
	owner    uint8 // the owner that this replica acts for
	sequence uint8 // value of progress.started when the call started
	overdue  bool  // Next plans as if the call had failed; see Overdue
	avoided  bool  // call only as a last resort; see Avoid
}

// tally groups owners by the state of the calls made for them. Each field is a set of owners.
type tally struct {
	acked    uint64 // a call succeeded
	running  uint64 // a call is running
	expected uint64 // a call is running and not overdue
}

func (t *tally) add(r *replica) {
	bit := uint64(1) << (r.owner % MaxOwners) // the modulo eliminates the compiler's shift range check
	switch r.state {
	case Acked:
		t.acked |= bit
	case Running:
		t.running |= bit
		if !r.overdue {
			t.expected |= bit
		}
	}
}

// Reset prepares t for a new operation in which all replicas are idle. It reuses t's memory.
func (t *Tracker) Reset(q Quorum, p Policy, owners, replicas int) {
	t.replicas = slices.Grow(t.replicas[:0], replicas)[:replicas]
	t.order = t.order[:0]
	t.quorum = q
	t.policy = p
	t.owners = owners
	t.progress = progress{}
	t.ready = t.ownerMask()
	for i := range t.replicas {
		t.replicas[i] = replica{owner: uint8(min(i, owners-1))}
	}
}

func (t *Tracker) ownerMask() uint64 { return ^uint64(0) >> (MaxOwners - t.owners) }

// setState sets replica i's state and, for an owner, updates the summary sets.
func (t *Tracker) setState(i int, s State) {
	r := &t.replicas[i]
	r.state = s
	if i < t.owners {
		others := ^(uint64(1) << (i % MaxOwners))
		t.ready &= others
		t.direct.running &= others
		t.direct.expected &= others
		t.direct.add(r)
	}
}

// Prefer overrides the order in which owners are called, which defaults to preference list order.
func (t *Tracker) Prefer(order []uint8) { t.order = append(t.order[:0], order...) }

// Avoid marks idle replica i as a last resort, to be called only if no other replica will do.
func (t *Tracker) Avoid(i int) {
	t.replicas[i].avoided = true
	t.ready &^= 1 << i
}

// Start marks replica i as running on behalf of owner, which equals i unless i is a fallback. Next
// calls Start for the replicas that it returns.
func (t *Tracker) Start(i, owner int) {
	t.replicas[i].owner = uint8(owner)
	t.replicas[i].sequence = t.started
	t.started++
	t.setState(i, Running)
	if i != owner {
		t.replaced |= 1 << owner
	}
}

// Overdue records that the call to replica i is overdue or is expected to be. Its response still
// counts, but Next plans as if it had failed.
func (t *Tracker) Overdue(i int) {
	t.replicas[i].overdue = true
	t.planned = false
	t.direct.expected &^= 1 << i
}

// Ack records a successful response from replica i. found is false if the response was "not found".
func (t *Tracker) Ack(i int, found bool) {
	t.setState(i, Acked)
	// Next must plan again in two cases. If a fallback had no hint, it may no longer count toward
	// the quorum (see isQuorum). If the write is waiting for a spare fallback, this response may
	// have freed one.
	t.planned = t.planned && t.noHint == 0 && !t.awaitingSpare
	t.found = t.found || found
	t.checkQuorum()
}

// Fail records that replica i failed or cannot be called.
func (t *Tracker) Fail(i int, kind Failure) {
	t.setState(i, Failed)
	t.planned = false
	switch kind {
	case NoHint:
		t.noHint |= 1 << t.Owner(i)
		t.checkQuorum()
	case Permanent:
		t.rejected |= 1 << t.Owner(i)
		t.decide(Rejected)
	}
}

// Stop sets the result to Stopped if it is still pending.
func (t *Tracker) Stop() { t.decide(Stopped) }

func (t *Tracker) decide(r Result) {
	if t.result == Pending {
		t.result = r
	}
}

// checkQuorum sets a pending result to Won if the responses so far form a quorum.
func (t *Tracker) checkQuorum() {
	if t.result == Pending && t.isQuorum(t.direct.acked, t.tallyAll().acked, 0) {
		t.result = Won
	}
}

// tallyAll returns the tally of all calls, including those to fallbacks.
func (t *Tracker) tallyAll() tally {
	all := t.direct
	for i := t.owners; t.replaced != 0 && i < len(t.replicas); i++ {
		all.add(&t.replicas[i])
	}
	return all
}

// isQuorum reports whether the owners in acked and future together form a quorum. future holds the
// owners whose responses are still to come, and direct holds the owners in either set that respond
// without a fallback.
//
// A fallback that had no hint counts only if another response contained a value, or a future one
// still might.
func (t *Tracker) isQuorum(direct, acked, future uint64) bool {
	if t.found || future != 0 {
		acked |= t.noHint
	}
	return t.quorum.met(acked|future, direct)
}

// Result returns the outcome so far.
func (t *Tracker) Result() Result { return t.result }

// Owner returns the owner that replica i acts for.
func (t *Tracker) Owner(i int) int { return int(t.replicas[i].owner) }

// State returns the state of replica i.
func (t *Tracker) State(i int) State { return t.replicas[i].state }

// Expected reports whether replica i is running and not overdue.
func (t *Tracker) Expected(i int) bool {
	return t.replicas[i].state == Running && !t.replicas[i].overdue
}

// All yields the replicas in state s, ordered by the owner that they act for. s must be Running,
// Acked or Idle. For Idle, it yields only owners.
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

// TakeMissed returns the failed owners that have no successful or running fallback. Each owner is
// returned only once.
func (t *Tracker) TakeMissed() (missed []int) {
	if t.awaitingSpare && t.result == Pending {
		return nil
	}
	all := t.tallyAll()
	for set := t.ownerMask() &^ (all.acked | all.running | t.missed | t.hinted); set != 0; set &= set - 1 {
		if i := lowest(set); t.State(i) == Failed {
			t.missed |= 1 << i
			missed = append(missed, i)
		}
	}
	return missed
}
