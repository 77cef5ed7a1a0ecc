package waitline

import (
	"math/rand/v2"
	"time"
)

// recheck is the longest time for which the first in line sleeps, apart from a short jitter. Its limit may be
// raised or reset meanwhile, and all later requests of the key wait behind it.
const recheck = time.Second

// These bound the random part of a wait. A bucket with a burst of 1 loses that time.
const (
	maxJitter      = 100 * time.Millisecond
	maxShortJitter = 3 * time.Millisecond
)

// nextAttempt returns when w asks again, if its events may pass after wait. That answer took the time roundTrip.
//
// All processes that share a store are told the same instant, and the question of each arrives one round trip after
// it. Without jitter, a process that is 0.4 ms from the store would get every event, and a process at 1.2 ms none.
//
// The jitter of the middlewares is shorter than that of ratelimit.Wait. Their requests can wait for only a few events,
// and fail if other callers take these events first (gate: TestOtherCallersDoNotStarveAGate). The round trip
// delays a question anyway, so it counts toward the short jitter.
func (lim *Limiter) nextAttempt(w *waiter, wait, roundTrip time.Duration) time.Time {
	now := time.Now()
	upTo := func(bound time.Duration) time.Duration {
		return rand.N(max(1, min(bound, (w.deadline.Sub(now)-wait)/2)))
	}
	switch {
	case wait >= recheck:
		wait = recheck
	case lim.Jitter:
		wait = min(recheck, wait+upTo(min(wait/10, maxJitter)))
	case lim.ShortJitter: // may exceed recheck, because at 60 events a minute each wait is just below it
		wait += max(0, upTo(min(wait/30, maxShortJitter))-roundTrip)
	}
	return now.Add(wait)
}
