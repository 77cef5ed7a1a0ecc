package ring

import (
	"sync/atomic"

	"github.com/distkit/distkit/internal/invariants"
	"github.com/distkit/distkit/internal/nocopy"
)

// Live holds a ring that you can replace while others read it. Readers call Load, which
// is one atomic read, and keep the result for as long as they need a consistent view.
// Writers never wait for them. All methods are safe for concurrent use.
//
// If a change moves data, publish it in three steps: make the next ring from the
// current one, copy the data that [Moves] lists, then call CompareAndSwap. Until then,
// a write needs the consent of the old owners and the new ones.
//
// The zero Live holds an empty [Ring] with the default options. Do not copy a Live.
type Live struct {
	NoEncoding nocopy.Hidden // makes encoders return an error instead of {}

	ring atomic.Pointer[Ring]
}

// NewLive returns a Live that holds r, or an empty ring if r is nil.
func NewLive(r *Ring) *Live {
	l := new(Live)
	l.CompareAndSwap(nil, r)
	return l
}

// noRing is the ring of a zero Live.
var noRing = new(Ring)

// Load returns the current ring.
func (l *Live) Load() *Ring {
	if r := l.ring.Load(); r != nil {
		return r
	}
	return noRing
}

// CompareAndSwap replaces the current ring with next if the current ring is old, and
// reports whether it did. It compares pointers. A nil next stands for an empty ring.
func (l *Live) CompareAndSwap(old, next *Ring) bool {
	// The empty ring is always stored as nil, so that what Load returns matches it.
	if old == noRing {
		old = nil
	}
	if next == noRing {
		next = nil
	}
	if invariants.Enabled && next != nil {
		invariants.Check("ring.Live", next.checkInvariants()) // detects changes since the ring was made
	}
	return l.ring.CompareAndSwap(old, next)
}

// Add adds nodes to the current ring, as [Ring.Add] does. Concurrent changes are not
// lost: if another writer was faster, Add repeats its change on the new ring.
func (l *Live) Add(nodes ...Node) error {
	return l.change(func(r *Ring) (*Ring, error) { return r.Add(nodes...) })
}

// Set replaces the nodes of the current ring, as [Ring.Set] does.
func (l *Live) Set(nodes ...Node) error {
	return l.change(func(r *Ring) (*Ring, error) { return r.Set(nodes...) })
}

// Remove removes nodes from the current ring, as [Ring.Remove] does.
func (l *Live) Remove(ids ...string) error {
	return l.change(func(r *Ring) (*Ring, error) { return r.Remove(ids...) })
}

// Update changes the weights and zones of nodes, as [Ring.Update] does.
func (l *Live) Update(nodes ...Node) error {
	return l.change(func(r *Ring) (*Ring, error) { return r.Update(nodes...) })
}

func (l *Live) change(f func(*Ring) (*Ring, error)) error {
	for {
		old := l.Load()
		from := old
		if from.cfg.virtual == 0 { // a zero Ring
			var err error
			if from, err = New(nil); err != nil {
				return err
			}
		}
		next, err := f(from)
		if err != nil {
			return err
		}
		if l.CompareAndSwap(old, next) {
			return nil
		}
	}
}
