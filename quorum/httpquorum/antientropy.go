package httpquorum

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/distkit/distkit/internal/errlog"
	"github.com/distkit/distkit/internal/sleep"
	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/quorum/internal/syncdir"
	"github.com/distkit/distkit/ring"
)

// Index lists a [Store]'s rows, including tombstones, for [WithAntiEntropy].
//
// Create a tree with [merkle.NewTree], and add all the rows before calling [NewHandler]. In Store.Put, once the row is
// durable and before returning, call [merkle.Tree.PutString] with the value that the store now holds, or with a version
// that identifies it. Do so even if the store kept its old value, but not after an error. Update a key's entry in the
// order in which its writes took effect, and delete it when you purge the row.
//
// Keys with the same position are repaired as one row, so give the ring and the tree a secret if untrusted
// clients choose the keys.
type Index interface {
	// Snapshot returns a [merkle.Tree.Snapshot] with an entry for each row. Take it under the lock that
	// guards the tree. If the ring has a secret, the tree needs the same one.
	Snapshot() *merkle.Tree
	// Key returns the key of the row at position, which is the key's [ring.Ring.HashString]. ok is false
	// if there is no such row. Store each row's position, as in an indexed column; it does not depend on the nodes.
	Key(ctx context.Context, position uint64) (key string, ok bool, err error)
}

// WithAntiEntropy lets a [Handler] repair its replica, and keeps an empty replica from answering reads. While the
// marker file at path exists, the node accepts writes, but responds to a read with status 503 until it has copied
// the key from all the other owners. NewHandler creates the marker if index is empty, so a new cluster serves a
// key's reads only once all of its owners have started.
//
// Pass this option on every node, run [AntiEntropy], and call NewHandler before the store accepts any row. A key's
// owners must be the first n nodes, at least 2, that r's AppendOwnersString returns. Put path in a durable
// directory, such as the store's. Create an empty file there before starting a node from a backup, and delete it
// if you have copied the node's rows by other means. r may be empty at first, as it is until gossip starts.
//
// With R + W > N, W >= 2 and no sloppy quorum, you can then add empty nodes, or replace one disk whenever
// [Handler.Settled] is true on every node. Some ring options, such as [ring.WithTolerance], rule out adding nodes
// this way, and so does giving only some nodes a zone. For the guarantee and its limits, see
// https://github.com/distkit/distkit/blob/main/docs/quorum.md#repair-replicas.
func WithAntiEntropy(index Index, r *ring.Live, n int, path string) Option {
	return func(cfg *config) {
		cfg.newRepairer = new(func(h *Handler) (repairer, error) { return newReplica(h, index, r, n, path) })
		cfg.given.Note(optAntiEntropy)
		if index == nil || r == nil {
			cfg.given.Fail("index is %T and ring is %p, want both to be non-nil", index, r)
		} else if n < 2 {
			cfg.given.Fail("replica count n is %d, want at least 2", n)
		}
	}
}

// Settled reports whether the [WithAntiEntropy] marker is absent, which is always so without that option.
// [AntiEntropy] removes the marker once the replica has all its rows, at least 30 seconds after its start and
// after the last ring change. Do not make gossip or replica traffic wait for Settled, which depends on both.
func (h *Handler) Settled() bool { return h.repairer == nil || h.repairer.settled() }

// AntiEntropy repairs h's replica until ctx is done. It pulls the rows that differ from each node that shares
// keys with it, and passes them to Store.Put, up to eight at a time. It does so at its start and at each ring
// change, again 30 seconds after either, and at each interval, for which a minute suits most stores.
//
// Give c a [WithMaxValue] that fits every row, or h cannot settle.
//
// It retries failures with backoff, and logs them after ten seconds if h has not settled, or else after five
// minutes. It skips and logs a row that Put rejects as permanent, so until h has settled, Put must not reject a row
// for being old.
//
// AntiEntropy returns nil once ctx is done and its calls have returned. It returns an error immediately if h
// lacks [WithAntiEntropy] or every is not positive.
func AntiEntropy(ctx context.Context, c *Client, h *Handler, every time.Duration) error {
	switch {
	case c == nil || c.url == nil:
		return errors.New("httpquorum: AntiEntropy needs a client from NewClient")
	case h == nil || h.repairer == nil:
		return errors.New("httpquorum: AntiEntropy needs a handler with WithAntiEntropy")
	case every <= 0:
		return fmt.Errorf("httpquorum: anti-entropy interval is %v, want more than 0", every)
	}
	r := h.repairer.(*replica)
	for ctx.Err() == nil {
		p := &puller{replica: r, epoch: r.current(), client: c, every: every, turn: make(chan struct{}, 1)}
		p.run(ctx)
	}
	return nil
}

const (
	settleTime = 30 * time.Second // for writes in flight, or routed by an earlier ring, to reach their replicas
	stuckTime  = 10 * time.Second // how long a refill can fail before that is logged
	maxBackoff = 30 * time.Second
)

// run pulls from the members until the epoch ends or the pulls must widen. It removes the marker when the refill
// is complete.
func (p *puller) run(ctx context.Context) {
	p.final, p.wide = time.Now().Add(settleTime), p.mustWiden.Load()
	var followers sync.WaitGroup
	defer followers.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	p.pulling.Store(true)
	for _, peer := range p.peers {
		followers.Go(func() { p.follow(ctx, peer) })
	}
	for sleep.For(ctx, pollInterval) && p.current() == p.epoch && p.wide == p.mustWiden.Load() {
		if p.marked && p.ringErr == nil && p.hasPulled(p.peers, p.final) {
			if err := cmp.Or(os.Remove(p.path), syncdir.Sync(filepath.Dir(p.path))); err != nil && !errors.Is(err, os.ErrNotExist) {
				p.logStuck(because("cannot remove the marker", err))
			}
		}
	}
}

// follow pulls from one peer on its own schedule, so that a peer that hangs or fails delays no other.
func (p *puller) follow(ctx context.Context, peer string) {
	ranges := slices.Collect(p.ring.SharedRanges(p.self, peer, p.n))
	if p.wide {
		ranges = slices.Collect(p.ring.Ranges(p.self, p.n))
	}
	var next, failingSince time.Time
	for sleep.For(ctx, time.Until(next)) {
		began := time.Now()
		next = began.Add(p.every)
		if began.Before(p.final) && p.final.Before(next) {
			next = p.final
		}
		if err := p.guard(func() error { return p.pull(ctx, peer, ranges) }); err == nil {
			failingSince = time.Time{}
			p.pulls.Store(peer, completePull{began: began, wide: p.wide})
		} else if ctx.Err() == nil {
			failingSince = cmp.Or(failingSince, time.Now().Add(-min(time.Since(began), p.client.timeout))) // the failed call's start
			if time.Since(failingSince) >= p.patience {
				p.logFailure(peer, err)
			}
			next = time.Now().Add(min(max(time.Since(failingSince)/10, pollInterval), maxBackoff, p.every))
		}
	}
}

// logFailure logs why pulls from peer have made no progress.
func (p *puller) logFailure(peer string, err error) {
	if err = because(fmt.Sprintf("pulling from %.100q", peer), err); p.marked {
		p.logStuck(err)
	} else {
		errlog.Print(p.source, "repair keeps failing", err)
	}
}

// watch logs a call to this node's store unless the timer is stopped in time, since a call that hangs fails no pull.
func (p *puller) watch(peer, call string) *time.Timer {
	return time.AfterFunc(p.patience, func() { p.logFailure(peer, errlog.Text("this node's "+call+" has not returned")) })
}

// because adds context to err in a form that the log prints.
func because(what string, err error) error { return fmt.Errorf("%w: %w", errlog.Text(what), err) }
