package httpquorum

import (
	"cmp"
	"time"
)

const (
	stuckTime  = 10 * time.Second // how long a refill can fail before that is logged
	maxBackoff = 30 * time.Second
)

// A backoff tracks how long a follower has been failing, which decides how long it pauses and when it logs.
// The zero value has seen no failure.
//
// A follower is failing until a whole pull succeeds, but stalled only until a batch does. A stalled follower is
// therefore also failing, and failingSince is no later than stalledSince.
type backoff struct {
	failingSince time.Time // the first failure since a pull succeeded, or zero
	stalledSince time.Time // the first failure since a batch succeeded, or zero; see also pullFailed
}

func (b *backoff) pullSucceeded()  { *b = backoff{} }
func (b *backoff) batchSucceeded() { b.stalledSince = time.Time{} }

// pullFailed extends the stall back to the first failure, because the rows that a failed pull copied are no reason to hurry.
func (b *backoff) pullFailed() { b.stalledSince = b.failingSince }

// callFailed notes the failure of a call that began at began.
func (b *backoff) callFailed(began time.Time) {
	b.failingSince = cmp.Or(b.failingSince, began)
	b.stalledSince = cmp.Or(b.stalledSince, began)
}

// isStuck reports whether the stall has lasted for stuckTime. Call it only during a stall, as after callFailed.
func (b *backoff) isStuck() bool { return time.Since(b.stalledSince) >= stuckTime }

// pause returns a tenth of the stall, between atLeast and maxBackoff. Call it only during a stall.
func (b *backoff) pause(atLeast time.Duration) time.Duration {
	return min(max(time.Since(b.stalledSince)/10, atLeast), maxBackoff)
}
