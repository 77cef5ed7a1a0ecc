package gate

import (
	"context"
	"fmt"
	"time"

	"github.com/distkit/distkit/internal/sleep"
	"github.com/distkit/distkit/ratelimit"
)

// Wait is Decide for a request that may wait for up to maxWait, and until the deadline of ctx. If its
// turn would come later, it is refused as soon as that is known, and is charged nothing.
//
// The requests of a key wait in a line, in the order in which they came to this process. Only the
// first one asks the Decider, so a store gets two calls for each request that passes and one for
// each second, however many wait. If a request gives up, those behind it move up. Several requests ask at once only while the
// Decider has events left for all of them, so that a slow store does not limit the rate. Processes
// that share a store have no order among each other.
func (g *Gate) Wait(ctx context.Context, key string, n int64, maxWait time.Duration) Decision {
	if maxWait <= 0 || n <= 0 {
		return g.Decide(ctx, key, n)
	}
	id := lineID{owner: g.owner, key: key}
	l := findLine(id)
	var first Decision
	if l == nil {
		first = g.Decide(ctx, key, n)
		if !first.refused() {
			return first
		}
	}

	w := newWaiter(ctx, n, maxWait)
	if l == nil {
		if !w.hasTimeFor(first.Result.RetryAfter) {
			return first
		}
		w.notBefore = w.arrival.Add(first.Result.RetryAfter)
		l = openLine(id, g.newForecast(key, n, first))
	}
	defer l.release()

	last := l.refusal(w)
	switch {
	case last.Result.Limit > 0 && n > last.Result.Limit: // probably never passes, which the Decider knows
		return g.Decide(ctx, key, n)
	case !w.hasTimeFor(last.Result.RetryAfter):
		return last
	}
	defer g.waiting.Add(-1)
	if waiting := g.waiting.Add(1); g.maxWaiting > 0 && waiting > g.maxWaiting {
		last.Err = fmt.Errorf("%w: %d requests wait", ratelimit.ErrQueueFull, g.maxWaiting)
		return last
	}
	return g.waitInLine(ctx, l, w)
}

// waitInLine waits until w passes, gives up, or cannot pass in time.
func (g *Gate) waitInLine(ctx context.Context, l *line, w *waiter) (d Decision) {
	l.join(w)
	defer func() { l.leave(w, d, g.spare(d)) }() // also if the Decider panics

	timeout := time.NewTimer(time.Until(w.deadline))
	defer timeout.Stop()
	for {
		select {
		case <-w.turn:
		case <-ctx.Done():
			return gaveUp(ctx, l, w)
		case <-timeout.C:
			return l.refusal(w)
		}
		if d, done := g.takeTurn(ctx, l, w); done {
			return d
		}
	}
}

// recheck is the longest time for which the first in line sleeps. Its limit may be raised or reset
// meanwhile, and all later requests of the key wait behind it.
const recheck = time.Second

// takeTurn asks the Decider for w, again and again if w is the first in line. done is false if w
// has to wait for its next turn.
func (g *Gate) takeTurn(ctx context.Context, l *line, w *waiter) (d Decision, done bool) {
	if g.bucket != nil {
		if d, done := g.reserve(ctx, l, w); done {
			return d, true
		}
	}
	for {
		if !pause(ctx, min(time.Until(w.notBefore), recheck)) {
			return gaveUp(ctx, l, w), true
		}
		d := g.Decide(ctx, l.id.key, w.n)
		if !d.refused() || !w.hasTimeFor(d.Result.RetryAfter) {
			return d, true
		}
		if isFirst := l.refused(w, g.newForecast(l.id.key, w.n, d)); !isFirst {
			return d, false
		}
		wait := d.Result.RetryAfter
		if wait <= 0 { // the Decider names no time
			wait = time.Millisecond
		}
		w.notBefore = time.Now().Add(wait)
	}
}

// catchUp is how far back a reservation may be dated. A request becomes the first in line when the
// timer of its predecessor fires, which is always a little late. A bucket with a small burst would
// lose the events of that time, and at a high rate that is most of them.
const catchUp = 100 * time.Millisecond

// reserve is takeTurn for a token bucket in memory. The first in line holds the only reservation, so
// that callers who do not wait cannot take its events. done is false if the bucket reserves nothing,
// as for a new key at the maximum of WithMaxKeys.
func (g *Gate) reserve(ctx context.Context, l *line, w *waiter) (d Decision, done bool) {
	key := g.bucket.KeyString(l.id.key)
	r := key.ReserveAt(g.bucket.Now().Add(-min(time.Since(w.arrival), catchUp)), w.n)
	if !r.OK() {
		return d, false
	}
	delay := r.Delay()
	l.expect(g.newForecast(l.id.key, w.n, Decision{Result: ratelimit.Result{
		Limit:      key.Peek().Limit,
		RetryAfter: delay,
		ResetAfter: delay,
	}}))

	tooLate := delay > 0 && !w.hasTimeFor(delay)
	if !tooLate && awaitReservation(ctx, key, &r) {
		d.Result = key.Peek()
		d.Result.Allowed = true
		d.Result.RetryAfter = 0
		return d, true
	}
	if r.Delay() > 0 {
		r.Cancel()
	} else {
		key.Refund(w.n) // Cancel gives back nothing once the time has come
	}
	if tooLate {
		return l.refusal(w), true
	}
	return gaveUp(ctx, l, w), true
}

// awaitReservation sleeps until the events of r may pass, and reports whether ctx is still alive. If the
// key has events left before that time, its limit has changed, and they may pass at once.
func awaitReservation(ctx context.Context, key ratelimit.Key, r *ratelimit.Reservation) bool {
	due := time.Now().Add(r.Delay())
	for time.Until(due) > recheck {
		if !pause(ctx, recheck) {
			return false
		}
		if key.Peek().Allowed {
			return true
		}
	}
	return pause(ctx, time.Until(due))
}

// pause sleeps for d, which may be negative. It reports whether ctx is still alive afterwards, so that
// no events go to a request that has ended at the same instant.
func pause(ctx context.Context, d time.Duration) bool {
	if d > 0 {
		sleep.For(ctx, d)
	}
	return ctx.Err() == nil
}

// gaveUp returns the answer for a request whose context has ended.
func gaveUp(ctx context.Context, l *line, w *waiter) Decision {
	return Decision{Result: l.refusal(w).Result, Err: context.Cause(ctx)}
}

// spare returns the number of events for which further requests may ask at once, after the decision d.
// A bucket in memory answers at once, so it gets one request after the other, in strict order.
func (g *Gate) spare(d Decision) float64 {
	if g.bucket != nil || !d.Result.Allowed {
		return 0
	}
	return float64(d.Result.Remaining)
}
