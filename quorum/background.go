package quorum

import (
	"context"
	"time"
)

// takePlace gives a call a place in the background, if its replica may have one. Without
// an answer, the replica will count as silent.
func (o *operation) takePlace(c *call) bool {
	s := o.c.shared
	replica := s.writeHealth.Replica(c.target.Node)
	if s.background.Acquire(replica) {
		c.place = replica
	}
	if c.running || c.place != nil {
		s.writeHealth.Await(replica, c.sent)
	}
	return c.place != nil
}

// moveToBackground returns when every call in progress has a place in the background or is
// canceled. The caller waits for a call without a place, which slows down a client that is
// faster than a replica. But it does not wait for a silent replica, or beyond its context.
func (o *operation) moveToBackground() {
	for {
		waits, next := false, forever
		for i := range o.calls {
			c := &o.calls[i]
			if !c.running || c.place != nil || c.ctx.Err() == nil && o.takePlace(c) {
				continue
			}
			if left := o.worthWaiting(c); left > 0 {
				waits, next = true, min(next, left)
				continue
			}
			c.ctx.cancel(context.Canceled)
			o.votes.Overdue(i)
			if o.advance() { // a stand-in, which needs a place too
				waits, next = true, 0
			}
		}
		if !waits {
			return
		}
		if next > 0 {
			o.sleep(next)
		}
	}
}

// worthWaiting returns how much longer the caller waits for a call without a place.
func (o *operation) worthWaiting(c *call) time.Duration {
	switch s := o.c.shared; {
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
		if c := &o.calls[i]; c.running {
			if left := time.Until(*c.ctx.deadline); left > 0 {
				next = min(next, left)
			} else {
				c.ctx.cancel(context.DeadlineExceeded)
			}
		}
	}
	o.timer = nil
	if next != forever {
		o.expireIn(next)
	}
}
