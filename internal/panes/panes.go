// Package panes divides time into fixed-width intervals called panes. A sliding window consists of
// several panes and expires one whole pane at a time.
package panes

import (
	"math"
	"time"
)

// Earliest is the earliest time that [Nano] returns, in 1823.
const Earliest = math.MinInt64 / 2

// Nano returns t in nanoseconds since the Unix epoch. A time before 1823 or after 2262
// becomes the nearest one that is valid. t.UnixNano would overflow instead, and a clock
// that is centuries ahead would look like one that was set back.
func Nano(t time.Time) int64 {
	const second = int64(time.Second)
	switch s := t.Unix(); {
	case s <= Earliest/second:
		return Earliest
	case s >= math.MaxInt64/second:
		return math.MaxInt64
	}
	return t.UnixNano()
}

// Divide returns a/b, rounded down, and the remainder, for b > 0.
func Divide(a, b int64) (quotient, remainder int64) {
	quotient, remainder = a/b, a%b
	if remainder < 0 {
		quotient, remainder = quotient-1, remainder+b
	}
	return quotient, remainder
}

// Width returns the width of n panes, of which n-1 cover the duration d. The newest
// one is not complete, so it does not count.
func Width(d time.Duration, n int) int64 { return int64(d-1)/int64(n-1) + 1 }

// Clock has the number of the newest pane of a window. Panes are numbered since the Unix
// epoch, so that windows on several machines have the same panes.
type Clock struct {
	Width  int64 // the duration of a pane, in nanoseconds
	Begun  bool  // Turn has been called, so Newest and Start are set
	Newest int64 // the number of the newest pane
	Start  int64 // when the newest pane began, in Unix nanoseconds
}

// Pane returns the number of the pane of a time. It needs a division only if the time
// is not in the newest pane.
func (c *Clock) Pane(at int64) int64 {
	if c.Begun && uint64(at)-uint64(c.Start) < uint64(c.Width) {
		return c.Newest
	}
	pane, _ := Divide(at, c.Width)
	return pane
}

// Passed returns the number of panes that have begun after the newest one until the
// time at. It returns 0 for a time before the newest pane, and before the first Turn.
func (c *Clock) Passed(at int64) uint64 {
	if !c.Begun || uint64(at)-uint64(c.Start) < uint64(c.Width) { // inlined, without a call
		return 0
	}
	return c.passed(at)
}

func (c *Clock) passed(at int64) uint64 {
	if pane, _ := Divide(at, c.Width); pane > c.Newest {
		return uint64(pane) - uint64(c.Newest)
	}
	return 0
}

// Turn makes the given pane the newest one.
func (c *Clock) Turn(pane int64) {
	c.Begun = true
	c.Newest = pane
	c.Start = pane * c.Width
}
