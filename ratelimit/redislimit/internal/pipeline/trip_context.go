package pipeline

import (
	"context"
	"time"
)

// tripContext is the context for one round trip. It is done when batch.onTimeout closes timedOut.
// context.WithDeadline would start a second timer for the same deadline, and timers are a
// significant part of a round trip's local overhead.
type tripContext struct {
	context.Context // supplies only values
	deadline        time.Time
	timedOut        <-chan struct{}
}

func (c *tripContext) Deadline() (time.Time, bool) { return c.deadline, true }
func (c *tripContext) Done() <-chan struct{}       { return c.timedOut }

func (c *tripContext) Err() error {
	select {
	case <-c.timedOut:
		return context.DeadlineExceeded
	default:
		return nil
	}
}

func (*tripContext) String() string { return "redislimit round trip context" }
