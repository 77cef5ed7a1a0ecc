package health

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distkit/distkit/internal/timer"
)

// watchEvery is the interval at which a Watchdog checks its calls.
const watchEvery = 50 * time.Millisecond

// Watchdog detects overdue calls that run on their callers' goroutines. It checks all of them with
// one timer, because a timer per call would cost as much as the read itself.
type Watchdog struct {
	// Monitor determines when a call is overdue. Set it before use.
	Monitor *Monitor

	armed  atomic.Bool // whether a check is scheduled
	shards [16]shard
}

// shard is a linked list of watched calls. Sharding reduces lock contention.
type shard struct {
	sync.Mutex
	first *Watch
	_     [48]byte // pads the shard to a cache line
}

// Watch is the list entry for a watched call. It is guarded by its shard's lock.
type Watch struct {
	Sent Timestamp

	call       Call // nil once the call is reported overdue or unwatched
	shard      *shard
	prev, next *Watch
	timer      *timer.Timer // set only if the deadline is too close to rely on the periodic check
}

// Call is notified when a watched call becomes overdue.
type Call interface {
	// Overdue is called at most once, and not after Unwatch has returned. It must not block.
	Overdue()
}

// Watch starts watching a call that is about to be sent, using w as its list entry. If deadline is
// nonzero, the call is overdue no later than halfway to it.
func (d *Watchdog) Watch(w *Watch, call Call, deadline time.Time) {
	s := &d.shards[rand.Uint32()%uint32(len(d.shards))]
	w.Sent = Now()
	w.call = call
	w.shard = s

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
	if half := w.Sent.Until(deadline) / 2; half < d.Monitor.OverdueAfter()+watchEvery {
		w.timer = timer.AfterFunc(half, func() {
			s.Lock()
			defer s.Unlock()
			w.reportOverdue()
		})
	}
}

// Unwatch stops watching the call.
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
	w.call = nil
	w.prev, w.next = nil, nil
	w.shard.Unlock()
}

// reportOverdue calls Call.Overdue at most once. The shard's lock must be held.
func (w *Watch) reportOverdue() {
	if w.call != nil {
		w.call.Overdue()
		w.call = nil
	}
}

// arm schedules a check, unless one is pending.
func (d *Watchdog) arm() {
	if d.armed.CompareAndSwap(false, true) {
		time.AfterFunc(watchEvery, d.check)
	}
}

// check reports overdue calls and reschedules itself while any call is being watched. It clears
// armed before scanning, so that a new call that the scan misses arms the timer itself.
func (d *Watchdog) check() {
	d.armed.Store(false)
	overdueAfter := d.Monitor.OverdueAfter()
	for i := range d.shards {
		s := &d.shards[i]
		s.Lock()
		for w := s.first; w != nil; w = w.next {
			d.arm()
			if w.Sent.Since() >= overdueAfter {
				w.reportOverdue()
			}
		}
		s.Unlock()
	}
}
