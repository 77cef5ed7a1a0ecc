// Package task runs a function of the user that may hang or panic. A [Task] gives it a timeout and
// catches its panic, and a [Tracker] waits for all tasks of a cache.
package task

import (
	"context"
	"fmt"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"
)

// Job is what a Task does.
type Job interface {
	// Run calls the function. Its context ends when the limit is over, or after Cancel.
	Run(context.Context)
	// End is called once. failure is nil if Run has returned, and only then may End read what Run
	// has written. Otherwise it is a *Panic, a *Timeout, or the error of Tracker.Abort.
	End(failure error)
	// Late is called if Run returns after End was called.
	Late()
}

// Spec describes a Task.
type Spec struct {
	Name  string        // of the function, for errors
	Limit time.Duration // the longest that Run and End may take together, or Unlimited
	// Attached makes the context of Run end with that of the caller. Otherwise it has only its
	// values.
	Attached bool
}

// Unlimited is the Limit of a task that needs no timer.
const Unlimited time.Duration = 1<<63 - 1

// Task is one execution of a Job. It is meant to be a field of the Job, so that both take one
// allocation. Call Init, and then one of Go, Lead and RunInline.
//
// A task is settled when End has returned or the limit is over.
type Task struct {
	mu      sync.Mutex
	started sync.Cond // see Lead
	start   func()    // of the new goroutine; a go statement with arguments would allocate
	execution
}

// execution is the part of a Task that Recycle clears.
type execution struct {
	spec  Spec
	job   Job
	ctx   *taskContext
	begun time.Duration // since epoch
	panic *Panic        // of Run

	// Task.mu guards these fields.
	leader     chan struct{} // closed to wake the goroutine in Lead; nil if that needs none
	led        bool          // a goroutine waits in Lead
	canceled   bool
	ended      bool // somebody calls End, or is about to
	leaderEnds bool // and that is the goroutine in Lead or RunInline

	// The tracker guards these fields.
	aborted    bool
	settled    atomic.Bool
	tracker    *Tracker
	prev, next *Task
	timer      *time.Timer
	done       chan struct{} // closed when settled; nil if nobody waits
}

// epoch is time 0 of all tasks. The time of a testing/synctest bubble is before it.
var epoch = time.Now()

// Init starts the clock of t. The caller has called Add of the tracker, and t calls Done when it is
// settled.
func (t *Task) Init(ctx context.Context, tracker *Tracker, spec Spec, job Job) {
	if t.start == nil {
		t.started.L, t.start = &t.mu, t.runAfterSignal
	}
	t.spec, t.job, t.tracker, t.begun = spec, job, tracker, time.Since(epoch)
	t.ctx = &taskContext{parent: ctx, attached: spec.Attached}
	tracker.track(t)
}

// Recycle prepares t for another Init, or returns false if a timer or another goroutine may still
// use it. It is for the goroutine that has called Init.
func (t *Task) Recycle() bool {
	private := t.leaderEnds && t.timer == nil && !t.aborted // t is settled then, so these are final
	if private {
		t.execution = execution{}
	}
	return private
}

// Name returns that of the Spec.
func (t *Task) Name() string { return t.spec.Name }

// Parent returns the context that Init got.
func (t *Task) Parent() context.Context { return t.ctx.parent }

// Age returns the time since Init.
func (t *Task) Age() time.Duration { return time.Since(epoch) - t.begun }

// Go calls Run and End on a new goroutine.
func (t *Task) Go() { go t.start() }

// RunInline calls Run and End on this goroutine, which neither a limit nor Cancel can free. Run
// gets the context of the caller.
func (t *Task) RunInline() {
	t.leaderEnds = true
	t.run(t.ctx.parent)
}

// Lead is like Go, but waits until Run has returned, t is canceled, or done is closed. In the first
// case it calls End itself, which must not hang then. That spares the new goroutine from growing its
// stack, which takes longer than the rest of a short task.
//
// At first it waits only for the start of that goroutine. The scheduler usually resumes it when Run
// has returned or blocks, so a Run that does not block needs no channel and no select.
func (t *Task) Lead(done <-chan struct{}) {
	t.mu.Lock()
	t.led = !t.canceled
	t.Go()
	t.started.Wait()
	if t.led {
		wake := make(chan struct{})
		t.leader = wake
		t.mu.Unlock()
		select {
		case <-wake:
		case <-done:
		}
		t.mu.Lock()
		t.release()
	}
	ends := t.leaderEnds
	t.mu.Unlock()
	if ends {
		t.end()
	}
}

// release lets Lead return. t is locked.
func (t *Task) release() {
	t.led = false
	if t.leader != nil {
		close(t.leader)
		t.leader = nil
	}
}

func (t *Task) runAfterSignal() {
	t.mu.Lock()
	t.started.Signal()
	t.mu.Unlock()
	t.run(t.ctx)
}

func (t *Task) run(ctx context.Context) {
	returned := false
	defer func() { // also after runtime.Goexit
		if !returned {
			t.panic = &Panic{recover(), debug.Stack()}
		}
		t.ctx.cancel()
		t.mu.Lock()
		late, led := t.ended, t.led && !t.ended
		t.ended = true
		if led {
			t.leaderEnds = true
			t.release()
		}
		t.mu.Unlock()
		if late {
			t.job.Late()
		} else if !led {
			t.end()
		}
	}()
	t.job.Run(ctx)
	returned = true
}

// end calls End after Run is over.
func (t *Task) end() {
	defer t.tracker.settle(t) // also after runtime.Goexit
	if t.panic != nil {
		t.job.End(t.panic)
	} else {
		t.job.End(nil)
	}
}

// abort calls End with err unless that was called already, and settles t.
func (t *Task) abort(err error) {
	defer t.tracker.settle(t) // also after runtime.Goexit
	t.mu.Lock()
	first := !t.ended
	t.ended = true
	t.mu.Unlock()
	t.Cancel()
	if first {
		t.job.End(err)
	}
}

func (t *Task) expire() { t.abort(&Timeout{t.spec.Name, t.spec.Limit}) }

// Cancel ends the context of Run, and lets Lead return.
func (t *Task) Cancel() {
	t.ctx.cancel()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.canceled = true
	t.release()
}

// Wait waits until t is settled. It returns false if done is closed first.
func (t *Task) Wait(done <-chan struct{}) bool {
	if t.settled.Load() {
		return true
	}
	select {
	case <-t.Settled():
		return true
	case <-done:
		return t.settled.Load()
	}
}

// Timeout is the failure of a function that did not return in time.
type Timeout struct {
	Name  string
	Limit time.Duration
}

func (e *Timeout) Error() string { return fmt.Sprintf("%s timed out after %v", e.Name, e.Limit) }

// Panic is the failure of a function that panicked or called runtime.Goexit.
type Panic struct {
	Value any    // the value of the panic; nil after runtime.Goexit
	Stack []byte // the stack of the goroutine, from the place that panicked
}

// Error returns the value of the panic, without the stack.
func (p *Panic) Error() string {
	if p.Value == nil {
		return "it called runtime.Goexit"
	}
	return fmt.Sprint(p.Value)
}

// Catch calls f, and then threw if f did not return. After runtime.Goexit it does not return
// either.
func Catch(f func(), threw func(*Panic)) {
	returned := false
	defer func() {
		if !returned {
			threw(&Panic{recover(), debug.Stack()})
		}
	}()
	f()
	returned = true
}

// Start runs a job that consists of two functions with Go.
func Start(ctx context.Context, tracker *Tracker, spec Spec, run func(context.Context), end func(failure error)) *Task {
	j := &funcs{run: run, end: end}
	tracker.Add()
	j.task.Init(ctx, tracker, spec, j)
	j.task.Go()
	return &j.task
}

type funcs struct {
	task Task
	run  func(context.Context)
	end  func(error)
}

func (j *funcs) Run(ctx context.Context) { j.run(ctx) }
func (j *funcs) End(failure error)       { j.end(failure) }
func (j *funcs) Late()                   {}
