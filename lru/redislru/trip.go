package redislru

import (
	"context"
	"slices"
	"time"
)

// trip is one round trip. shuttle.mu guards it while it is open.
type trip struct {
	route       route
	calls       []call
	keys, bytes int
	leaves      time.Time     // when timer sends it
	timer       *time.Timer   // nil if it has never waited
	done        chan struct{} // closed when each request has its reply or its error
	overdue     chan struct{} // closed when the timeout of one of the calls is over
}

func newTrip(to route) *trip {
	return &trip{route: to, done: make(chan struct{}), overdue: make(chan struct{})}
}

func (t *trip) add(c call) {
	t.calls = append(t.calls, c)
	for _, r := range c.requests {
		r.trip = t
	}
}

// call has the requests of one caller for one node.
type call struct {
	ctx      context.Context
	timesOut time.Time
	requests []*request
}

// deadline returns when the caller stops waiting at the latest.
func (c call) deadline() time.Time {
	if deadline, ok := c.ctx.Deadline(); ok && deadline.Before(c.timesOut) {
		return deadline
	}
	return c.timesOut
}

// abandoned returns why the caller has stopped waiting, or nil if it still waits.
func (c call) abandoned(now time.Time) error {
	if err := c.ctx.Err(); err != nil || now.Before(c.timesOut) {
		return err
	}
	return context.DeadlineExceeded
}

// await waits until t has returned, or c is abandoned. A timer for each call would take a tenth of the time
// of a miss, so a call gets its own only once the timer of the trip has fired.
func (c call) await(t *trip) error {
	select {
	case <-t.done:
		return nil
	case <-c.ctx.Done():
		return c.ctx.Err()
	case <-t.overdue:
	}

	ctx, cancel := context.WithDeadline(c.ctx, c.timesOut)
	defer cancel()
	select {
	case <-t.done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// travel sends the calls of a trip, and wakes their callers. It leaves out calls whose callers have given
// up: a lease that was taken for such a caller would block its key until it expires.
func (s *shuttle) travel(t *trip) {
	now := time.Now()
	first := slices.MinFunc(t.calls, func(a, b call) int { return a.timesOut.Compare(b.timesOut) })
	defer time.AfterFunc(first.timesOut.Sub(now), func() { close(t.overdue) }).Stop()

	calls := slices.DeleteFunc(t.calls, func(c call) bool {
		c.requests[0].err = c.abandoned(now)
		return c.requests[0].err != nil
	})
	if len(calls) > 0 {
		requests := make([][]*request, len(calls))
		for i, c := range calls {
			requests[i] = c.requests
		}
		ctx, cancel := contextOf(calls)
		s.send(ctx, t.route.node, requests)
		cancel()
	}
	close(t.done)
}

// contextOf returns the context for a trip. If calls share it, no caller can end it. It then lasts until
// their latest deadline, and the hooks of the client see the values of the first call.
func contextOf(calls []call) (context.Context, context.CancelFunc) {
	if len(calls) == 1 {
		return context.WithDeadline(calls[0].ctx, calls[0].timesOut)
	}
	var latest time.Time
	for _, c := range calls {
		if deadline := c.deadline(); deadline.After(latest) {
			latest = deadline
		}
	}
	return context.WithDeadline(context.WithoutCancel(calls[0].ctx), latest)
}
