package quorum

import (
	"context"
	"slices"
	"time"

	"github.com/distkit/distkit/quorum/internal/health"
	"github.com/distkit/distkit/quorum/internal/tracker"
)

// ballot is an operation on one key: a read, a write or a repair. Call i goes to entry i of
// the preference list.
type ballot struct {
	operation
	tracker   tracker.Tracker
	patience  time.Duration // the least time after which a call is overdue
	hedge     time.Duration // between hedged calls, or 0
	hedgedAt  health.Moment // of the last attempt to make one
	escalated bool          // a call of a write was overdue
}

// prepare checks the preference list, and begins the count with the nodes that are down. It
// copies what it keeps.
func (b *ballot) prepare(ctx context.Context, c *Coordinator, op string, h handler, need *requirement, p tracker.Policy, prefs []string) error {
	b.c, b.op, b.handler, b.votes, b.parent = c, op, h, &b.tracker, ctx
	prefs, err := c.usable(b.name(), prefs, c.standIns)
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
		b.calls[i].target = Target{node, node}
		switch {
		case c.up(node):
		case i < c.n:
			b.fail(i, ErrDown)
		default:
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
// watches the time.
func (b *ballot) wait() {
	for b.tracker.Result() == tracker.Pending {
		if b.tracker.Exhausted() {
			b.sleep(forever)
		} else if next := min(b.sendHedge(), b.markOverdue()); !b.advance() {
			b.sleep(next)
		} else if b.hedge != 0 {
			b.c.shared.budget.Borrow()
		}
	}
}

// markOverdue tells the tracker and the monitor about calls that take too long, and returns
// the time until the next one does. A call may use half of the caller's time at most, and a
// third of the straggler timeout, so that another replica can still answer.
func (b *ballot) markOverdue() (next time.Duration) {
	next = forever
	now, patience := health.Now(), max(b.patience, b.monitor().Patience())
	escalated := b.escalated
	deadline, limited := b.parent.Deadline()
	for i := range b.calls {
		if !b.tracker.Awaited(i) {
			continue
		}
		c, due := &b.calls[i], patience
		if escalated && i >= b.c.n { // or a slow cluster would store every write on all stand-ins
			due = forever
		}
		if b.op != opRead {
			due = min(due, b.c.straggler/3)
		}
		if limited {
			due = min(due, c.sent.Until(deadline)/2)
		}
		if left := due - time.Duration(now-c.sent); left > 0 {
			next = min(next, left)
			continue
		}
		b.tracker.Overdue(i)
		b.monitor().Overdue(c.target.Node, c.sent)
		b.escalated = b.op == opWrite
	}
	return next
}

// nodes returns the names of the replicas that are running or have acknowledged.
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
	e := &Error{Op: b.name(), Acked: b.nodes(tracker.Acked), Failed: slices.Clone(b.failures), Pending: b.nodes(tracker.Running)}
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
	b.operation = operation{}
	b.calls, b.patience, b.hedge, b.escalated = calls, 0, 0, false
}
