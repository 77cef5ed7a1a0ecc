package quorum

import (
	"context"
	"sync"
	"time"

	"github.com/distkit/distkit/quorum/internal/health"
	"github.com/distkit/distkit/quorum/internal/tracker"
)

// Target is the receiver of a replica call. If Owner and Node are different, Node is a
// fallback replica for the owner: it keeps a write as a hint for the owner, and answers a
// read from such hints.
type Target struct{ Node, Owner string }

// operation runs the replica calls of a read, a write, a repair or a batch. It owns the
// goroutines and their contexts, and leaves it to votes whom to call and what the answers
// mean.
//
// No goroutine collects the answers. Each one that finishes a call locks the mutex, counts
// its answer, starts the calls that have become necessary, and wakes the caller if there is
// a result. The caller holds the mutex from launch to detach, except while it sleeps.
type operation struct {
	c       *Coordinator
	op      string // as in Event
	handler handler
	votes   votes
	parent  context.Context
	common  *callContext // of all calls, unless each has its own

	mu       sync.Mutex
	calls    []call        // by the index that votes uses
	failures []NodeError   // in the order in which they happened
	reason   error         // why the count was stopped
	cause    error         // context.Cause, if it differs from reason
	woken    sync.Cond     // wakes a caller that waits for nothing else, without an allocation
	wake     chan struct{} // wakes one that also has a timer or a context
	timer    *time.Timer   // of the next straggler timeout
	refs     int           // the caller, and the goroutines that have not finished
	returned bool          // the caller has left
}

// votes is a tracker.Tracker or a tracker.Batch.
type votes interface {
	Next() (i int, ok bool)
	Owner(i int) int
	Overdue(i int)
	Ack(i int, found bool)
	Fail(i int, how tracker.Failure)
	Stop()
	Result() tracker.Result
}

// handler connects an operation with the user's functions.
type handler interface {
	// ask makes call i.
	ask(ctx context.Context, i int, t Target) error
	// counted is called with the mutex held, after the end of call i was counted. It returns
	// a function to run without the mutex, or nil.
	counted(i int) func()
	// ended is called after the last call, when the caller has left. reusable reports that
	// nothing refers to the operation any more.
	ended(reusable bool)
}

// Only reads and writes have functions for these events.
func (*operation) counted(int) func() { return nil }
func (*operation) ended(bool)         {}

// call is the call of one replica.
type call struct {
	callState
	run func() // starts it; a reused operation keeps this, which saves an allocation
}

type callState struct {
	target  Target
	ctx     *callContext
	sent    health.Moment
	took    time.Duration
	err     error
	place   *health.Replica // set while it holds a place in the background
	running bool
	hedged  bool
	absent  bool // the answer to a read has no value
	late    bool // it ended after the count had a result
}

// monitor returns the monitor that learns from the calls.
func (o *operation) monitor() *health.Monitor {
	if o.op == opRead {
		return &o.c.shared.readHealth
	}
	return &o.c.shared.writeHealth
}

func (o *operation) pending() bool { return o.votes.Result() == tracker.Pending }

// plan appends the replicas that must be called now.
func (o *operation) plan(list []int) []int {
	for i, ok := o.votes.Next(); ok; i, ok = o.votes.Next() {
		list = append(list, i)
	}
	return list
}

// launch makes the first calls, and locks the mutex for the caller.
func (o *operation) launch(list []int) {
	o.woken.L, o.refs = &o.mu, 1
	o.send(list)
	o.mu.Lock()
	o.expireIn(o.c.straggler)
}

// advance makes the calls that the last change has made necessary, and reports whether
// there were any.
func (o *operation) advance() (sent bool) {
	for {
		i, ok := o.votes.Next()
		if !ok {
			return sent
		}
		o.send([]int{i})
		o.expireIn(o.c.straggler)
		sent = true
	}
}

// send starts a goroutine for each replica of the list, which it overwrites. Once the caller
// has left, a call fails unless it gets a place in the background.
func (o *operation) send(list []int) {
	contexts, now, sent := o.contexts(len(list)), health.Now(), list[:0]
	for k, i := range list {
		c := &o.calls[i]
		if i >= o.c.n {
			c.target.Owner = o.calls[o.votes.Owner(i)].target.Node
		}
		c.sent, c.ctx = now, o.common
		if contexts != nil {
			c.ctx = &contexts[k]
		}
		if o.returned && !o.takePlace(c) {
			o.fail(i, ErrSilent)
			continue
		}
		c.running = true
		if c.run == nil {
			c.run = func() { o.run(i) }
		}
		sent = append(sent, i)
	}
	o.refs += len(sent)
	o.c.shared.calls.Add(uint64(len(sent)))
	for _, i := range sent { // last, because launch does not hold the mutex
		go o.calls[i].run()
	}
}

// contexts returns a context for each of n calls that begin now, or nil if they have a
// common one. All but reads get the straggler timeout.
func (o *operation) contexts(n int) []callContext {
	if o.common != nil {
		return nil
	}
	var deadline *time.Time
	if o.op != opRead {
		at := time.Now().Add(o.c.straggler)
		deadline = &at
	}
	contexts := make([]callContext, n)
	for k := range contexts {
		c := &contexts[k]
		c.parent, c.deadline, c.follows = o.parent, deadline, deadline == nil
	}
	return contexts
}

// run makes call i. If that panics or ends its goroutine, the replica has failed.
func (o *operation) run(i int) {
	err := errExit
	defer func() {
		if p := recover(); p != nil {
			err = callPanicked(o.op, p)
		}
		o.finish(i, err)
	}()
	err = o.handler.ask(o.calls[i].ctx, i, o.calls[i].target)
}

// finish counts the end of call i.
func (o *operation) finish(i int, err error) {
	c := &o.calls[i]
	took := c.sent.Since()
	if o.c.observer != nil {
		o.report(c, took, err)
	}
	o.mu.Lock()
	learn(o.monitor(), c.ctx, c.target.Node, took, err)
	c.running, c.took, c.late = false, took, !o.pending()
	if c.place != nil {
		o.c.shared.background.Release(c.place)
	}
	if err == nil {
		o.votes.Ack(i, !c.absent)
	} else {
		o.fail(i, err)
	}
	if sent := o.advance(); !o.returned && (sent || !o.pending()) {
		o.signal()
	}
	if after := o.handler.counted(i); after != nil {
		o.mu.Unlock()
		o.c.guard(o.op, c.target, after)
		o.mu.Lock()
	}
	o.unref()
}

// fail records that replica i has failed, or is not called.
func (o *operation) fail(i int, err error) {
	o.calls[i].err = err
	o.failures = append(o.failures, NodeError{o.calls[i].target.Node, err})
	o.votes.Fail(i, failureOf(err))
}

// stop ends a count that is pending.
func (o *operation) stop(reason, cause error) {
	if o.pending() {
		o.reason, o.cause = reason, cause
		o.votes.Stop()
	}
}

func (o *operation) signal() {
	o.woken.Signal()
	select {
	case o.wake <- struct{}{}:
	default:
	}
}

// forever is the duration of a sleep without a timer.
const forever = time.Duration(1<<63 - 1)

// sleep releases the mutex until the caller is woken, d has passed, or the caller's context
// has ended, which stops the count.
func (o *operation) sleep(d time.Duration) {
	done := o.parent.Done()
	if done == nil && d == forever {
		o.woken.Wait()
		return
	}
	if o.wake == nil {
		o.wake = make(chan struct{}, 1)
	}
	var timeout <-chan time.Time
	if d != forever {
		timer := time.NewTimer(d)
		defer timer.Stop()
		timeout = timer.C
	}
	o.mu.Unlock()
	select {
	case <-o.wake:
	case <-timeout:
	case <-done:
	}
	o.mu.Lock()
	if o.parent.Err() != nil {
		o.stop(contextReason(o.parent))
	}
}

// detach ends the caller's part, and unlocks the mutex. If calls are left, they keep the
// coordinator from closing.
func (o *operation) detach() {
	o.returned = true
	o.refs--
	if o.refs > 0 {
		o.c.shared.inFlight.Add(1)
		o.mu.Unlock()
		return
	}
	o.end()
}

// unref ends the part of a goroutine, and unlocks the mutex.
func (o *operation) unref() {
	o.refs--
	if o.refs > 0 {
		o.mu.Unlock()
		return
	}
	defer o.c.shared.end()
	if o.op == opWrite {
		o.c.guard(o.op, o.calls[0].target, o.end) // for Done
	} else {
		o.end()
	}
}

// end ends the operation, and unlocks the mutex.
func (o *operation) end() {
	reusable := o.timer == nil || o.timer.Stop()
	o.mu.Unlock()
	o.handler.ended(reusable)
}
