package redislru

import (
	"context"
	"time"

	"github.com/redis/go-redis/v9"
)

// The checks and polls of all caches of a client begin at the same ticks, and are sent in batches: one
// pipeline for each node. Nodes have separate batches so that one that hangs does not delay the caches
// on the others.

// gatherFor is how long a batch waits for the commands of the other caches that the same tick has woken.
const gatherFor = 2 * time.Millisecond

// batch is a pipeline that several caches fill. hub.mu guards it until send takes it out of the hub.
type batch struct {
	pipe     redis.Pipeliner
	deadline time.Time     // the latest deadline of its callers
	done     chan struct{} // closed when each command has its answer or its error
}

// batched sends the command that add creates in the next batch for the node of key. ctx has a deadline.
// The error is not nil if the command was not answered in time; otherwise the command has its own.
func batched[C redis.Cmder](ctx context.Context, h *hub, key string, add func(redis.Pipeliner) C) (none C, err error) {
	node := ""
	if h.cluster != nil {
		master, err := h.cluster.MasterForKey(ctx, key)
		if err != nil {
			return none, err
		}
		node = master.Options().Addr
	}

	var cmd C
	deadline, _ := ctx.Deadline()
	b := h.join(node, deadline, func(pipe redis.Pipeliner) { cmd = add(pipe) })
	select {
	case <-b.done:
		return cmd, nil
	case <-ctx.Done():
		return none, ctx.Err()
	}
}

// join adds a command to the open batch of a node, and opens one if there is none.
func (h *hub) join(node string, deadline time.Time, add func(redis.Pipeliner)) *batch {
	h.mu.Lock()
	defer h.mu.Unlock()
	b := h.batches[node]
	if b == nil {
		b = &batch{pipe: h.client.Pipeline(), done: make(chan struct{})}
		h.batches[node] = b
		wait := min(gatherFor, time.Until(deadline)/8) // most of a short timeout is left for Redis
		time.AfterFunc(wait, func() { h.send(node, b) })
	}
	if deadline.After(b.deadline) {
		b.deadline = deadline
	}
	add(b.pipe)
	return b
}

// send closes a batch to further commands, and sends it.
func (h *hub) send(node string, b *batch) {
	h.mu.Lock()
	delete(h.batches, node)
	h.mu.Unlock()

	ctx, cancel := context.WithDeadline(context.Background(), b.deadline)
	defer cancel()
	execute(ctx, b.pipe)
	close(b.done)
}
