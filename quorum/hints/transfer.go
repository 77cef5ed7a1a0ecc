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

// transfer is one replay in progress.
type transfer struct {
	replay
	now      time.Time
	store    Store
	owner    string
	send     func(context.Context, Hint) error
	state    *pace // of the last replay; changed at the end
	limit    int   // maximum number of concurrent sends
	resume   int   // limit with which the next replay begins; 0 means one
	inFlight int
	round    int // successes since the limit last rose
	ends     chan end
	due      time.Time // time of the next send, if there is a rate

	delivered int
	inARow    int // failures
	failed    []end
	stopped   bool
	partial   bool   // some hints have not had their turn
	refused   uint64 // the last hint sent that was refused before
	err       error  // of the store or the context
	kept      error  // of an expired hint for which the user's function returned an error
}

type end struct {
	Hint
	err error
}

// Refused marks the error of a send as a refusal of this hint. It means that the owner is
// up, so the replay continues with the other hints. Refused(nil) returns nil.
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

// turn is the pass of a replay in which a hint is sent.
type turn int

const (
	first  turn = iota
	second      // it failed last time, when no hint was delivered
	third       // it was refused before, and did not have its turn last time
	fourth      // it was refused before
)

func (t *transfer) turnOf(id uint64) turn {
	switch {
	case t.state.attempts[id] > 0 && id > t.state.refused:
		return third
	case t.state.attempts[id] > 0:
		return fourth
	case id <= t.state.start:
		return second
	}
	return first
}

func (t *transfer) run(ctx context.Context) error {
	if t.jitter > 0 && !sleep.For(ctx, rand.N(t.jitter)) {
		return ctx.Err()
	}
	t.due = time.Now()
	t.pass(ctx, first)
	if t.state.start > 0 {
		t.pass(ctx, second)
	}
	if t.inARow >= failuresInARow && t.err == nil {
		// The hints that were refused must get a turn even if others are refused too.
		t.stopped, t.inARow = false, 0
	}
	if len(t.state.attempts) > 0 {
		t.pass(ctx, third)
		t.pass(ctx, fourth)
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
		if t.turnOf(h.ID) != turn {
			continue
		}
		if t.now.Sub(h.At) > t.window {
			t.expire(h)
			if t.stopped {
				break
			}
			continue
		}
		for t.inFlight >= t.limit && !t.stopped {
			t.settle(ctx, turn, <-t.ends)
		}
		if t.interval > 0 && !t.stopped {
			if wait := time.Until(t.due); wait > 0 {
				sleep.For(ctx, wait)
			}
			t.due = t.due.Add(t.interval)
			if late := time.Now(); t.due.Before(late) {
				t.due = late // no burst after a slow send
			}
		}
		if t.stopped || t.stop(ctx.Err()) {
			break
		}
		if turn >= third {
			t.refused = h.ID
		}
		t.inFlight++
		go t.attempt(ctx, h)
	}
	t.stop(unread)
	for t.inFlight > 0 {
		t.settle(ctx, turn, <-t.ends)
	}
}

// attempt sends a hint. If send panics or ends its goroutine, this counts as a failure of
// the hint.
func (t *transfer) attempt(ctx context.Context, h Hint) {
	e := end{h, errExit}
	defer func() {
		if p := recover(); p != nil {
			e.err = fmt.Errorf("hints: send panicked: %v\n%s", p, debug.Stack())
		}
		t.ends <- e
	}()
	e.err = t.send(ctx, h)
}

var errExit = errors.New("hints: send ended its goroutine")

// settle updates the state after a send has ended.
func (t *transfer) settle(ctx context.Context, turn turn, e end) {
	t.inFlight--
	if e.err == nil {
		t.delivered++
		t.inARow = 0
		t.stop(t.store.Done(t.owner, e.ID))
		t.round++
		if t.round >= t.limit {
			t.round = 0
			t.limit = min(t.limit+1, maxConcurrency)
		}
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
	case isRefusal(e.err), turn >= third && t.delivered > 0:
		// The owner is up.
	default:
		t.inARow++
		t.stopped = t.stopped || t.inARow >= failuresInARow
	}
	t.partial = t.partial || t.stopped
}

// stop ends the replay if err is not nil. Such errors do not concern a single hint.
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
	next := pace{limit: t.resume, refused: cmp.Or(t.refused, t.state.refused), attempts: t.state.attempts}
	if next.attempts == nil {
		next.attempts = make(map[uint64]int)
	}
	err := t.err
	for _, e := range t.failed {
		if t.err == nil && (t.delivered > 0 || isRefusal(e.err)) {
			next.attempts[e.ID]++
			if t.dead != nil && next.attempts[e.ID] >= t.dead.attempts {
				lost := t.dead.take(e.Hint, e.err)
				if lost == nil {
					lost = t.remove(e.ID, giver.giveUp)
				}
				if lost == nil {
					continue
				}
				e.err = errors.Join(e.err, lost)
			}
		} else if t.delivered == 0 {
			next.start = max(next.start, e.ID)
		}
		if err == nil {
			err = e.err
		}
	}
	if !t.partial && t.err == nil { // all hints had their turn, so drop the attempts of hints that no longer exist
		failed := make(map[uint64]int)
		for _, e := range t.failed {
			if n := next.attempts[e.ID]; n > 0 {
				failed[e.ID] = n
			}
		}
		next.attempts = failed
	}
	*t.state = next
	return cmp.Or(err, t.kept)
}

// giver is implemented by the stores of this package, which count why a hint is deleted.
type giver interface {
	expire(owner string, id uint64) error
	giveUp(owner string, id uint64) error
}

func (t *transfer) remove(id uint64, how func(giver, string, uint64) error) error {
	if own, ok := t.store.(giver); ok {
		return how(own, t.owner, id)
	}
	return t.store.Done(t.owner, id)
}

// expire deletes a hint that is too old, after it was passed to the user's function.
func (t *transfer) expire(h Hint) {
	if t.dead != nil {
		if err := t.dead.take(h, ErrExpired); err != nil {
			t.kept = cmp.Or(t.kept, errors.Join(ErrExpired, err))
			return
		}
	}
	t.stop(t.remove(h.ID, giver.expire))
}
