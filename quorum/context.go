package quorum

import (
	"context"
	"runtime"
	"sync"
	"time"
	"weak"

	"github.com/distkit/distkit/quorum/internal/caller"
)

// callContext is the context passed to replica calls. It inherits its parent's values but, unless
// followsParent is set, not its cancellation, because the operation decides which calls outlive the
// caller. Building this from the context package would cost two more allocations.
//
// User code may retain a context indefinitely, so a callContext is never reused and must not point
// to its pooled operation.
type callContext struct {
	parent   context.Context
	deadline *time.Time // when the straggler timeout expires, or nil to use the parent's deadline

	// followsParent propagates the parent's cancellation, even after the operation has returned.
	// Single-replica reads need this because the value they return may be a stream.
	followsParent bool

	mu         sync.Mutex
	err        error                // set once, by cancel
	done       chan struct{}        // created lazily by Done
	afterFuncs map[*func()]struct{} // AfterFunc callbacks that have not run or been stopped
}

var _ context.Context = (*callContext)(nil)

// Deadline returns the straggler deadline for writes and repairs, and the parent's deadline for
// reads.
func (c *callContext) Deadline() (time.Time, bool) {
	if c.deadline == nil {
		return c.parent.Deadline()
	}
	return *c.deadline, true
}

// Done implements context.Context. It allocates the channel on first use.
func (c *callContext) Done() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.done != nil {
		return c.done
	}
	c.done = make(chan struct{})
	if c.err != nil {
		close(c.done)
	} else if c.followsParent && c.parent.Done() != nil {
		c.watchParent()
	}
	return c.done
}

// watchParent arranges for c to be canceled along with its parent. To avoid a leak under a
// long-lived parent, the callback holds only a weak pointer to c and is unregistered when c is
// garbage collected.
//
// The cleanup's argument must be weak too. The stop function refers to the parent, which can lead
// back to c through a stream, and an object that its cleanup can reach is never collected.
func (c *callContext) watchParent() {
	w := &parentWatch{ctx: weak.Make(c)}
	w.stop = context.AfterFunc(c.parent, w.cancel)
	runtime.AddCleanup(c, func(p weak.Pointer[parentWatch]) {
		if w := p.Value(); w != nil {
			w.stop()
		}
	}, weak.Make(w))
}

// parentWatch is a callContext's registration with its parent. Only the parent keeps it alive.
type parentWatch struct {
	ctx  weak.Pointer[callContext]
	stop func() bool
}

func (w *parentWatch) cancel() {
	if c := w.ctx.Value(); c != nil {
		c.cancel(c.parent.Err())
	}
}

// Err returns nil until the context is canceled.
func (c *callContext) Err() error {
	if c.followsParent {
		if err := c.parent.Err(); err != nil {
			c.cancel(err)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

// Value delegates to the parent, except that caller.Key returns the parent itself.
func (c *callContext) Value(key any) any {
	if key == (caller.Key{}) {
		return c.parent
	}
	v := c.parent.Value(key)
	// context.Cause uses Value to find the nearest cancelable context. Hide that context so that a
	// call that hits the straggler timeout does not report the cause of a parent that was canceled
	// long ago. WithoutCancel hides only that value, but it allocates, so use it only when needed.
	if _, isContext := v.(context.Context); isContext && c.deadline != nil && c.Err() != context.Canceled {
		return context.WithoutCancel(c.parent).Value(key)
	}
	return v
}

// AfterFunc runs f once c is canceled, unless stop is called first. The context package uses this
// method, after calling Done, to propagate cancellation. Without it, every derived context would
// need a goroutine.
func (c *callContext) AfterFunc(f func()) (stop func() bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil {
		go f()
		return func() bool { return false }
	}
	if c.afterFuncs == nil {
		c.afterFuncs = make(map[*func()]struct{})
	}
	c.afterFuncs[&f] = struct{}{}
	return func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		_, registered := c.afterFuncs[&f]
		delete(c.afterFuncs, &f)
		return registered
	}
}

// cancel cancels c with err and runs the AfterFunc callbacks. Later calls have no effect.
func (c *callContext) cancel(err error) {
	c.mu.Lock()
	after := c.afterFuncs
	if c.err == nil {
		c.err = err
		c.afterFuncs = nil
		if c.done != nil {
			close(c.done)
		}
	}
	c.mu.Unlock()
	for f := range after {
		(*f)()
	}
}
