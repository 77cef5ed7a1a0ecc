package quorum

import (
	"context"
	"slices"
	"time"

	"github.com/distkit/distkit/quorum/internal/health"
	"github.com/distkit/distkit/quorum/internal/tracker"
)

// ballot is an operation on one key: a read, a write or a repair. Call i goes to entry i of
// the preference list. After the first calls, the mutex of the operation guards all fields.
type ballot struct {
	operation
	tracker  tracker.Tracker
	patience time.Duration // no call is overdue earlier, unless a deadline is near
	hedge    time.Duration // the time between hedged calls, or 0 if there are none
	hedgedAt health.Moment // when sendHedge last tried to make a call

	// escalated is set by markOverdue when the first call of a write is overdue. From then on,
	// a fallback is overdue only if a deadline is near. Otherwise a cluster that is slow
	// throughout would store every write on all fallbacks.
	escalated bool
}

// prepare checks the preference list, and begins the count with the nodes that are down. It
// keeps no reference to prefs.
func (b *ballot) prepare(ctx context.Context, c *Coordinator, op string, h handler, need *requirement, p tracker.Policy, prefs []string) error {
	b.c = c
	b.op = op
	b.handler = h
	b.votes = &b.tracker
	b.parent = ctx

	prefs, err := c.usable(b.name(), prefs, c.fallbacks)
	if err != nil {
		return err
	}
	q, err := c.quorumOf(need, prefs[:c.n])
	if err != nil {
		return err
	}

	b.tracker.Reset(q, p, c.n, len(prefs))
	b.calls = slices.Grow(b.calls[:0], len(prefs))[:len(prefs)]
	for i, node := range prefs {
		b.calls[i].target = Target{Node: node, Owner: node}
		if c.up(node) {
			continue
		}
		if i < c.n {
			b.fail(i, ErrDown)
		} else {
			// A fallback that is down is passed over, and is not listed as a failure.
			b.tracker.Fail(i, tracker.Transient)
		}
	}
	return nil
}

// name returns the operation that the user has called.
func (b *ballot) name() string {
	if b.op == opRepair {
		return opRead
	}
	return b.op
}

// silent returns the idle replicas that the monitor advises against.
func (b *ballot) silent() (list []int) {
	for i := range b.calls {
		if b.tracker.State(i) == tracker.Idle && b.monitor().Avoid(b.calls[i].target.Node) {
			list = append(list, i)
		}
	}
	return list
}

// firstCalls appends the replicas to call first. It returns an error if they cannot meet the
// level, or if the caller's context has ended.
func (b *ballot) firstCalls(list []int) ([]int, error) {
	if b.parent.Err() != nil {
		reason, cause := contextReason(b.parent)
		return nil, &Error{Op: b.name(), Failed: b.failures, reason: reason, cause: cause}
	}
	list = b.plan(list)
	if b.tracker.Result() == tracker.Lost {
		return nil, &Error{Op: b.name(), Acked: b.nodes(tracker.Acked), Failed: b.failures, reason: ErrUnavailable}
	}
	return list, nil
}

// wait returns when the count has a result. As long as there are replicas left to call, it
// also wakes up to send hedged calls and to replace overdue ones.
func (b *ballot) wait() {
	for b.tracker.Result() == tracker.Pending {
		if b.tracker.Exhausted() {
			b.sleep(forever)
			continue
		}
		nextHedge := b.sendHedge()
		nextOverdue := b.markOverdue()
		sent := b.advance()
		if !sent {
			b.sleep(min(nextHedge, nextOverdue))
		} else if b.hedge != 0 {
			// The budget cannot refuse a call that the quorum needs, but later hedges pay for it.
			b.c.shared.budget.Borrow()
		}
	}
}

// markOverdue tells the tracker and the monitor about calls that take too long, and returns
// the time until the next one does. A call may use half of the caller's time at most, and a
// third of the straggler timeout, so that another replica can still answer. If none can, the
// tracker goes on counting on the call.
func (b *ballot) markOverdue() (next time.Duration) {
	next = forever
	now := health.Now()
	patience := max(b.patience, b.monitor().Patience())
	escalated := b.escalated // as it was before this round
	deadline, hasDeadline := b.parent.Deadline()
	for i := range b.calls {
		if !b.tracker.Awaited(i) {
			continue
		}
		c := &b.calls[i]
		due := patience
		if escalated && i >= b.c.n {
			due = forever
		}
		if b.op != opRead {
			due = min(due, b.c.straggler/3)
		}
		if hasDeadline {
			due = min(due, c.sent.Until(deadline)/2)
		}
		if left := due - time.Duration(now-c.sent); left > 0 {
			next = min(next, left)
			continue
		}

		b.monitor().Overdue(c.target.Node, c.sent)
		if !hasDeadline || b.monitor().InTime(deadline) {
			b.tracker.Overdue(i)
			b.escalated = b.op == opWrite
		}
	}
	return next
}

// nodes returns the names of the replicas in state s, which is Running or Acked.
func (b *ballot) nodes(s tracker.State) (names []string) {
	for i := range b.tracker.All(s) {
		names = append(names, b.calls[i].target.Node)
	}
	return names
}

// verdict returns nil for an operation that succeeded, and its error otherwise.
func (b *ballot) verdict() error {
	result := b.tracker.Result()
	if result == tracker.Won {
		return nil
	}
	e := &Error{
		Op:      b.name(),
		Acked:   b.nodes(tracker.Acked),
		Failed:  slices.Clone(b.failures),
		Pending: b.nodes(tracker.Running),
	}
	return b.explain(e, result)
}

// reset makes an operation that has ended ready for reuse. The contexts and the failures,
// which users may have kept, are not reused. Nor is the channel: if it was made in a synctest
// bubble, it is invalid outside.
func (b *ballot) reset() {
	calls := b.calls
	for i := range calls {
		calls[i].callState = callState{}
	}
	b.operationState = operationState{}
	b.calls = calls
	b.patience = 0
	b.hedge = 0
	b.escalated = false
}
