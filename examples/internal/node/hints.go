package node

// Shows distkit/quorum/hints: a node keeps the writes that other nodes missed while they were
// down.

import (
	"context"
	"log"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distkit/distkit/examples/internal/storage"
	"github.com/distkit/distkit/quorum/hints"
)

// handoff stores hints in a log on disk. An index has the merged versions of each copy, so
// that this node can answer reads for an owner that is down. The index has every hint of the log,
// and is read again for an owner when the log has deleted some.
type handoff struct {
	log  *hints.Log
	rate float64 // hints per second that are sent to an owner that is back
	now  func() time.Time

	storing sync.RWMutex       // held for reading while a hint is in the log and not yet in the index
	expired sync.Map           // its keys are the owners whose old hints a full log has deleted
	mu      sync.Mutex         // guards held
	held    map[string]copySet // the index, by owner
	done    sync.WaitGroup     // counts the goroutines of drain
}

// refusals is the number of attempts after which a hint that its owner refuses is dropped.
const refusals = 100

func openHandoff(dir string, fsync storage.Fsync, rate float64, member func(name string) bool, now func() time.Time) (_ *handoff, err error) {
	h := &handoff{rate: rate, now: now, held: map[string]copySet{}}
	opts := []hints.Option{
		hints.WithKnownOwner(member),
		hints.WithExpired(func(owner string, _ int) { h.expired.Store(owner, true) }),
	}
	if fsync == storage.FsyncOff {
		opts = append(opts, hints.WithSync(-1))
	}
	h.log, err = hints.Open(dir, opts...)
	if err != nil {
		return nil, err
	}
	for _, owner := range h.log.Owners() {
		h.reindex(owner)
	}
	return h, nil
}

// reindex replaces the index for an owner by what the log has.
func (h *handoff) reindex(owner string) {
	h.storing.Lock()
	defer h.storing.Unlock()
	held := copySet{}
	for hint := range h.log.Pending(owner) {
		v, _ := DecodeVersions(hint.Value) // the owner refuses what is damaged, and then drain logs it
		held[hint.Key] = held[hint.Key].Merge(v)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.held[owner] = held
	if len(held) == 0 {
		delete(h.held, owner)
	}
}

// put stores v as a hint for owner.
func (h *handoff) put(owner, key string, v Versions) error {
	// The log may delete old hints to make room. Their owners are indexed again after the unlock.
	defer func() {
		for owner := range h.expired.Range {
			h.expired.Delete(owner)
			h.reindex(owner.(string))
		}
	}()
	h.storing.RLock()
	defer h.storing.RUnlock()
	value, err := encodeVersions(v)
	if err == nil {
		err = h.log.PutAt(h.now(), hints.Hint{Owner: owner, Key: key, Value: value})
	}
	if err != nil {
		return err
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	if h.held[owner] == nil {
		h.held[owner] = copySet{}
	}
	h.held[owner][key] = h.held[owner][key].Merge(v)
	return nil
}

// get returns the merged hints of key for owner.
func (h *handoff) get(owner, key string) Versions {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.held[owner][key]
}

// has reports whether there is a hint of key. It waits for hints that are being stored.
func (h *handoff) has(key string) bool {
	h.storing.Lock()
	defer h.storing.Unlock()
	for _, held := range h.held {
		if _, ok := held[key]; ok {
			return true
		}
	}
	return false
}

// keys returns the keys for which there are hints.
func (h *handoff) keys() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	all := copySet{}
	for _, held := range h.held {
		maps.Copy(all, held)
	}
	return all.keys()
}

// drain sends owner its hints in the background. The log allows one replay for an owner at a time.
// After an error the next round of gossip starts it again.
func (h *handoff) drain(ctx context.Context, owner string, send func(context.Context, hints.Hint) error) {
	h.done.Go(func() {
		var deleted atomic.Bool // the replay has deleted a hint from the log
		deliver := func(ctx context.Context, hint hints.Hint) error {
			err := send(ctx, hint)
			if err == nil {
				deleted.Store(true)
			}
			return err
		}
		giveUp := func(hint hints.Hint, err error) error {
			log.Printf("hint of %q for %s is dropped, and repair will send the copy: %v", hint.Key, owner, err)
			deleted.Store(true)
			return nil
		}
		_ = hints.ReplayAt(ctx, h.now(), h.log, owner, deliver, hints.WithRate(h.rate), hints.WithDeadLetters(refusals, giveUp))

		// The index must follow, because the tombstone of a key in it is never purged.
		if deleted.Load() {
			h.reindex(owner)
		}
	})
}

// drop deletes the hints for an owner.
func (h *handoff) drop(owner string) error {
	defer h.reindex(owner)
	_, err := h.log.Drop(owner)
	return err
}

// close waits for drain, whose context must be done, and closes the log.
func (h *handoff) close() error {
	h.done.Wait()
	return h.log.Close()
}
