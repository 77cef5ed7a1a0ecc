package node

import "time"

// The shortest and longest backoff delays, in gossip intervals.
const minBackoff, maxBackoff = 8, 128

// backoff paces the retries of a failing repair, because causes such as a full disk tend to persist.
// The zero value is ready to use.
type backoff struct{ intervals time.Duration }

// next returns the delay after a failed attempt that repaired the given number of copies. The delay
// doubles each time, and starts over after an attempt that made progress.
func (b *backoff) next(interval time.Duration, repaired int) time.Duration {
	if repaired > normalDiffs {
		b.intervals = 0
	}
	b.intervals = min(max(minBackoff, 2*b.intervals), maxBackoff)
	return b.intervals * interval
}
