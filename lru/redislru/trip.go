package redislru

import (
	"container/list"
	"context"
	"slices"
	"time"

	"github.com/distkit/distkit/lru/internal/stack"
	"github.com/redis/go-redis/v9"
)

// call has the requests of one caller for one node.
type call struct {
	kind     *shuttle
	ctx      context.Context // the context of the caller, which also ends at timesOut
	timeout  time.Duration
	timesOut time.Time
	requests []*request
	done     chan struct{} // closed when its trip has returned, or when it is withdrawn

	// tripTimesOut is the latest timesOut among the calls of its trip. At most until then, the trip may get a
	// connection although this caller has left. It is final once shuttle.do has returned.
	tripTimesOut time.Time

	lane  *lane         // nil if the call has never been among the waiting calls of a lane
	place *list.Element // nil unless the call waits in its lane, whose lock guards this
}

// begin prepares c for a trip.
func (c *call) begin() {
	c.done = make(chan struct{})
	c.tripTimesOut = c.timesOut
	for _, r := range c.requests {
		r.call = c
	}
}

// bytes returns about how many bytes travel for c in both directions, by the latest estimate.
func (c *call) bytes() int {
	var bytes int
	for _, r := range c.requests {
		bytes += len(r.key) + r.size
		if r.expected != nil {
			bytes += int(r.expected.bytes.Load())
		}
	}
	return bytes
}

// abandoned returns why the caller has stopped waiting, or nil if it still waits.
func (c *call) abandoned(now time.Time) error {
	if err := c.ctx.Err(); err != nil || now.Before(c.timesOut) {
		return err
	}
	return context.DeadlineExceeded
}

// await waits until the parts of c are done, or c is abandoned.
func (c *call) await(parts []*call) error {
	for _, part := range parts {
		select {
		case <-part.done:
		case <-c.ctx.Done():
			return c.ctx.Err()
		}
	}
	return nil
}

// withdraw takes an abandoned call out of its lane, unless it has left. Otherwise calls would pile up while all
// trips hang.
func (c *call) withdraw() {
	if c.lane == nil {
		return
	}
	c.lane.lanes.mu.Lock()
	defer c.lane.lanes.mu.Unlock()
	if c.place != nil {
		c.lane.remove(c)
		close(c.done)
	}
}

// trip has the calls of one round trip, which are of one kind.
type trip []*call

// seal tells the calls of a packed trip how long it may last.
func (t trip) seal() {
	latest := slices.MaxFunc(t, func(a, b *call) int { return a.timesOut.Compare(b.timesOut) })
	for _, c := range t {
		c.tripTimesOut = latest.timesOut
	}
}

// travel sends the calls. It leaves out calls whose callers have given up: a lease that was taken for such a
// caller would block its key until it expires.
func (t trip) travel(node *redis.Client) {
	kind := t[0].kind
	// A ClusterClient sends a pipeline on goroutines of its own, so this goroutine then needs no large stack. Only
	// reads go to the node directly.
	if kind.hub.cluster == nil || kind == kind.hub.reads {
		stack.Grow()
	}
	now := time.Now()
	wanted := make(trip, 0, len(t))
	requests := make([][]*request, 0, len(t))
	for _, c := range t {
		if err := c.abandoned(now); err != nil {
			setErrors(c.requests, err)
			continue
		}
		wanted = append(wanted, c)
		requests = append(requests, c.requests)
	}
	if len(wanted) == 0 {
		return
	}

	ctx, cancel := wanted.context()
	defer cancel()
	kind.send(ctx, node, requests)
}

// end wakes the callers.
func (t trip) end() {
	for _, c := range t {
		close(c.done)
	}
}

// context returns the context for a trip. If calls share it, no caller can end it. It then lasts until
// their latest deadline, and the hooks of the client see the values of the first call.
func (t trip) context() (context.Context, context.CancelFunc) {
	if len(t) == 1 {
		return t[0].ctx, func() {}
	}
	var latest time.Time
	for _, c := range t {
		if deadline, _ := c.ctx.Deadline(); deadline.After(latest) {
			latest = deadline
		}
	}
	return context.WithDeadline(context.WithoutCancel(t[0].ctx), latest)
}
