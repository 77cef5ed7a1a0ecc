package hints

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"time"

	"github.com/distkit/distkit/internal/sleep"
)

// failuresInARow is the number of consecutive failures after which an owner counts as down.
const failuresInARow = 3

// transfer is one replay in progress. Only the goroutine of the replay changes it.
type transfer struct {
	replay
	now   time.Time
	store Store
	owner string
	send  func(context.Context, Hint) error
	state *pace // what the last replay has left; finish replaces it

	concurrency
	resume   int          // the limit with which the next replay begins; 0 means one
	inFlight int          // sends whose outcome has not been settled
	outcomes chan outcome // has room for every send in flight
	due      time.Time    // the time of the next send, with WithRate

	delivered int       // sends that have succeeded
	inARow    int       // failures since the last success that suggest that the owner is down
	failed    []outcome // sends that have failed
	stopped   bool      // no more sends begin, after an error, a timeout or too many failures
	partial   bool      // set by settle: a failed send has left some hints without their turn
	refused   uint64    // the id of the last hint sent that the owner had refused before
	overdue   uint64    // the highest id of a hint that is older than the window
	rejected  uint64    // the id of the hint at which expire has ended the backlog, or 0
	err       error     // the first error from the store or the context
	expireErr error     // the first error from the user's function for an expired hint
}

// outcome is the result of one send.
type outcome struct {
	Hint
	err  error
	took time.Duration
}

// Refused marks a send error to indicate that the owner is up but rejected this hint, so the replay
// continues with the others. Refused(nil) returns nil.
func Refused(err error) error {
	if err == nil {
		return nil
	}
	return &refusal{err}
}

type refusal struct{ err error }

func (r *refusal) Error() string { return r.err.Error() }
func (r *refusal) Unwrap() error { return r.err }

func isRefusal(err error) bool {
	return err != nil && errors.As(err, new(*refusal))
}

// turn is the pass of a replay in which a hint is sent. Hints that have failed before come later,
// so that they cannot hold up the others.
type turn int

const (
	freshHints      turn = iota // no failure of the hint is known
	failedHints                 // the hint failed last time, when no hint was delivered
	refusedWaiting              // the hint was refused before, and did not have its turn last time
	refusedRecently             // the hint was refused before, and has had its turn since
)

func (t *transfer) turnOf(id uint64) turn {
	switch {
	case t.state.attempts[id] > 0 && id > t.state.refused:
		return refusedWaiting
	case t.state.attempts[id] > 0:
		return refusedRecently
	case id <= t.state.start:
		return failedHints
	}
	return freshHints
}

func (t *transfer) run(ctx context.Context) error {
	if t.jitter > 0 && !sleep.For(ctx, rand.N(t.jitter)) {
		return ctx.Err()
	}
	t.due = time.Now()
	t.pass(ctx, freshHints)
	if t.state.start > 0 {
		t.pass(ctx, failedHints)
	}
	if t.inARow >= failuresInARow && t.err == nil {
		// The hints that were refused must get a turn even if others are refused too.
		t.stopped = false
		t.inARow = 0
	}
	if len(t.state.attempts) > 0 {
		t.pass(ctx, refusedWaiting)
		t.pass(ctx, refusedRecently)
	}
	return t.finish()
}

// pass sends the hints of the given turn, and waits until all sends have ended.
func (t *transfer) pass(ctx context.Context, turn turn) {
	if t.stopped {
		return
	}
	var unread error
	waiting := t.store.Pending(t.owner)
	if log, ok := t.store.(*Log); ok {
		waiting = log.pending(t.owner, &unread)
	}

	for h := range waiting {
		if t.now.Sub(h.At) > t.window {
			// The first pass expires the hints of all turns, because a dead owner never gets a second pass.
			// The oldest hints come first, so this happens before a send can fail.
			if turn == freshHints {
				t.expire(h)
			}
			if t.stopped {
				break
			}
			continue
		}
		if t.turnOf(h.ID) != turn {
			continue
		}
		for t.inFlight >= t.limit && !t.stopped {
			t.settle(ctx, turn, <-t.outcomes)
		}
		if t.interval > 0 && !t.stopped {
			t.waitForRate(ctx)
		}
		if t.stopped || t.stop(ctx.Err()) {
			break
		}
		if turn >= refusedWaiting {
			t.refused = h.ID
		}
		t.inFlight++
		go t.attempt(ctx, h)
	}

	t.stop(unread)
	for t.inFlight > 0 {
		t.settle(ctx, turn, <-t.outcomes)
	}
}

// waitForRate waits until WithRate allows the next send.
func (t *transfer) waitForRate(ctx context.Context) {
	if wait := time.Until(t.due); wait > 0 {
		sleep.For(ctx, wait)
	}
	t.due = t.due.Add(t.interval)
	if now := time.Now(); t.due.Before(now) {
		t.due = now // so that no burst follows a slow send
	}
}

// attempt sends a hint. If send panics or ends its goroutine, this counts as a failure of
// the hint.
func (t *transfer) attempt(ctx context.Context, h Hint) {
	e := outcome{Hint: h, err: errExit}
	defer func() {
		if p := recover(); p != nil {
			e.err = fmt.Errorf("hints: send panicked: %v\n%s", p, debug.Stack())
		}
		t.outcomes <- e
	}()
	start := time.Now()
	e.err = t.send(ctx, h)
	e.took = time.Since(start)
}

var errExit = errors.New("hints: send ended its goroutine")

// settle updates the state after a send has ended.
func (t *transfer) settle(ctx context.Context, turn turn, e outcome) {
	t.inFlight--
	if e.err == nil {
		t.delivered++
		t.inARow = 0
		t.stop(t.store.Done(t.owner, e.ID))
		t.succeeded(e.took)
		return
	}

	t.failed = append(t.failed, e)
	switch {
	case ctx.Err() != nil:
		t.stop(ctx.Err())
	case timedOut(e.err):
		if !t.stopped {
			t.resume = t.limit / 2
		}
		t.stopped = true
	case isRefusal(e.err), turn >= refusedWaiting && t.delivered > 0:
		// The owner is up.
	default:
		t.inARow++
		// The owner may shed load from a queue that was full from the start, which the times cannot show.
		if t.inARow > 1 && t.limit > minSample {
			t.overloaded()
		}
		t.stopped = t.stopped || t.inARow >= failuresInARow
	}
	t.partial = t.partial || t.stopped
}

// stop ends the replay if err is not nil, and reports whether the replay has stopped. It is for
// errors that do not concern a single hint.
func (t *transfer) stop(err error) bool {
	if err != nil {
		t.stopped = true
		if t.err == nil {
			t.err = err
		}
	}
	return t.stopped
}

// finish stores the state for the next replay, gives up hints that have failed too often,
// and returns the first remaining error.
func (t *transfer) finish() error {
	next := pace{
		limit:    t.resume,
		overdue:  t.overdue,
		rejected: t.rejected,
		refused:  cmp.Or(t.refused, t.state.refused),
		attempts: t.state.attempts,
	}
	if next.attempts == nil {
		next.attempts = make(map[uint64]int)
	}

	err := t.err
	for _, e := range t.failed {
		// An attempt counts only if the owner was reachable.
		if t.err == nil && (t.delivered > 0 || isRefusal(e.err)) {
			next.attempts[e.ID]++
			if t.dead != nil && next.attempts[e.ID] >= t.dead.attempts {
				giveUpErr := t.dead.take(e.Hint, e.err)
				if giveUpErr == nil {
					giveUpErr = t.remove(e.ID, countingStore.giveUp)
				}
				if giveUpErr == nil {
					continue
				}
				e.err = errors.Join(e.err, giveUpErr)
			}
		} else if t.delivered == 0 {
			next.start = max(next.start, e.ID)
		}
		if err == nil {
			err = e.err
		}
	}

	if !t.partial && t.err == nil {
		// All hints have had their turn, so any that did not fail no longer exists.
		failed := make(map[uint64]int)
		for _, e := range t.failed {
			if n := next.attempts[e.ID]; n > 0 {
				failed[e.ID] = n
			}
		}
		next.attempts = failed
	}
	*t.state = next
	return cmp.Or(err, t.expireErr)
}

// countingStore is implemented by the stores of this package, which count why a hint is deleted.
type countingStore interface {
	expire(owner string, id uint64) error
	giveUp(owner string, id uint64) error
}

// remove deletes an undelivered hint with the method how, or with Done if the store lacks it.
func (t *transfer) remove(id uint64, how func(countingStore, string, uint64) error) error {
	if own, ok := t.store.(countingStore); ok {
		return how(own, t.owner, id)
	}
	return t.store.Done(t.owner, id)
}

// expire deletes a hint that is too old, after it was passed to the user's function.
func (t *transfer) expire(h Hint) {
	t.overdue = max(t.overdue, h.ID)
	// A function that keeps failing would get the whole backlog of a dead owner again in each replay. So after
	// its first failure, the backlog continues where it ended in the last replay, and ends at the next failure.
	// If it began with the oldest hint each time, one hint that the function never takes would block all others.
	ownerWasDown := t.state.start > 0
	inBacklog := ownerWasDown && t.expireErr != nil && h.ID <= t.state.overdue
	if inBacklog && (h.ID <= t.state.rejected || t.rejected > 0) {
		return
	}

	if t.dead != nil {
		if err := t.dead.take(h, ErrExpired); err != nil {
			t.expireErr = cmp.Or(t.expireErr, errors.Join(ErrExpired, err))
			if inBacklog {
				t.rejected = h.ID
			}
			return
		}
	}
	t.stop(t.remove(h.ID, countingStore.expire))
}
