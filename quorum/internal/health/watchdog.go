package health

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"
)

const watchEvery = 50 * time.Millisecond

// Watchdog finds overdue calls that run on the goroutines of their callers. A timer for each
// call would cost as much as the read itself, so one timer checks all of them.
type Watchdog struct {
	// Monitor says when a call is overdue. Set it before use.
	Monitor *Monitor

	armed  atomic.Bool
	shards [16]shard
}

type shard struct {
	sync.Mutex
	first *Watch
	_     [48]byte // a cache line for each
}

// Watch is a call in the list of its shard, whose lock guards it.
type Watch struct {
	Sent Moment

	call       Call // nil once it was overdue or has ended
	shard      *shard
	prev, next *Watch
	timer      *time.Timer // only if the call cannot wait for the common one
}

// Call is a call that can be watched.
type Call interface {
	// Overdue is called at most once, and not after Unwatch has returned. It must not block.
	Overdue()
}

// Watch begins to watch a call that is sent now. If it has a deadline, it is overdue after
// half of its time at the latest.
func (d *Watchdog) Watch(w *Watch, call Call, deadline time.Time) {
	s := &d.shards[rand.Uint32()%uint32(len(d.shards))]
	w.Sent, w.call, w.shard = Now(), call, s
	s.Lock()
	w.next = s.first
	if w.next != nil {
		w.next.prev = w
	}
	s.first = w
	s.Unlock()
	if !d.armed.Load() {
		d.arm()
	}
	if deadline.IsZero() {
		return
	}
	if half := w.Sent.Until(deadline) / 2; half < d.Monitor.Patience()+watchEvery {
		w.timer = time.AfterFunc(half, func() {
			s.Lock()
			defer s.Unlock()
			w.bark()
		})
	}
}

// Unwatch ends the watch.
func (w *Watch) Unwatch() {
	if w.timer != nil {
		w.timer.Stop()
	}
	w.shard.Lock()
	if w.next != nil {
		w.next.prev = w.prev
	}
	if w.prev != nil {
		w.prev.next = w.next
	} else {
		w.shard.first = w.next
	}
	w.call, w.prev, w.next = nil, nil, nil
	w.shard.Unlock()
}

func (w *Watch) bark() {
	if w.call != nil {
		w.call.Overdue()
		w.call = nil
	}
}

func (d *Watchdog) arm() {
	if d.armed.CompareAndSwap(false, true) {
		time.AfterFunc(watchEvery, d.look)
	}
}

// look reports the calls that are overdue, and runs again while calls are in progress. It
// disarms first, so that a call that it does not see arms the timer itself.
func (d *Watchdog) look() {
	d.armed.Store(false)
	patience := d.Monitor.Patience()
	for i := range d.shards {
		s := &d.shards[i]
		s.Lock()
		for w := s.first; w != nil; w = w.next {
			d.arm()
			if w.Sent.Since() >= patience {
				w.bark()
			}
		}
		s.Unlock()
	}
}
