package task

import (
	"context"
	"sync"
	"time"
)

// taskContext is the context of a user's function. It has the values of the caller's context, and a
// deadline of its own. Many functions never ask whether their context has ended, so a context that
// can end is allocated only on demand. A taskContext is not a field of the Task, because the
// function may keep it after the Task is recycled.
type taskContext struct {
	parent   context.Context
	deadline time.Time // the end of the limit; zero if there is none
	hidden   bool      // see Spec.HideLimit
	attached bool      // see Spec.Attached

	// mu guards the following fields.
	canceled bool // set by cancel
	mu       sync.Mutex
	own      context.Context // the context that can end, or nil
	endOwn   context.CancelFunc
}

// init sets the deadline to the limit of spec after now.
func (c *taskContext) init(parent context.Context, now time.Time, spec *Spec) {
	c.parent = parent
	c.hidden = spec.HideLimit
	if spec.Limit != Unlimited {
		c.deadline = now.Add(spec.Limit)
	}
}

// orCallers returns the earlier of own and the deadline of an attached caller. A zero time means none.
func (c *taskContext) orCallers(own time.Time) time.Time {
	if !c.attached {
		return own
	}
	if callers, ok := c.parent.Deadline(); ok && (own.IsZero() || callers.Before(own)) {
		return callers
	}
	return own
}

func (c *taskContext) overdue() bool { return !c.deadline.IsZero() && time.Until(c.deadline) <= 0 }

// cancel ends c, and reports whether that was before its deadline.
func (c *taskContext) cancel() (inTime bool) {
	inTime = !c.overdue()
	if !inTime {
		// The timer of c is due. Let that end c, so that the error names the right cause.
		if c.orCallers(c.deadline).Equal(c.deadline) {
			<-c.Done()
		}
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.canceled = true
	if c.endOwn != nil {
		c.endOwn()
	}
	return inTime
}

// Values for the parameter always of cancelable.
const (
	makeAlways     = true
	makeIfCanceled = false
)

// cancelable returns the context that can end. If there is none yet, it makes one if always is true
// or c is canceled, and otherwise returns nil.
func (c *taskContext) cancelable(always bool) context.Context {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.own != nil || (!always && !c.canceled) {
		return c.own
	}

	parent := c.parent
	if !c.attached {
		parent = context.WithoutCancel(parent)
	}
	if c.canceled || c.deadline.IsZero() {
		c.own, c.endOwn = context.WithCancel(parent)
	} else {
		c.own, c.endOwn = context.WithDeadline(parent, c.deadline)
	}
	if c.canceled {
		c.endOwn()
	}
	return c.own
}

func (c *taskContext) Done() <-chan struct{} { return c.cancelable(makeAlways).Done() }

func (c *taskContext) Err() error {
	mayHaveEnded := c.attached || c.overdue()
	if own := c.cancelable(mayHaveEnded); own != nil {
		return own.Err()
	}
	return nil
}

func (c *taskContext) Deadline() (deadline time.Time, ok bool) {
	if !c.hidden {
		deadline = c.deadline
	}
	deadline = c.orCallers(deadline)
	return deadline, !deadline.IsZero()
}

// Value returns a value of the caller's context. Package context also calls Value to find the
// context that can end. It asks that one for the cause, and needs no goroutine to end the contexts
// derived from c.
func (c *taskContext) Value(key any) any {
	if own := c.cancelable(makeIfCanceled); own != nil {
		return own.Value(key)
	}
	value := c.parent.Value(key)
	if _, isContext := value.(context.Context); isContext { // package context must not find the caller's
		return c.cancelable(makeAlways).Value(key)
	}
	return value
}
