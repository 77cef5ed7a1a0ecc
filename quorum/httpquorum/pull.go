package httpquorum

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distkit/distkit/internal/codec"
	"github.com/distkit/distkit/internal/errlog"
	"github.com/distkit/distkit/internal/sleep"
	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/quorum/internal/httpcall"
	"github.com/distkit/distkit/ring"
)

const (
	maxRanges = 4096 // per comparison, so that they fill a quarter of maxComparison
	maxPuts   = 8

	errNoAntiEntropy = errlog.Text("it lacks WithAntiEntropy, or runs an older release")
	errRowTooLarge   = errlog.Text("a row exceeds the client's WithMaxValue")
	errRowNotIndexed = errlog.Text("its Index.Key finds no key for an entry in its tree, or one that the ring hashes differently")
)

// A puller copies rows from the other members during one epoch.
type puller struct {
	*replica
	*epoch
	client *Client
	every  time.Duration
	final  time.Time // pulls that begin at or after this time can end the refill
	wide   bool      // pulls cover all of this node's ranges, and not only those shared with the peer

	turn            chan struct{} // held while pulling from a peer, and guards the next field
	putFailingSince time.Time     // zero unless the last batch failed
}

// pull copies the rows in ranges that differ on peer. It returns nil only if it has missed none.
func (p *puller) pull(ctx context.Context, peer string, ranges []ring.Range) error {
	const probe, full = true, false
	if positions, done, err := p.compare(ctx, peer, ranges, probe); err != nil || done && len(positions) == 0 {
		return err
	}

	// Take turns in a random order, so that each row is copied once, and not always from the same peer.
	sleep.For(ctx, rand.N(20*time.Millisecond))
	select {
	case p.turn <- struct{}{}:
		defer func() { <-p.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	positions, _, err := p.compare(ctx, peer, ranges, full)
	// A row that always fails must not always come before the same others.
	rand.Shuffle(len(positions), func(i, j int) { positions[i], positions[j] = positions[j], positions[i] })
	return errors.Join(err, p.copyRows(ctx, peer, positions))
}

// compare returns the positions at which peer has a row that this node lacks or has another version of. It
// returns those that it has found even with an error. A probe gives up if it would need a second round trip.
func (p *puller) compare(ctx context.Context, peer string, ranges []ring.Range, probe bool) (positions []uint64, done bool, err error) {
	for chunk := range slices.Chunk(ranges, maxRanges) {
		session, err := p.snapshot(peer).Initiate(merkle.WithRanges(chunk...), merkle.WithMaxMessage(maxComparison))
		if err != nil {
			return positions, false, comparisonError(err)
		}
		var reply []byte
		for {
			request, done, err := session.Next(nil, reply)
			for d := range session.Diffs() {
				if d.HasRemote {
					positions = append(positions, d.Hash)
				}
			}
			if done {
				break
			}
			if err != nil || probe && reply != nil {
				return positions, false, comparisonError(err)
			}
			if reply, err = p.post(ctx, peer, opCompare, request); err != nil {
				return positions, false, err
			}
		}
	}
	return positions, true, nil
}

func (p *puller) snapshot(peer string) *merkle.Tree {
	defer p.watch(peer, "Index.Snapshot").Stop()
	return p.index.Snapshot()
}

// copyRows stores peer's rows at positions. It continues after a row that is too large or badly indexed,
// but then returns an error. If the row was merely deleted, the next pull does not ask for it.
func (p *puller) copyRows(ctx context.Context, peer string, positions []uint64) (skipped error) {
	for len(positions) > 0 {
		batch := positions[:min(len(positions), maxRows)]
		reply, err := p.post(ctx, peer, opRows, codec.AppendWords(nil, batch))
		if errors.Is(err, httpcall.ErrTooLarge) { // only a reply with a single row exceeds maxMessage
			positions, skipped = positions[1:], errRowTooLarge
			continue
		} else if err != nil {
			return err
		}
		rows, err := parseRows(reply, len(batch))
		if err != nil {
			return err
		}
		for i, row := range rows {
			if row.key == nil || p.ring.Hash(row.key) != batch[i] {
				rows[i].value, skipped = nil, errRowNotIndexed
			}
		}
		began := time.Now()
		if err := p.putAll(ctx, peer, rows); err != nil {
			if err = because("this node's Store.Put failed", err); ctx.Err() == nil && time.Since(began) >= p.patience {
				p.logFailure(peer, err) // follow would wait for a second failure
			}
			// Keep the turn while backing off, because the other peers' rows would fail too.
			p.putFailingSince = cmp.Or(p.putFailingSince, time.Now())
			sleep.For(ctx, min(max(time.Since(p.putFailingSince)/2, time.Second), maxBackoff))
			return err
		}
		positions, p.putFailingSince = positions[len(rows):], time.Time{}
	}
	return skipped
}

// putAll stores rows concurrently. A store that fails may only be busy, so putAll then continues with one row at a
// time, until a row times out or keeps failing.
func (p *puller) putAll(ctx context.Context, peer string, rows []row) error {
	var failed atomic.Bool
	var workers sync.WaitGroup
	for first := range min(maxPuts, len(rows)) {
		workers.Go(func() {
			for i := first; i < len(rows) && !failed.Load(); i += maxPuts {
				if p.putWithRetries(ctx, peer, &rows[i], 0) != nil {
					failed.Store(true)
				}
			}
		})
	}
	workers.Wait()

	for i := range rows {
		if err := p.putWithRetries(ctx, peer, &rows[i], 10*time.Millisecond, 100*time.Millisecond, time.Second); err != nil {
			return err
		}
	}
	return nil
}

// putWithRetries stores r, if it has a value, and then clears that value. It retries after each pause, unless a
// call has used its whole timeout.
func (p *puller) putWithRetries(ctx context.Context, peer string, r *row, pauses ...time.Duration) error {
	for ; r.value != nil && ctx.Err() == nil; pauses = pauses[1:] {
		began := time.Now()
		err := p.guard(func() error { return p.put(ctx, peer, *r) })
		if err == nil {
			r.value = nil
			break
		}
		if len(pauses) == 0 || time.Since(began) >= p.handler.timeout {
			return err
		}
		sleep.For(ctx, pauses[0])
	}
	return ctx.Err()
}

func (p *puller) put(ctx context.Context, peer string, r row) error {
	defer p.watch(peer, "Store.Put").Stop()
	ctx, cancel := context.WithTimeout(ctx, p.handler.timeout)
	defer cancel()
	err := p.handler.store.Put(ctx, string(r.key), slices.Clone(r.value)) // a store that keeps it must not pin the reply
	if deadline, _ := ctx.Deadline(); err != nil && !time.Now().Before(deadline) {
		err = errors.Join(context.DeadlineExceeded, err) // a socket can notice the deadline before ctx does
	}
	// A store may mark every unknown error as permanent, but a timeout says nothing about the row.
	if quorum.IsPermanent(err) && ctx.Err() == nil && !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, os.ErrDeadlineExceeded) {
		errlog.Print(p.source, "repair skipped a row that the store rejected", err)
		return nil
	}
	return err
}

// post sends a request to peer, notes whether the peer is marked, and returns the rest of the reply.
func (p *puller) post(ctx context.Context, peer, op string, request []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, p.client.timeout)
	defer cancel()
	reply, err := p.client.call(ctx, http.MethodPost, quorum.Target{Node: peer, Owner: peer}, op, request)
	status, _ := errors.AsType[*StatusError](err)
	switch {
	case status != nil && !errors.Is(err, ErrForeignAnswer) && (status.Code == http.StatusBadRequest || status.Code == http.StatusMisdirectedRequest):
		return nil, errNoAntiEntropy // an older release omits a POST's body from its checksum, and so responds with 421
	case err != nil:
		return nil, err
	case len(reply) == 0 || reply[0] > replyMarked:
		return nil, errMalformed
	case reply[0] == replyMarked && p.marked:
		p.markedPeers.Store(peer, true)
		p.mustWiden.Store(true)
	}
	return reply[1:], nil
}

// guard converts a panic in f to an error. A row that causes one would otherwise crash the node at every start.
func (p *puller) guard(f func() error) (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = errlog.Text("panic")
			errlog.Print(p.source, "repair panicked", errlog.Recovered(v))
		}
	}()
	return f()
}
