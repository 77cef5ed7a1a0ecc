package pipeline

import (
	"context"
	"sync/atomic"
	"time"
)

// batch is a group of calls that share one round trip to a node. Either execute completes the calls
// when the reply arrives, or onTimeout fails them. Whichever runs second finds completed set and
// does nothing.
type batch[R any] struct {
	*batcher[R]
	calls     []*Call[R]
	trip      Trip[R]
	counted   bool          // included in batcher.inFlight, so pending calls are sent when this batch returns
	fast      bool          // value of batcher.fast when the batch was created
	timeout   time.Duration // maximum wait for the reply
	probe     bool          // set by execute if this round trip probes a node whose breaker is open
	start     time.Duration // when the round trip began
	completed atomic.Bool   // set by execute or onTimeout, whichever completes the calls
	timer     *time.Timer   // calls onTimeout
	timedOut  chan struct{} // closed by onTimeout
}

// fail completes every call in the batch with err.
func (b *batch[R]) fail(err error) {
	for _, c := range b.calls {
		c.Err = err
		b.finish(c, b.start)
	}
}

// run executes b, followed by more batches for as long as calls are pending.
func (b *batch[R]) run() {
	for b != nil {
		b = b.execute()
	}
}

// connectTrips is an upper bound on the round trips that a client needs to open a connection and
// run a script on it. On a high-latency link, those can take longer than the timeout. The calls
// still fail on time, but the client has connectTrips times the timeout to finish connecting for
// later calls. Otherwise, it would never establish a connection.
const connectTrips = 6

// execute performs the round trip and completes the calls. It returns the next batch to run, or nil
// if there is none.
func (b *batch[R]) execute() *batch[R] {
	node := b.batcher
	counted := b.counted // read now, because another goroutine may reuse b after recycle
	var ok bool
	b.probe, ok = node.breaker.allow()
	if !ok {
		b.fail(node.breaker.openError())
		node.recycle(b)
		return node.release(counted)
	}

	cause := b.send()
	if !b.completed.CompareAndSwap(false, true) {
		return nil // onTimeout has already failed the calls
	}

	reusable := b.timer.Stop() // if the timer has fired, onTimeout may still access b
	end := b.Now()
	if cause != nil {
		node.fail(b.calls[0].Key, cause, b.probe)
	} else {
		node.breaker.succeed()
		if b.Dependent != nil {
			b.Dependent.closeBreaker(node.node)
		}
		if fast := end-b.start < b.Timeout/connectTrips; fast != node.fast.Load() {
			node.fast.Store(fast)
		}
	}
	for _, c := range b.calls { // runs after the breaker update, because callers may retry immediately
		b.trip.Complete(c, b.start, end)
		b.finish(c, b.start)
	}
	if reusable {
		node.recycle(b)
	}
	return node.release(counted)
}

// send starts the timeout timer and performs the round trip. It returns an error if the node
// failed.
func (b *batch[R]) send() error {
	ctx := context.Background()
	if len(b.calls) == 1 && b.calls[0].ctx != nil { // client hooks may read the context's values
		ctx = context.WithoutCancel(b.calls[0].ctx)
	}
	b.trips.Add(1)
	b.commands.Add(uint64(b.trip.Prepare(b.calls, &b.completed)))
	b.start = b.Now()
	b.completed.Store(false)
	if b.timer == nil {
		b.timedOut = make(chan struct{})
		b.timer = time.AfterFunc(b.timeout, b.onTimeout)
	} else {
		b.timer.Reset(b.timeout)
	}

	// Give the client extra time to connect to a node that is not known to be fast. The timer above
	// still fails the calls on time, whatever the client does.
	if b.BackgroundConnect && !b.fast {
		ctx, cancel := context.WithTimeout(ctx, connectTrips*b.timeout)
		defer cancel()
		return b.trip.Send(ctx)
	}
	return b.trip.Send(&tripContext{Context: ctx, deadline: time.Now().Add(b.timeout), timedOut: b.timedOut})
}

// onTimeout fails the calls with a timeout error. A reply that arrives later is ignored.
func (b *batch[R]) onTimeout() {
	if !b.completed.CompareAndSwap(false, true) {
		return
	}
	close(b.timedOut)
	node := b.batcher
	cause := noAnswer(b.timeout)
	node.fail(b.calls[0].Key, cause, b.probe)
	b.fail(Unavailable(cause))
	// Do not recycle b, because the round trip may still be using it.
	if next := node.release(b.counted); next != nil {
		go next.run()
	}
}
