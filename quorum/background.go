package quorum

import (
	"context"
	"time"
)

// acquireSlot tries to acquire a background slot for a call and reports whether it succeeded.
// Unless the call will never be sent, it also starts the clock on the replica, which becomes silent
// if it does not respond in time.
func (o *operation) acquireSlot(c *call) bool {
	s := o.coord.shared
	replica := s.writeHealth.Replica(c.target.Node)
	if s.background.Acquire(replica) {
		c.slot = replica
	}
	if c.running || c.slot != nil {
		s.writeHealth.MarkWaiting(replica, c.sent)
	}
	return c.slot != nil
}

// moveToBackground blocks until every in-flight call either holds a background slot or has been
// canceled. A call without a slot is canceled if its replica is silent or the caller's context is
// done. This bounds the background calls, but does not hold a client to a slow replica's speed:
// once that replica's queue is long enough, its calls time out or are canceled.
func (o *operation) moveToBackground() {
	for {
		again := false // some call still has no slot
		pause := forever
		for i := range o.calls {
			c := &o.calls[i]
			if !c.running || c.slot != nil {
				continue
			}
			if c.ctx.Err() == nil && o.acquireSlot(c) {
				continue
			}
			if left := o.slotWaitTime(c); left > 0 {
				again = true
				pause = min(pause, left)
				continue
			}

			c.ctx.cancel(context.Canceled)
			o.votes.Overdue(i)
			if o.sendNext() {
				// A fallback replaced the canceled call and also needs a slot.
				again = true
				pause = 0
			}
		}
		if !again {
			return
		}
		if pause > 0 {
			o.sleep(pause)
		}
	}
}

// slotWaitTime returns how much longer the caller should block for a call that has no background
// slot. If the result is not positive, the call should be canceled.
func (o *operation) slotWaitTime(c *call) time.Duration {
	s := o.coord.shared
	switch {
	case c.ctx.Err() != nil || o.parent.Err() != nil:
		return 0
	case s.background.Limit == 0:
		return forever
	default:
		return s.writeHealth.UntilSilent(s.writeHealth.Replica(c.target.Node))
	}
}

// armStragglerTimer schedules cancelStragglers to run after d, unless it is already scheduled.
// Reads have no straggler timeout.
func (o *operation) armStragglerTimer(d time.Duration) {
	if o.timer == nil && o.op != opRead {
		o.timer = time.AfterFunc(d, o.cancelStragglers)
	}
}

// cancelStragglers cancels the calls that have reached the straggler timeout, and rearms the timer
// for those that started later, such as calls to fallbacks. If the result is still pending, the
// operation fails with context.DeadlineExceeded.
func (o *operation) cancelStragglers() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.stop(context.DeadlineExceeded, nil)
	o.wakeCaller()

	next := forever
	for i := range o.calls {
		c := &o.calls[i]
		if !c.running {
			continue
		}
		if left := time.Until(*c.ctx.deadline); left > 0 {
			next = min(next, left)
		} else {
			c.ctx.cancel(context.DeadlineExceeded)
		}
	}
	o.timer = nil
	if next != forever {
		o.armStragglerTimer(next)
	}
}
