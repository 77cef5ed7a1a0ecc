package writeback

import (
	"cmp"
	"fmt"

	"github.com/distkit/distkit/internal/invariants"
)

// unlock releases b.mu after a mutation. With the invariants build tag, it first validates the Buffer.
func (b *Buffer) unlock() {
	var err error
	if invariants.Enabled {
		err = b.checkInvariants()
	}
	b.mu.Unlock() // before any panic, so that a deferred Close does not hang
	if invariants.Enabled {
		invariants.Check("writeback.Buffer", err)
	}
}

// checkInvariants verifies the relations between the Buffer's fields, which hold whenever b.mu is
// free. The checks that visit every key are sampled in a large Buffer.
func (b *Buffer) checkInvariants() error {
	err := cmp.Or(b.checkSpace(), b.checkClose(), b.checkTimer())
	if err != nil || !b.sampler.Due(len(b.dirty)+len(b.overdue)) {
		return err
	}
	return cmp.Or(b.checkQueues(), b.checkEntries())
}

// checkSpace verifies that writers wait only for an open Buffer that is full. Limit is not a bound on
// the dirty keys, because a late save can make a key dirty again without a reservation.
func (b *Buffer) checkSpace() error {
	switch {
	case b.reserved < 0:
		return fmt.Errorf("%d reservations are outstanding, want at least 0", b.reserved)
	case len(b.waiters) > 0 && b.closed:
		return fmt.Errorf("%d writers wait for space after Close", len(b.waiters))
	case len(b.waiters) > 0 && !b.full():
		return fmt.Errorf("%d writers wait for space, but only %d of %d keys are dirty or reserved", len(b.waiters), len(b.dirty)+b.reserved, b.config.Limit)
	}
	return nil
}

// checkClose verifies that only a closed Buffer has any closing state, that saving continues while a
// Close call waits, and that the call is woken once nothing is left to save.
func (b *Buffer) checkClose() error {
	switch {
	case !b.closed && (b.closing != 0 || b.aborted || b.idle != nil):
		return fmt.Errorf("not closed, but closing is %d, aborted is %t and idle is %v", b.closing, b.aborted, b.idle)
	case b.aborted && b.closing != 0:
		return fmt.Errorf("saving is aborted while %d Close calls wait", b.closing)
	case b.idle != nil && len(b.dirty) == 0 && b.pool.Len() == 0:
		return fmt.Errorf("nothing is left to save, but %d Close calls were not woken", b.closing)
	}
	return nil
}

// checkTimer verifies that no queued key is forgotten. Unless saving is aborted, the timer fires by the
// time that a key is due or a pause ends, and a ready key waits only for a pause or a batch in flight.
func (b *Buffer) checkTimer() error {
	if b.aborted {
		if !b.next.IsZero() {
			return fmt.Errorf("saving is aborted, but the timer is set to %v", b.next)
		}
		return nil
	}
	paused := !b.pausedUntil.IsZero()
	if paused && (b.next.IsZero() || b.next.After(b.pausedUntil)) {
		return fmt.Errorf("the pause ends at %v, but the timer is set to %v", b.pausedUntil, b.next)
	}
	for i := range b.queues {
		switch q := &b.queues[i]; {
		case q.ready < 0 || q.ready > len(q.keys):
			return fmt.Errorf("queue %d counts %d ready keys among %d", i, q.ready, len(q.keys))
		case q.ready < len(q.keys) && (b.next.IsZero() || b.next.After(q.due)):
			return fmt.Errorf("queue %d is due at %v, but the timer is set to %v", i, q.due, b.next)
		case q.ready > 0 && !paused && b.pool.Len() == 0:
			return fmt.Errorf("queue %d has %d ready keys, but no batch is in flight", i, q.ready)
		}
	}
	return nil
}

// checkQueues verifies that each dirty key is either being saved or in exactly one queue, that the
// queues hold nothing else, and that their counts of slow keys are exact.
func (b *Buffer) checkQueues() error {
	queued := make(map[*entry]bool, len(b.dirty))
	for i := range b.queues {
		q := &b.queues[i]
		slow, readySlow := 0, 0
		for at, e := range q.keys {
			switch {
			case b.dirty[e.key] != e:
				return fmt.Errorf("key %v is in queue %d, but is not dirty", e.key, i)
			case e.saving != 0:
				return fmt.Errorf("key %v is in queue %d while it is being saved", e.key, i)
			case queued[e]:
				return fmt.Errorf("key %v is queued twice", e.key)
			}
			queued[e] = true
			if e.slow {
				slow++
			}
			if e.slow && at < q.ready {
				readySlow++
			}
		}
		if slow != q.slow || readySlow != q.readySlow {
			return fmt.Errorf("queue %d has %d slow keys, %d of them ready, but counts %d and %d", i, slow, readySlow, q.slow, q.readySlow)
		}
	}
	for key, e := range b.dirty {
		switch {
		case e.saving == 0 && !queued[e]:
			return fmt.Errorf("key %v is dirty, but is neither queued nor being saved", key)
		case e.saving != 0 && b.pool.Len() == 0:
			return fmt.Errorf("key %v is being saved, but no batch is in flight", key)
		}
	}
	return nil
}

// checkEntries verifies that no sequence number is ahead of its key's latest write, and that b.overdue
// holds the keys with overdue saves. A key in both maps must have a single entry, or a late save could
// not tell that it was superseded.
func (b *Buffer) checkEntries() error {
	for key, e := range b.dirty {
		switch {
		case e.saving > e.writes || e.puts > e.writes:
			return fmt.Errorf("key %v has %d writes, but %d puts and a save of write %d", key, e.writes, e.puts, e.saving)
		case e.overdue > 0 && b.overdue[key] != e:
			return fmt.Errorf("key %v has %d overdue saves, but its entry is not listed as overdue", key, e.overdue)
		}
		for _, w := range e.flushes {
			if w.write > e.writes {
				return fmt.Errorf("key %v has %d writes, but a flush waits for write %d", key, e.writes, w.write)
			}
		}
	}
	for key, e := range b.overdue {
		switch dirty := b.dirty[key]; {
		case e.overdue <= 0:
			return fmt.Errorf("key %v is listed as overdue, but has %d overdue saves", key, e.overdue)
		case dirty != nil && dirty != e:
			return fmt.Errorf("key %v has separate dirty and overdue entries", key)
		}
	}
	return nil
}
