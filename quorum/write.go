package quorum

import (
	"context"
	"errors"
	"slices"

	"github.com/distkit/distkit/quorum/internal/health"
	"github.com/distkit/distkit/quorum/internal/tracker"
)

// WriteOp has the functions of a write.
type WriteOp struct {
	// Call writes to t.Node. If t.Owner is another name, t.Node is its fallback and keeps a
	// hint. Call runs on its own goroutine. Its context has the values of the caller's
	// context but does not end with it, because the write continues on slow replicas until
	// the straggler timeout. A replica may get a value twice, so mark it with a version.
	Call func(ctx context.Context, t Target) error

	// Missed is called exactly once for each owner that receives the write neither directly
	// nor through a fallback. err is the first error of that owner. Use Missed to keep a
	// hint for the owner. It may be called before or after Write returns. If an owner is
	// not called and has no fallback, Write waits up to a quarter of a second for Missed and
	// passes on its panic. Other panics go to the observer. Missed is not called if nothing
	// was sent. It may be nil.
	Missed func(owner string, err error)

	// Done is called exactly once with the final state of all calls, when the last one has
	// ended. It is not called if nothing was sent. It may be nil.
	Done func(Receipt)
}

// Receipt lists the replicas that have a write, and those that do not.
type Receipt struct {
	Acked   []string    // owners that acknowledged the write
	Hinted  []Target    // fallbacks that acknowledged it, once for each owner
	Failed  []NodeError // replicas that failed, or were down
	Pending []string    // replicas that had not answered yet
}

// write is a write in progress. It is reused through shared.unusedWrites.
type write struct {
	ballot
	fn WriteOp

	// The mutex guards these fields, which track the goroutines of startMissed.
	reporting  int           // how many of them are running
	reportedAt health.Moment // when the last one began
	gaveUp     bool          // set by waitForMissed: the caller no longer waits for them
	panicked   any           // the value of a panic in Missed, for the caller to raise again
}

// Write sends a write to the owners in prefs, and to fallbacks for those that are down or
// fail. It returns when enough have acknowledged it for c's write level. The other calls
// continue in the background, up to the limit of [WithMaxBackground]. A nil error means
// that the level was met. Otherwise the error is an [*Error] or names an invalid argument,
// and [Error.Indeterminate] reports whether the write may have taken effect. The receipt is
// valid in both cases.
func Write(ctx context.Context, c *Coordinator, prefs []string, op WriteOp) (Receipt, error) {
	if c == nil || c.shared == nil {
		panic("quorum: Write on a Coordinator that New did not make")
	}
	if op.Call == nil {
		return Receipt{}, errors.New("quorum: WriteOp has no Call")
	}
	if !c.shared.begin() {
		return Receipt{}, ErrClosed
	}
	defer c.shared.end()
	c.shared.writes.Add(1)

	w, _ := c.shared.unusedWrites.Get().(*write)
	if w == nil {
		w = new(write)
	}
	w.fn = op
	list := make([]int, 0, 8)
	err := w.prepare(ctx, c, opWrite, w, &c.write, tracker.AllCopies, prefs)
	if err == nil {
		w.planAroundSilence()
		list, err = w.firstCalls(list)
	}
	if err != nil {
		w.countUnmet(err)
		return Receipt{Failed: w.failures}, err
	}

	down := w.takeMissed() // the owners that are down and have no fallback
	var receipt Receipt
	var panicked any
	w.execute(list, func() {
		w.startMissed(down)
		w.wait()
		// Owners that are still idle were skipped as silent, and the level did not need them.
		for i := range w.tracker.All(tracker.Idle) {
			w.fail(i, ErrSilent)
		}
		w.startMissed(w.takeMissed())
		panicked = w.waitForMissed()
		w.moveToBackground()

		receipt = w.receipt()
		err = w.verdict()
		w.countUnmet(err)
	})
	if panicked != nil {
		panic(panicked)
	}
	return receipt, err
}

// planAroundSilence lets fallbacks begin at once for silent owners. Such an owner is called too
// while its calls find slots in the background, and otherwise only as the last resort.
func (w *write) planAroundSilence() {
	s := w.c.shared
	for _, i := range w.silent() {
		if i < w.c.n && !s.background.Full(s.writeHealth.Replica(w.calls[i].target.Node)) {
			w.tracker.Overdue(i)
		} else {
			w.tracker.Avoid(i)
		}
	}
}

func (w *write) countUnmet(err error) {
	if isUnmet(err) {
		w.c.shared.unmetWrites.Add(1)
	}
}

// receipt returns the current state. The mutex is held, or no call is running.
func (w *write) receipt() Receipt {
	r := Receipt{Hinted: slices.Clone(w.hinted), Failed: slices.Clip(w.failures), Pending: w.nodes(tracker.Running)}
	for i := range w.tracker.All(tracker.Acked) {
		t := w.calls[i].target
		if i < w.c.n {
			r.Acked = append(slices.Grow(r.Acked, w.c.n-len(r.Acked)), t.Node)
		} else {
			r.Hinted = append(r.Hinted, t)
		}
	}
	return r
}

func (w *write) ask(ctx context.Context, _ int, t Target) error { return w.fn.Call(ctx, t) }

// counted returns a function that calls Missed for the owners that are now known to miss the write.
func (w *write) counted(int) func() {
	missed := w.takeMissed()
	if missed == nil {
		return nil
	}
	return func() {
		// The calls are deferred, so that all happen even if one calls runtime.Goexit.
		for _, i := range slices.Backward(missed) {
			defer w.c.guard(opWrite, w.calls[i].target, func() { w.miss(i) })
		}
	}
}

// ended calls Done, and makes the write available for reuse.
func (w *write) ended() {
	if w.fn.Done != nil {
		w.fn.Done(w.receipt())
	}
	if w.timerFired {
		return
	}
	unused := &w.c.shared.unusedWrites
	w.reset()
	w.fn = WriteOp{}
	w.gaveUp = false
	w.panicked = nil
	unused.Put(w)
}
