package loading

import (
	"context"
	"sync/atomic"
	"time"
)

// A driver that is interrupted during a commit returns before the commit is visible, and a load in
// between caches the old row. So a save goes on for commitTime after its caller has left. If it is
// interrupted all the same, its key is invalidated once more after another commitTime.
const commitTime = time.Second

// In front of an overloaded database, abandoned saves mostly wait for a connection, and then take it
// from a save whose caller still waits. So a save that begins while minPile are abandoned gets no grace.
// In a lasting overload the pile would return whenever it has drained, and cost up to a quarter of the
// successful writes. So if a save of such a pile outlasts its caller by queuedAfter, which is too long
// for a commit alone, saves get none for noGraceFor.
const (
	minPile     = 8
	queuedAfter = commitTime / 4
	noGraceFor  = 30 * time.Second
)

// abandoned watches the saves whose callers have left.
type abandoned struct {
	count     atomic.Int64
	graceFrom atomic.Pointer[time.Time] // nil until the saves have piled up
}

// grace returns how long a save that begins now may outlast its caller. It is decided at the start, so
// that any number of callers can leave at once without interrupting their commits.
func (a *abandoned) grace(caller context.Context) time.Duration {
	from := a.graceFrom.Load()
	piledUp := a.count.Load() >= minPile || (from != nil && time.Now().Before(*from))
	if piledUp || caller.Err() != nil {
		return 0
	}
	return commitTime
}

// ended takes a save out of the count. Its caller has left at the given time.
func (a *abandoned) ended(left time.Time) {
	if others := a.count.Add(-1); others+1 >= minPile && time.Since(left) >= queuedAfter {
		from := time.Now().Add(noGraceFor)
		a.graceFrom.Store(&from)
	}
}

// over reports whether ctx has ended, or a client that looks at its deadline may think so.
func over(ctx context.Context) bool {
	deadline, ok := ctx.Deadline()
	return ctx.Err() != nil || (ok && !time.Now().Before(deadline))
}
