package quorum

import (
	"context"
	"time"
)

// takeSlot tries to give a call a slot in the background, and reports whether it has one. It also
// tells the monitor that an answer is awaited, so that the replica turns silent without one.
func (o *operation) takeSlot(c *call) bool {
	s := o.c.shared
	replica := s.writeHealth.Replica(c.target.Node)
	if s.background.Acquire(replica) {
		c.slot = replica
	}
	if c.running || c.slot != nil {
		s.writeHealth.Await(replica, c.sent)
	}
	return c.slot != nil
}

// moveToBackground returns when every call in progress has a slot in the background or is
// canceled. The caller waits for a call without a slot, which slows down a client that is
// faster than a replica. But it does not wait for a silent replica, or beyond its context.
func (o *operation) moveToBackground() {
	for {
		again := false // some call still has no slot
		pause := forever
		for i := range o.calls {
			c := &o.calls[i]
			if !c.running || c.slot != nil {
				continue
			}
			if c.ctx.Err() == nil && o.takeSlot(c) {
				continue
			}
			if left := o.worthWaiting(c); left > 0 {
				again = true
				pause = min(pause, left)
				continue
			}

			c.ctx.cancel(context.Canceled)
			o.votes.Overdue(i)
			if o.advance() {
				// A fallback has taken over, and needs a slot too.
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

// worthWaiting returns how much longer the caller waits for a call without a slot.
func (o *operation) worthWaiting(c *call) time.Duration {
	s := o.c.shared
	switch {
	case c.ctx.Err() != nil || o.parent.Err() != nil:
		return 0
	case s.background.Limit == 0:
		return forever
	default:
		return s.writeHealth.SilentIn(s.writeHealth.Replica(c.target.Node))
	}
}

// expireIn starts the timer of the straggler timeout, unless it runs for an earlier call.
func (o *operation) expireIn(d time.Duration) {
	if o.timer == nil && o.op != opRead {
		o.timer = time.AfterFunc(d, o.expire)
	}
}

// expire cancels the calls that have reached the straggler timeout. The first time, it also
// ends the wait of the caller. A fallback that takes over has a timeout of its own.
func (o *operation) expire() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.stop(context.DeadlineExceeded, nil)
	o.signal()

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
		o.expireIn(next)
	}
}
