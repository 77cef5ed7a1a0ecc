package redislimit

import (
	"context"
	"math"
	"strings"
	"sync/atomic"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/redislimit/internal/pipeline"
)

// call is a request on its way to the store.
type call = pipeline.Call[request]

// kind is what a request does with its n events.
type kind uint8

const (
	takeAll  kind = iota // Decide: charge all of them or none
	takeUpTo             // TakeUpTo: charge as many as may pass
	force                // Charge: they cannot be refused
	refund               // RefundCharge: give them back
	forget               // Reset: delete the key
)

// request is what a call asks for, and its answer.
type request struct {
	kind    kind
	hash    uint64 // hash of the key, for the caches and the fallback
	rules   *rules
	n       int64
	lease   int64     // number of events to lease in addition to n
	charged time.Time // when the refunded events were charged; zero for the present window

	// Prepare sets these.
	events  [1]int64 // memory for op.events
	command int      // index in trip.ops

	// Answer sets these.
	result  ratelimit.Result
	leased  int64 // events that were leased
	granted int64 // events that passed, for takeUpTo
}

// trip turns the calls of a batch into commands, and the replies into answers.
type trip struct {
	*Limiter
	ops   []op
	byKey map[string]int // index in ops of the last command for a key that further calls may share
}

// Prepare makes the commands. Calls for the same key share one, in their order, because one script
// that charges twice costs less than two scripts.
func (t *trip) Prepare(calls []*call, late *atomic.Bool) (commands int) {
	t.ops = t.ops[:0]
	clear(t.byKey)
	for _, c := range calls {
		q := &c.Request
		charges := q.rules != nil && q.rules.charges(q.n)
		q.events[0] = q.n
		if len(calls) == 1 || q.lease > 0 || q.kind != takeAll { // a command of its own
			o := op{key: c.Key, kind: q.kind, charged: q.charged, rules: q.rules, over: late}
			switch {
			case q.kind == takeUpTo:
				o.events = leaseChunks(nil, q.n)
			case charges || q.kind == force || q.kind == refund:
				o.events = q.events[:1:1]
			}
			if q.lease > 0 {
				o.events = leaseChunks(o.events, q.lease)
				o.must = true
			}
			q.command = t.add(o)
			continue
		}

		at, ok := t.byKey[c.Key]
		if !ok || len(t.ops[at].events) >= maxEvents || t.ops[at].rules != q.rules {
			at = t.add(op{key: c.Key, rules: q.rules, over: late})
			t.byKey[c.Key] = at
		}
		q.command = at
		if charges {
			t.ops[at].events = append(t.ops[at].events, q.n)
		}
	}
	return len(t.ops)
}

// maxEvents bounds the number of charges for one key in a command, so that its script does not
// block the store for long.
const maxEvents = 512

// add appends a command. It reuses the memory of the previous trip for the reply.
func (t *trip) add(o op) int {
	at := len(t.ops)
	if cap(t.ops) > at {
		o.debts = t.ops[:at+1][at].debts[:0]
	}
	t.ops = append(t.ops, o)
	return at
}

// leaseChunks splits n into chunks and appends them. Each chunk is half of the rest, rounded up.
// The script charges each chunk that fits, so it takes as many of n events as possible without a
// division.
func leaseChunks(events []int64, n int64) []int64 {
	for n > 0 {
		half := n - n/2
		events = append(events, half)
		n -= half
	}
	return events
}

// Send returns the reason why the node did not answer, or nil if it did. An error that concerns only
// one key is an answer.
func (t *trip) Send(ctx context.Context) error { return sendOps(ctx, t.engine, t.ops) }

// sendOps is Send for any ops.
func sendOps(ctx context.Context, e engine, ops []op) (cause error) {
	e.serve(ctx, ops)
	for i := range ops {
		cause = ops[i].err
		if cause == nil || ofKey(cause) {
			return nil
		}
	}
	return cause
}

// ofKey reports whether an error concerns the value of one key. Redis before version 7 puts other
// words before the error of a script.
func ofKey(err error) bool { return strings.Contains(err.Error(), "WRONGTYPE") }

// Answer answers c with the reply of the store.
func (t *trip) Answer(c *call, start, end time.Duration) {
	q := &c.Request
	o := &t.ops[q.command]
	switch {
	case o.err != nil:
		c.Err = pipeline.Unavailable(o.err)
	case q.kind == force:
		t.charged(q, o)
	case q.kind == refund && t.fallback != nil:
		// The share is rounded up, or single events would never come back. The next call of the batch
		// reads the key, and takes away what is too much.
		t.fallback.Refund(q.hash, int64(math.Ceil(min(float64(q.n)*t.config.share, 1<<62))), q.charged)
	case q.kind == takeAll || q.kind == takeUpTo:
		t.decide(q, o, start.Microseconds(), end.Microseconds())
	}
}

// decide computes the answer for q from the reply, as the script did. It also updates the deny
// cache and the fallback.
func (t *trip) decide(q *request, o *op, start, end int64) {
	if q.kind == takeUpTo {
		q.granted = o.replay(o.events)
		q.n = 0
		if q.granted == 0 {
			q.n = 1 // so that the result has the figures of a refusal
		}
	}
	q.result = q.rules.decide(o.debts, q.n)
	if q.result.Allowed {
		t.payers.noteStore(q.hash, max(q.n, q.granted))
	}
	if q.lease > 0 && q.result.Allowed {
		q.leased = o.replay(o.events[1:])
		q.result = q.rules.decide(o.debts, 0)
	}
	if t.denials != nil {
		if q.result.Allowed {
			t.denials.forget(q.hash) // the cached debts are outdated
		} else {
			t.denials.note(q.hash, q.rules, o.debts, q.n, start, end)
		}
	}
	t.follow(q.rules, q.hash, o.debts)
}

// replay repeats charges as the script did, and returns the number of events that passed.
func (o *op) replay(charges []int64) (n int64) {
	for _, chunk := range charges {
		if o.rules.charge(o.debts, chunk) {
			n += chunk
		}
	}
	return n
}
