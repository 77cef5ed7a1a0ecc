package waitline

import (
	"math/rand/v2"
	"time"
)

// A store tells all processes the same instant for the next event of a key. If each process slept for RetryAfter
// and then asked, its question would arrive one round trip after that instant. So a process that is 0.4 ms from the
// store would get every event, and a process at 1.2 ms none.
//
// ratelimit.Wait hides the distance in a long random delay, which is Limiter.Jitter. The middlewares cannot afford
// that delay, because their requests can wait for only a few events, and other callers would take these events
// meanwhile (gate: TestOtherCallersDoNotStarveAGate). So with Limiter.Punctual, a process subtracts its round trip
// from the wait, and a short random delay only breaks the tie.
const (
	// These bound the random part of a wait. A bucket with a burst of 1 loses that time.
	maxJitter         = 100 * time.Millisecond
	maxPunctualJitter = 2 * time.Millisecond
)

// nextAttempt returns when w asks again, if its events may pass after wait. The store answers within roundTrip.
func (lim *Limiter) nextAttempt(w *waiter, wait, roundTrip time.Duration) time.Time {
	due := time.Now().Add(wait)
	room := max(1, min(wait/10, w.deadline.Sub(due)/2))
	switch {
	case lim.Jitter:
		return due.Add(rand.N(min(room, maxJitter)))
	case lim.Punctual:
		return due.Add(rand.N(min(room, maxPunctualJitter)) - roundTrip)
	}
	return due
}
