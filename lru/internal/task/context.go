package task

import (
	"context"
	"sync"
	"time"
)

// taskContext is the context of Run. Many functions never ask whether their context has ended, so a
// cancelable context is allocated only on demand. A taskContext is not a field of the Task, because
// the function may keep it after the Task is recycled.
type taskContext struct {
	parent   context.Context
	attached bool // see Spec.Attached

	// mu guards the following fields.
	canceled bool // set by cancel
	mu       sync.Mutex
	own      context.Context // the cancelable context, or nil
	endOwn   context.CancelFunc
}

func (c *taskContext) cancel() {
	c.mu.Lock()
	c.canceled = true
	if c.endOwn != nil {
		c.endOwn()
	}
	c.mu.Unlock()
}

// Values for the parameter always of cancelable.
const (
	makeAlways     = true
	makeIfCanceled = false
)

// cancelable returns the context that can end. If there is none yet, it makes one if always is true
// or the task is canceled, and otherwise returns nil.
func (c *taskContext) cancelable(always bool) context.Context {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.own == nil && (always || c.canceled) {
		parent := c.parent
		if !c.attached {
			parent = context.WithoutCancel(parent)
		}
		c.own, c.endOwn = context.WithCancel(parent)
		if c.canceled {
			c.endOwn()
		}
	}
	return c.own
}

func (c *taskContext) Done() <-chan struct{} { return c.cancelable(makeAlways).Done() }

func (c *taskContext) Err() error {
	if own := c.cancelable(c.attached); own != nil {
		return own.Err()
	}
	return nil
}

func (c *taskContext) Deadline() (deadline time.Time, ok bool) {
	if c.attached {
		return c.parent.Deadline()
	}
	return deadline, false
}

// Value returns a value of the caller's context. Package context also calls Value to find the
// cancelable context, and then needs no goroutine to end the contexts derived from this one.
func (c *taskContext) Value(key any) any {
	if own := c.cancelable(makeIfCanceled); own != nil {
		return own.Value(key)
	}
	return c.parent.Value(key)
}
