package waitline

import (
	"time"

	"github.com/distkit/distkit/ratelimit/internal/rule"
)

// forecast tells when the events in a line may pass, by the last refusal.
type forecast struct {
	refusal Decision
	pace    Pace
	due     time.Time // when the refused events may pass
	events  float64   // how many events of the line may pass at that time; negative once more have passed

	leastEvents float64 // the same as events, if each caller of ratelimit.Wait counts as one event
}

// leastOf returns what is left of n events after the largest refund that a forecast expects.
func leastOf(n int64, isEstimate bool) float64 {
	if isEstimate {
		return 1
	}
	return float64(n)
}

// until returns the time until that many events have become available after due.
func (f *forecast) until(events float64) time.Duration {
	return time.Until(f.due) + f.pace.TimeFor(events)
}

// newForecast returns the forecast after d has refused n events of key.
func (lim *Limiter) newForecast(key string, n int64, d Decision) forecast {
	p := lim.Source.Pace(key, n, d.Result)
	return forecast{
		refusal:     d,
		pace:        p,
		due:         time.Now().Add(d.Result.RetryAfter),
		events:      float64(max(n, p.Batch)),
		leastEvents: max(leastOf(n, lim.Estimates), float64(p.Batch)),
	}
}

// refusal returns the answer for w if it does not wait. RetryAfter is the time until its turn, if
// nobody in the line gives up before its deadline.
func (l *line) refusal(w *waiter) Decision {
	l.mu.Lock()
	defer l.mu.Unlock()
	wait := max(0, l.untilTurn(w))

	f := &l.forecast
	d := f.refusal
	d.Result.Remaining = 0
	d.Result.RetryAfter = wait
	if d.Result.ResetAfter != rule.Never {
		d.Result.ResetAfter = wait + f.pace.TimeFor(float64(d.Result.Limit-max(w.n, f.pace.Batch)))
	}
	return d
}

// untilTurn returns the time until w may pass, which may be negative. The caller holds the lock.
func (l *line) untilTurn(w *waiter) time.Duration {
	f := &l.forecast
	inLine, own, available := l.leastEvents, leastOf(w.n, w.estimates), f.leastEvents
	if !w.estimates {
		inLine, available = l.eventsInTime(), f.events
	}
	switch w.place {
	case nil:
		return f.until(inLine + own - available)
	case l.waiters.Front():
		return f.until(own - available)
	}
	return f.until(inLine - available) // w gives up, and would begin again at the end
}

// eventsInTime returns the most events that the line can take. Callers of ratelimit.Wait stay in line in case of
// refunds, but leave at their deadlines: 100 callers with n = 500 would take 50 s at 1,000 a second, but with a
// timeout of 2 s they take at most 2,000 events. Counting all 50,000 would make a gate refuse requests that can pass.
//
// A caller that is too late for all its events still counts up to its deadline. Refunds may let it move up, and
// the gate's requests would then wait in vain. The lock of the line must be held.
func (l *line) eventsInTime() float64 {
	if l.needingRefunds == 0 { // all events fit before their deadlines, which saves the walk
		return l.events
	}
	f := &l.forecast
	var events float64
	for e := l.waiters.Front(); e != nil; e = e.Next() {
		w := e.Value.(*waiter)
		takes := float64(w.n)
		if w.estimates {
			left := f.events + f.pace.EventsIn(w.deadline.Sub(f.due)) - events
			takes = max(0, min(takes, left))
		}
		events += takes
	}
	return events
}
