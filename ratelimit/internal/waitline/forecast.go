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
	callers float64   // the same, if each request counts as one event
}

// newForecast returns the forecast after d has refused n events of key.
func (lim *Limiter) newForecast(key string, n int64, d Decision) forecast {
	p := lim.Source.Pace(key, n, d.Result)
	return forecast{
		refusal: d,
		pace:    p,
		due:     time.Now().Add(d.Result.RetryAfter),
		events:  float64(max(n, p.Batch)),
		callers: float64(p.Batch),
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
	n := float64(w.n)
	callers, events, exactEvents := float64(l.waiters.Len()), l.events, l.exactEvents
	if w.place == nil {
		callers, events, exactEvents = callers+1, events+n, exactEvents+n
	} else if w.place == l.waiters.Front() {
		callers, events, exactEvents = 1, n, n
	}

	f := &l.forecast
	untilDue := time.Until(f.due)
	if w.estimates {
		return untilDue + f.pace.TimeFor(callers-f.callers)
	}
	wait := untilDue + f.pace.TimeFor(events-f.events)

	// Waiters with estimates may have joined with far more events than can pass before their deadlines. 100
	// estimates of 500 take 50 s at 1,000 a second, but with a deadline of 2 s they delay w by 2 s at most.
	if untilGone := time.Until(l.estimatesEnd); untilGone > 0 {
		wait = min(wait, max(untilDue, untilGone)+f.pace.TimeFor(exactEvents))
	}
	return wait
}
