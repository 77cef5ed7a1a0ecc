// Package timer provides a timer that releases its function when it is stopped.
//
// In a process with many timers, the runtime can keep a stopped time.Timer and its function until the
// timer was due. Use this package if the function refers to a user's values or to a whole cache. The
// same applies to context.WithTimeout, so a context must not refer to them either.
package timer

import "time"

// Timer calls a function once, unless it is stopped first.
type Timer struct {
	timer *time.Timer
	f     func()
}

// AfterFunc is like [time.AfterFunc], at the cost of two more allocations.
func AfterFunc(d time.Duration, f func()) *Timer {
	t := &Timer{f: f}
	t.timer = time.AfterFunc(d, func() { t.f() })
	return t
}

// Stop is like [time.Timer.Stop].
func (t *Timer) Stop() bool {
	stopped := t.timer.Stop()
	if stopped {
		t.f = nil
	}
	return stopped
}
