package redislru

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/distkit/distkit/lru"
)

// outbox sends invalidations, and retries those that fail until Redis has them.
type outbox struct {
	server   *server
	onError  func(error)
	follower *follower
	queued   chan struct{}
	retrying sync.Mutex // held during a retry

	mu           sync.Mutex
	unsent       map[string]uint64 // keys, with the number of their last failure
	all          uint64            // the same for an invalidation of all keys, or 0
	failures     uint64
	cause        error         // the error of the last attempt; while it is set, callers do not wait for Redis
	progress     chan struct{} // closed and replaced when a retry succeeds
	sent, failed uint64
}

// maxUnsent is the number of unsent keys from which they are invalidated as all keys. Readers would
// not find more in the log anyway.
const maxUnsent = logLength

func newOutbox(s *server, f *follower, onError func(error)) *outbox {
	return &outbox{
		server: s, onError: onError, follower: f,
		queued: make(chan struct{}, 1), unsent: map[string]uint64{}, progress: make(chan struct{}),
	}
}

func (o *outbox) send(ctx context.Context, keys []string) error {
	if len(keys) > maxUnsent {
		return o.sendAll(ctx)
	}
	return o.try(uint64(len(keys)), func() error { return o.announce(ctx, keys) }, func() {
		for _, key := range keys {
			o.unsent[key] = o.failures
		}
		if len(o.unsent) > maxUnsent {
			o.queueAll()
		}
	})
}

// announce sends keys. If a master acknowledges them and loses them, the follower begins a new epoch
// when it meets the next master. That covers only what was acknowledged before.
func (o *outbox) announce(ctx context.Context, keys []string) error {
	_, before := o.follower.position()
	err := o.server.announce(ctx, keys)
	if _, after := o.follower.position(); err == nil && after != before {
		return fmt.Errorf("%w: the master has changed", ErrUnavailable)
	}
	return err
}

func (o *outbox) sendAll(ctx context.Context) error {
	return o.try(1, func() error { return o.follower.restart(ctx) }, o.queueAll)
}

func (o *outbox) queueAll() {
	o.all = o.failures
	clear(o.unsent)
}

// try sends n invalidations, unless the last attempt has failed. If they are not sent, it calls
// queue with mu held.
func (o *outbox) try(n uint64, send func() error, queue func()) error {
	if o.server.life.Err() != nil {
		return lru.ErrClosed
	}
	o.mu.Lock()
	err := o.cause
	o.mu.Unlock()
	if err == nil {
		err = send()
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if err == nil {
		o.sent += n
		return nil
	}
	o.failed += n
	o.failures++
	o.cause = err
	queue()
	notify(o.queued)
	return err
}

// empty reports whether Redis has every invalidation of this process.
func (o *outbox) empty() bool {
	_, _, unsent := o.stats()
	return unsent == 0
}

func (o *outbox) retry() {
	life := o.server.life
	for sleep(life, maxDuration, o.queued) {
		for err := o.resend(life); err != nil && sleep(life, retryEvery, nil); err = o.resend(life) {
			o.onError(err)
		}
	}
}

// resend makes one attempt to send what is queued.
func (o *outbox) resend(ctx context.Context) (err error) {
	o.retrying.Lock()
	defer o.retrying.Unlock()
	o.mu.Lock()
	keys, all, upTo := slices.Collect(maps.Keys(o.unsent)), o.all != 0, o.failures
	o.mu.Unlock()
	n := uint64(len(keys))
	switch {
	case all:
		n, err = n+1, o.follower.restart(ctx)
	case n > 0:
		err = o.announce(ctx, keys)
		if err != nil && o.server.sharded {
			// One node that hangs must not keep the keys of the others out of the log.
			_ = o.server.call(ctx, o.server.timeout, func(ctx context.Context) error { return o.server.appendLog(ctx, keys, nil) })
		}
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.cause = err
	if err != nil {
		return err
	}
	o.sent += n
	maps.DeleteFunc(o.unsent, func(_ string, failure uint64) bool { return failure <= upTo })
	if o.all <= upTo {
		o.all = 0
	}
	close(o.progress)
	o.progress = make(chan struct{})
	return nil
}

func (o *outbox) flush(ctx context.Context) error {
	// The first retry that ends may have begun before this call. The second one has not.
	for range 2 {
		o.mu.Lock()
		progress, empty := o.progress, len(o.unsent) == 0 && o.all == 0
		o.mu.Unlock()
		if empty {
			return nil
		}
		select {
		case <-progress:
		case <-ctx.Done():
			return o.lost(ctx.Err())
		case <-o.server.life.Done():
			return o.lost(lru.ErrClosed)
		}
	}
	return nil
}

func (o *outbox) close(ctx context.Context) error {
	if o.empty() || o.resend(ctx) == nil {
		return nil
	}
	return o.lost(nil)
}

// lost returns the error for invalidations that a caller has given up waiting for.
func (o *outbox) lost(why error) error {
	_, _, unsent := o.stats()
	o.mu.Lock()
	defer o.mu.Unlock()
	return errors.Join(fmt.Errorf("redislru: unsent invalidations: %d: %w", unsent, cmp.Or(o.cause, ErrUnavailable)), why)
}

func (o *outbox) stats() (sent, failed, unsent uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.sent, o.failed, uint64(len(o.unsent)) + min(o.all, 1)
}
