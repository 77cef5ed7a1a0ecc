package redislru

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

// shuttle carries the calls of one kind, such as reads, to Redis. Concurrent calls may share a round trip, and
// lane.go decides when they do. One invariant holds:
//
//	A call joins only a trip that is not sent yet, so Redis runs its commands after the call has begun.
type shuttle struct {
	hub   *hub
	lanes *lanes // common to all shuttles of a hub, because they use the same connections
	// send makes one trip, and writes the answers into the requests. node is nil behind a wrapper.
	send func(ctx context.Context, node *redis.Client, calls [][]*request)
	// oneKey is true if all requests of a call have the same key.
	oneKey bool
}

// request is what a call wants for one key. After a failed call, its trip may still write to it.
type request struct {
	key      string        // the name in Redis, which determines the node
	size     int           // about how many bytes are sent besides key
	expected *sizeEstimate // for a read: about how many bytes come back
	args     []any         // what the command or script needs besides key
	common   []any         // for a script on values: the arguments that are equal for all requests of the call
	deletes  string        // for an append: the name of the value to delete first, if any

	call *call // nil until the request has been started

	reply   []byte
	missing bool   // for a read: Redis had no such key
	granted bool   // for a SET NX: it has stored the lease
	history string // for a read: the history of the node, or "" if the answer proves nothing
	err     error
}

func setErrors(requests []*request, err error) {
	for _, r := range requests {
		r.err = err
	}
}

// sizeEstimate is a moving average of the bytes that a read brings for one key of a cache. It tells how many
// reads fit into a trip before their answers are known.
//
// A miss counts with the value that its load stores, because the next read of the key brings that value. If misses
// counted as empty, a cache that has just loaded 400 values of 100 kB would read them again in four trips of 10 MB.
// A load that has no value to store, as for an absent row, counts as empty.
type sizeEstimate struct{ bytes atomic.Int64 }

// firstEstimate lets a new cache put about four reads into a trip, and more as small answers come. If the first trips
// held 20 reads, a burst with values of 100 kB could time out together. The price is that a sudden start far from
// Redis needs some round trips to reach full speed.
const firstEstimate = maxTripBytes / 4

// note moves the estimate a 32nd of the way to the size of one answer. The step is small because in a burst, the
// small answers return first. Concurrent calls may overwrite each other, which an estimate can bear.
func (e *sizeEstimate) note(bytes int) {
	average := e.bytes.Load()
	e.bytes.Store(average + (int64(bytes)-average)/32)
}

func (h *hub) newShuttle(send func(context.Context, *redis.Client, [][]*request)) *shuttle {
	return &shuttle{hub: h, lanes: &h.lanes, send: send}
}

// do sends one or more requests, and waits for them up to the timeout, which includes the wait for a trip.
// It returns their first error, wrapped in ErrUnavailable. The caller reads the requests only if that is nil.
func (s *shuttle) do(ctx context.Context, timeout time.Duration, requests []*request) error {
	timesOut := time.Now().Add(timeout)
	ctx, cancel := context.WithDeadline(ctx, timesOut)
	defer cancel()
	whole := &call{kind: s, ctx: ctx, timeout: timeout, timesOut: timesOut, requests: requests}
	started, err := s.start(whole, make([]*call, 0, 1))
	if err != nil {
		return s.hub.unavailable(ctx, err)
	}

	if err := whole.await(started); err != nil {
		for _, c := range started {
			c.withdraw()
		}
		return s.hub.unavailable(ctx, err)
	}
	for _, r := range requests {
		if r.err != nil {
			return s.hub.unavailable(ctx, r.err)
		}
	}
	return nil
}

// start starts a call for the requests of each node, and appends these calls to started.
func (s *shuttle) start(whole *call, started []*call) ([]*call, error) {
	h := s.hub
	switch {
	case whole.ctx.Err() != nil:
		return nil, whole.ctx.Err()
	case h.cluster != nil && len(whole.requests) == 1 && h.hasSlots.Load(): // the usual call needs no split
		node, err := h.cluster.MasterForKey(whole.ctx, whole.requests[0].key)
		if err != nil {
			return nil, err
		}
		s.lanes.join(route{node: node}, whole)
	case h.cluster != nil:
		byNode, err := h.splitByNode(whole)
		for node, some := range byNode {
			c := &call{kind: s, ctx: whole.ctx, timeout: whole.timeout, timesOut: whole.timesOut, requests: some}
			s.lanes.join(route{node: node}, c)
			started = append(started, c)
		}
		return started, err
	case !h.sharded.Load():
		s.lanes.join(route{node: h.plain}, whole)
	case s.oneKey && h.plain != nil: // a wrapper also hides how many connections there are
		s.lanes.join(route{h.plain, whole.requests[0].key}, whole)
	default: // a wrapper or a proxy hides which node has a key, and in a shared trip a node that hangs would delay all keys
		whole.begin()
		go func() {
			t := trip{whole}
			t.travel(h.plain)
			t.end()
		}()
	}
	return append(started, whole), nil
}
