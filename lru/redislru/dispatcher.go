package redislru

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

// dispatcher routes calls of one kind, such as reads, to the batcher for their node. See batcher.go
// for an overview.
//
// A call only joins a batch that has not been sent, so Redis always runs its commands after the
// call began.
type dispatcher struct {
	hub      *hub
	batchers *batchers // shared by a hub's dispatchers, because they use the same connections
	// send executes one batch and stores the replies in its requests. node is nil for a wrapped
	// client.
	send func(ctx context.Context, node *redis.Client, calls [][]*request)
	// oneKey is true if all requests of a call have the same key.
	oneKey bool
}

// request is the part of a call that concerns one key. Its batch may still write to it after the
// call fails.
type request struct {
	key        string        // the Redis key, which determines the node
	size       int           // approximate bytes sent, excluding key
	replySize  *sizeEstimate // reads only: the expected reply size
	args       []any         // command or script arguments, excluding key
	sharedArgs []any         // L2 scripts only: arguments shared by all requests in the call
	deleteKey  string        // appends only: the L2 key to delete first, if any

	call *call // set by call.prepare

	reply   []byte
	missing bool   // reads only: the key does not exist
	granted bool   // SET NX only: the lease was stored
	replID  string // reads only: the node's replication ID, or "" if the reply is not authoritative
	err     error
}

func setErrors(requests []*request, err error) {
	for _, r := range requests {
		r.err = err
	}
}

// sizeEstimate is a moving average of a cache's reply size per key, used to predict how many reads
// fit in a batch.
//
// A miss counts as the size of the value that its load stores, or zero if there is none, since that
// is what the next read returns. If all misses counted as zero, a cache that had just loaded 400
// values of 100 kB would read them back in four 10 MB batches.
type sizeEstimate struct{ bytes atomic.Int64 }

// initialEstimate limits a new cache to about four reads per batch until it has seen small replies.
// With 20 reads per batch, a burst of 100 kB values could time out together. The trade-off is that
// a cold start on a high-latency link takes a few round trips to reach full throughput.
const initialEstimate = maxBatchBytes / 4

// observe adds a reply size to the average, with weight 1/32. The weight is low because small
// replies arrive first in a burst. Concurrent updates may be lost, which is acceptable for an
// estimate.
func (e *sizeEstimate) observe(bytes int) {
	average := e.bytes.Load()
	e.bytes.Store(average + (int64(bytes)-average)/32)
}

func (h *hub) newDispatcher(send func(context.Context, *redis.Client, [][]*request)) *dispatcher {
	return &dispatcher{hub: h, batchers: &h.batchers, send: send}
}

// do sends one or more requests and waits for their replies. The timeout includes time spent
// pending. It returns the first error, wrapped in ErrUnavailable. After an error, the caller must
// not read the requests' results.
func (d *dispatcher) do(ctx context.Context, timeout time.Duration, requests []*request) error {
	deadline := time.Now().Add(timeout)
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	whole := &call{kind: d, ctx: ctx, timeout: timeout, deadline: deadline, requests: requests}
	started, err := d.start(whole, make([]*call, 0, 1))
	if err != nil {
		return d.hub.unavailable(ctx, err)
	}

	if err := whole.await(started); err != nil {
		for _, c := range started {
			c.withdraw()
		}
		return d.hub.unavailable(ctx, err)
	}
	for _, r := range requests {
		if r.err != nil {
			return d.hub.unavailable(ctx, r.err)
		}
	}
	return nil
}

// start splits a call by node, submits the resulting calls and appends them to started.
func (d *dispatcher) start(whole *call, started []*call) ([]*call, error) {
	h := d.hub
	switch {
	case whole.ctx.Err() != nil:
		return nil, whole.ctx.Err()
	case h.client.Cluster() != nil && len(whole.requests) == 1 && h.client.HasSlots(): // fast path: nothing to split
		node, err := h.client.Cluster().MasterForKey(whole.ctx, whole.requests[0].key)
		if err != nil {
			return nil, err
		}
		d.batchers.submit(route{node: node}, whole)
	case h.client.Cluster() != nil:
		byNode, err := h.splitByNode(whole)
		for node, requests := range byNode {
			c := &call{kind: d, ctx: whole.ctx, timeout: whole.timeout, deadline: whole.deadline, requests: requests}
			d.batchers.submit(route{node: node}, c)
			started = append(started, c)
		}
		return started, err
	case !h.client.Sharded():
		d.batchers.submit(route{node: h.client.Plain()}, whole)
	case d.oneKey && h.client.Plain() != nil: // batch by key; a wrapper would hide the pool size
		d.batchers.submit(route{h.client.Plain(), whole.requests[0].key}, whole)
	default:
		// A wrapper or proxy hides which node owns each key. Send the call by itself, because one
		// hung node would delay every key in a shared batch.
		whole.prepare()
		go func() {
			b := batch{whole}
			b.execute(h.client.Plain())
			b.wakeCallers()
		}()
	}
	return append(started, whole), nil
}
