package waitline

import (
	"container/list"
	"context"
	"hash/maphash"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distkit/distkit/ratelimit/internal/rule"
)

// waiter is a request that waits in a line.
type waiter struct {
	n         int64
	arrival   time.Time
	deadline  time.Time     // the last instant at which the request may ask the limiter
	notBefore time.Time     // the limiter would refuse it before, by its last answer
	turn      chan struct{} // receives a value when the request may ask the limiter

	// The lock of the line guards these.
	place *list.Element // nil until the request has joined
	asks  bool          // set with each value for turn, and cleared if the request must wait for another
}

// newWaiter returns the waiter for a limiter whose last answer took the time roundTrip.
func newWaiter(ctx context.Context, n int64, maxWait, roundTrip time.Duration) *waiter {
	w := &waiter{n: n, arrival: time.Now(), turn: make(chan struct{}, 1)}
	w.deadline = w.arrival.Add(min(maxWait, LongestWait))
	if end, ok := ctx.Deadline(); ok {
		// In an overload each turn comes at the last moment. Without time for the answer, the store would
		// charge all events to requests that have ended.
		if last := end.Add(-2*roundTrip - 1); last.Before(w.deadline) {
			w.deadline = last
		}
	}
	return w
}

// hasTimeFor reports whether w may wait that long from now on.
func (w *waiter) hasTimeFor(wait time.Duration) bool { return wait <= time.Until(w.deadline) }

// forecast tells when the events in a line may pass, by the last refusal.
type forecast struct {
	refusal Decision
	pace    Pace
	due     time.Time // when the refused events may pass
	events  float64   // how many events of the line may pass at that time; negative once more have passed
}

// newForecast returns the forecast after d has refused n events of key.
func (lim *Limiter) newForecast(key string, n int64, d Decision) forecast {
	p := lim.Source.Pace(key, n, d.Result)
	return forecast{refusal: d, pace: p, due: time.Now().Add(d.Result.RetryAfter), events: float64(max(n, p.Batch))}
}

// line holds the requests of one key that wait for one limiter.
type line struct {
	id    lineID
	users int // calls of Wait that have found the line; the lock of its shard guards this

	roundTrip atomic.Int64 // nanoseconds that the last answer of the limiter took

	mu       sync.Mutex
	waiters  list.List // in the order of arrival
	events   float64   // the sum of their costs, which could overflow an integer
	forecast forecast
}

// refusal returns the answer for w if it does not wait. RetryAfter is the time until its turn, if
// nobody in the line gives up.
func (l *line) refusal(w *waiter) Decision {
	l.mu.Lock()
	defer l.mu.Unlock()
	events := l.events
	if w.place == nil {
		events += float64(w.n)
	} else if w.place == l.waiters.Front() {
		events = float64(w.n)
	}
	f := &l.forecast
	wait := max(0, time.Until(f.due)+f.pace.TimeFor(events-f.events))

	d := f.refusal
	d.Result.Remaining = 0
	d.Result.RetryAfter = wait
	if d.Result.ResetAfter != rule.Never {
		d.Result.ResetAfter = wait + f.pace.TimeFor(float64(d.Result.Limit-max(w.n, f.pace.Batch)))
	}
	return d
}

// join puts w at the end of the line.
func (l *line) join(w *waiter) {
	l.mu.Lock()
	defer l.mu.Unlock()
	w.place = l.waiters.PushBack(w)
	l.events += float64(w.n)
	if w.place != l.waiters.Front() { // by its turn, the limit may be another than the one that refused it
		w.notBefore = time.Time{}
	}
	l.wake(0)
}

// leave removes w after the decision d. The limiter has spare events left.
func (l *line) leave(w *waiter, d Decision, spare float64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiters.Remove(w.place)
	l.events -= float64(w.n)
	if d.Result.Allowed {
		l.forecast.events -= float64(w.n)
	}
	// After a raise of the limit nobody is refused, and the old pace would predict ever longer waits.
	if spare > 0 && l.forecast.pace.Batch == 1 {
		l.forecast.due = time.Now()
		l.forecast.events = spare
	}
	l.wake(spare)
}

// wake gives a turn to the first request, and to all that spare events suffice for. The caller holds
// the lock.
func (l *line) wake(spare float64) {
	for e := l.waiters.Front(); e != nil; e = e.Next() {
		w := e.Value.(*waiter)
		spare -= float64(w.n)
		if spare < 0 && e != l.waiters.Front() {
			return
		}
		if !w.asks {
			w.asks = true
			w.turn <- struct{}{}
		}
	}
}

// overdue returns how long ago the events of the last refusal became available. It is negative before.
func (l *line) overdue() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Since(l.forecast.due)
}

// expect replaces the forecast.
func (l *line) expect(f forecast) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.forecast = f
}

// refused records that the limiter has refused w. The first in line keeps its turn, and any other
// request has to wait for the next one.
func (l *line) refused(w *waiter, f forecast) (isFirst bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	isFirst = w.place == l.waiters.Front()
	w.asks = isFirst
	if isFirst {
		l.forecast = f
	}
	return isFirst
}

// lineID identifies a line in the process.
type lineID struct {
	owner any // see Limiter.Owner
	key   string
}

// shard holds some of the lines. A line exists only while it has users.
type shard struct {
	mu    sync.Mutex
	lines map[lineID]*line
	_     [48]byte // fills the cache line
}

var (
	shards [64]shard
	seed   = maphash.MakeSeed()
)

func shardOf(id lineID) *shard { return &shards[maphash.String(seed, id.key)%uint64(len(shards))] }

// findLine returns the line of id, which the caller must release, or nil if nobody waits.
func findLine(id lineID) *line {
	s := shardOf(id)
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.lines[id]
	if l != nil {
		l.users++
	}
	return l
}

// Exists reports whether requests of key wait for the limiter with that Owner.
func Exists(owner any, key string) bool {
	l := findLine(lineID{owner: owner, key: key})
	if l != nil {
		l.release()
	}
	return l != nil
}

// openLine is findLine, but makes a line with the forecast f if there is none.
func openLine(id lineID, f forecast) *line {
	s := shardOf(id)
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.lines[id]
	if l == nil {
		if s.lines == nil {
			s.lines = map[lineID]*line{}
		}
		l = &line{id: id, forecast: f}
		s.lines[id] = l
	}
	l.users++
	return l
}

// release forgets l if the caller was its last user.
func (l *line) release() {
	s := shardOf(l.id)
	s.mu.Lock()
	defer s.mu.Unlock()
	l.users--
	if l.users == 0 {
		delete(s.lines, l.id)
	}
	if len(s.lines) == 0 {
		s.lines = nil // a map never shrinks
	}
}

// Lines returns the number of lines in the process, and the number of shards that hold memory for
// lines. Tests use it.
func Lines() (lines, maps int) {
	for i := range shards {
		s := &shards[i]
		s.mu.Lock()
		lines += len(s.lines)
		if s.lines != nil {
			maps++
		}
		s.mu.Unlock()
	}
	return lines, maps
}
