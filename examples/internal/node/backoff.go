package node

import "time"

// The shortest and longest backoff delays, in gossip intervals.
const minBackoff, maxBackoff = 8, 128

// backoff paces the retries of a failing repair, because causes such as a full disk tend to persist.
// The zero value is ready to use.
type backoff struct {
	intervals time.Duration
	progress  progress
}

// next returns the delay after a failed attempt. The delay doubles each time, and starts over if the
// repair has advanced.
func (b *backoff) next(n *Node) time.Duration {
	if b.progress.advanced(n) {
		b.intervals = 0
	}
	b.intervals = min(max(minBackoff, 2*b.intervals), maxBackoff)
	return b.intervals * n.Interval
}

// progress distinguishes a large repair over an unreliable link from one that is stuck.
type progress struct{ stored uint64 }

// advanced reports whether n's repairs have stored more than normalDiffs copies since it last
// returned true.
func (p *progress) advanced(n *Node) bool {
	stored := n.repairs.stored.Load()
	if stored-p.stored <= normalDiffs {
		return false
	}
	p.stored = stored
	return true
}
