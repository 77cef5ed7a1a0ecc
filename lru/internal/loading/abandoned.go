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
// from a save whose caller still waits. That would cost up to two thirds of the successful writes. So if
// the grace runs out while minPile saves are abandoned, saves get none for noGraceFor.
const (
	minPile    = 8
	noGraceFor = 30 * time.Second
)

// abandoned watches the saves whose callers have left.
type abandoned struct {
	count     atomic.Int64
	graceFrom atomic.Pointer[time.Time] // nil until the saves have piled up
}

// grace returns how long a save that begins now may outlast its caller.
func (a *abandoned) grace(caller context.Context) time.Duration {
	from := a.graceFrom.Load()
	if caller.Err() != nil || (from != nil && time.Now().Before(*from)) {
		return 0
	}
	return commitTime
}

// ended takes a save out of the count. inVain is true if it has used up its grace.
func (a *abandoned) ended(inVain bool) {
	if others := a.count.Add(-1); inVain && others+1 >= minPile {
		from := time.Now().Add(noGraceFor)
		a.graceFrom.Store(&from)
	}
}

// over reports whether ctx has ended, or a client that looks at its deadline may think so.
func over(ctx context.Context) bool {
	deadline, ok := ctx.Deadline()
	return ctx.Err() != nil || (ok && !time.Now().Before(deadline))
}
