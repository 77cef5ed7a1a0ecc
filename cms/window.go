package cms

import (
	"fmt"
	"slices"
	"time"

	"github.com/distkit/distkit/internal/invariants"
	"github.com/distkit/distkit/internal/nocopy"
	"github.com/distkit/distkit/internal/panes"
)

// Window counts how often keys were added recently, for example in the last hour. It is
// a count-min sketch in which each counter is divided into panes of time. Panes have a
// length of window/(panes-1). So a Window covers at least its duration, and at most one
// pane more.
//
// Panes begin at multiples of their length since the Unix epoch, so the windows of
// several nodes merge pane by pane. A count is the sum, over the panes, of the smallest
// counter in each, which is closer to the truth than the smallest sum.
//
// The panes of a counter lie side by side, so a key costs one cache line in each row,
// as in a [Sketch]. Each addition clears expired panes near its own counters. So no
// addition has to clear all counters at once.
//
// A time before the newest pane counts as the newest pane, for additions and queries.
// So setting the clock back loses nothing. But if a clock was far ahead, the window
// stops until that time or Reset. Times before 1823 or after 2262 count as the nearest
// time in between.
//
// Any number of goroutines may query a Window while none changes it. The zero Window is
// empty, and you can decode into it. Adding to it panics: use [NewWindow].
type Window struct {
	nocopy.Guard // makes encoders refuse a copy
	slidingWindow
}

// slidingWindow holds the fields of a Window.
type slidingWindow struct {
	past                history // first, because it takes no memory there
	width, depth, panes uint64
	narrow              []uint32 // row after row; the panes of a counter lie side by side
	wide                []uint64 // nil unless WithWideCounters
	current             []int64  // by neighborhood: the pane up to which it is cleared
	totals              []uint64 // by slot: the additions of its pane
	window              time.Duration
	clock               panes.Clock
	slot                uint64 // slot of the newest pane; pane p has slot p mod panes
	keyed
}

const (
	defaultPanes = 8
	minPanes     = 2
	maxPanes     = 64
	// neighborhood is the number of places that are cleared at a time. A small number
	// keeps additions fast, and a large one saves memory, because each neighborhood
	// stores when it was cleared.
	neighborhood = 16
)

// WithPanes sets the number of panes, 2 to 64. The default is 8. It applies to Window.
// With more panes, the covered time is closer to the window, within 1/(n-1) of it, but
// the window takes more memory.
func WithPanes(n int) Option {
	return func(c *config) {
		c.panes = n
		c.Note(optPanes)
		if n < minPanes || n > maxPanes {
			c.Fail("number of panes is %d, want %d to %d", n, minPanes, maxPanes)
		}
	}
}

// NewWindow returns an empty Window over the last d > 0. The probability that an
// estimate is more than epsilon times the total of the window above the truth is at
// most delta. It takes the memory of New(epsilon, delta) for each pane. The options
// WithPanes, WithWideCounters and WithSecret apply.
func NewWindow(epsilon, delta float64, d time.Duration, opts ...Option) (*Window, error) {
	c, err := newConfig("NewWindow", optPanes|optWide|optSecret, opts)
	if err != nil {
		return nil, err
	}
	width, depth, err := sizeFor(epsilon, delta)
	if err != nil {
		return nil, err
	}
	if d <= 0 {
		return nil, fmt.Errorf("cms: window is %v, want more than 0", d)
	}
	w := &Window{slidingWindow: slidingWindow{width: width, depth: depth, panes: defaultPanes, window: d, keyed: c.keyed}}
	if c.Has(optPanes) {
		w.panes = uint64(c.panes)
	}
	if err := checkSize(width, depth, w.panes*counterBytes(c.wide)); err != nil {
		return nil, err
	}
	w.clock.Width = panes.Width(d, int(w.panes))
	n := width * depth
	if c.wide {
		w.wide = make([]uint64, n*w.panes)
	} else {
		w.narrow = make([]uint32, n*w.panes)
	}
	w.current = make([]int64, (n+neighborhood-1)/neighborhood)
	w.totals = make([]uint64, w.panes)
	return w, nil
}

// Add counts key once and returns its new estimate for the window.
func (w *Window) Add(key []byte) uint64 { return w.AddHashNAt(time.Now(), w.Hash(key), 1) }

// AddString is like Add for a string key.
func (w *Window) AddString(key string) uint64 {
	return w.AddHashNAt(time.Now(), w.HashString(key), 1)
}

// AddHash is like Add for a key with the hash h. See [Sketch.AddHash] for h.
func (w *Window) AddHash(h uint64) uint64 { return w.AddHashNAt(time.Now(), h, 1) }

// AddN counts key n times and returns its new estimate. It takes as long as Add.
func (w *Window) AddN(key []byte, n uint64) uint64 { return w.AddHashNAt(time.Now(), w.Hash(key), n) }

// AddStringN is like AddN for a string key.
func (w *Window) AddStringN(key string, n uint64) uint64 {
	return w.AddHashNAt(time.Now(), w.HashString(key), n)
}

// AddHashN is like AddN for a key with the hash h. See AddHash for h.
func (w *Window) AddHashN(h, n uint64) uint64 { return w.AddHashNAt(time.Now(), h, n) }

// AddAt is like Add at the time now.
func (w *Window) AddAt(now time.Time, key []byte) uint64 { return w.AddHashNAt(now, w.Hash(key), 1) }

// AddStringAt is like AddString at the time now.
func (w *Window) AddStringAt(now time.Time, key string) uint64 {
	return w.AddHashNAt(now, w.HashString(key), 1)
}

// AddHashAt is like AddHash at the time now.
func (w *Window) AddHashAt(now time.Time, h uint64) uint64 { return w.AddHashNAt(now, h, 1) }

// AddNAt is like AddN at the time now.
func (w *Window) AddNAt(now time.Time, key []byte, n uint64) uint64 {
	return w.AddHashNAt(now, w.Hash(key), n)
}

// AddStringNAt is like AddStringN at the time now.
func (w *Window) AddStringNAt(now time.Time, key string, n uint64) uint64 {
	return w.AddHashNAt(now, w.HashString(key), n)
}

// AddHashNAt is like AddHashN at the time now.
func (w *Window) AddHashNAt(now time.Time, h, n uint64) uint64 {
	if w.width == 0 {
		panic("cms: Add to a zero Window, make one with NewWindow")
	}
	if n == 0 {
		return w.CountHashAt(now, h)
	}
	w.turn(panes.Nano(now))
	if invariants.Enabled {
		defer w.checkChange(h, n)
	}
	w.totals[w.slot] = plus(w.totals[w.slot], n)
	x, g := spread(h)
	if w.wide != nil {
		return addPanes(w, w.wide, x, g, n)
	}
	return addPanes(w, w.narrow, x, g, narrowed[uint32](n))
}

// Count returns an estimate of how often key was added during the window. It is never
// too low, and with probability 1-Delta at most ErrorBound too high. Delta is e^-Depth.
func (w *Window) Count(key []byte) uint64 { return w.CountHashAt(time.Now(), w.Hash(key)) }

// CountString is like Count for a string key.
func (w *Window) CountString(key string) uint64 {
	return w.CountHashAt(time.Now(), w.HashString(key))
}

// CountHash is like Count for a key with the hash h. See AddHash for h.
func (w *Window) CountHash(h uint64) uint64 { return w.CountHashAt(time.Now(), h) }

// CountAt is like Count at the time now.
func (w *Window) CountAt(now time.Time, key []byte) uint64 { return w.CountHashAt(now, w.Hash(key)) }

// CountStringAt is like CountString at the time now.
func (w *Window) CountStringAt(now time.Time, key string) uint64 {
	return w.CountHashAt(now, w.HashString(key))
}

// CountHashAt is like CountHash at the time now.
func (w *Window) CountHashAt(now time.Time, h uint64) uint64 {
	if w.width == 0 {
		return 0
	}
	x, g := spread(h)
	if w.wide != nil {
		return countPanes(w, w.wide, x, g, w.over(panes.Nano(now)))
	}
	return countPanes(w, w.narrow, x, g, w.over(panes.Nano(now)))
}

// Total returns the number of additions of all keys in the window.
func (w *Window) Total() uint64 { return w.TotalAt(time.Now()) }

// TotalAt is like Total at the time now.
func (w *Window) TotalAt(now time.Time) (total uint64) {
	if w.width == 0 {
		return 0
	}
	for age := range w.panes - w.over(panes.Nano(now)) {
		total = plus(total, w.totals[w.aged(age)])
	}
	return total
}

// ErrorBound returns e/width times Total, rounded up. With probability 1-Delta, an
// estimate is at most that much above the truth.
func (w *Window) ErrorBound() uint64 { return w.ErrorBoundAt(time.Now()) }

// ErrorBoundAt is like ErrorBound at the time now.
func (w *Window) ErrorBoundAt(now time.Time) uint64 { return errorBound(w.width, w.TotalAt(now)) }

// Width returns the number of counters in a row, for each pane.
func (w *Window) Width() int { return int(w.width) }

// Depth returns the number of rows.
func (w *Window) Depth() int { return int(w.depth) }

// Window returns the shortest duration that the counts cover.
func (w *Window) Window() time.Duration { return w.window }

// Panes returns the number of panes.
func (w *Window) Panes() int { return int(w.panes) }

// Clone returns an independent copy of w.
func (w *Window) Clone() *Window {
	c := &Window{slidingWindow: w.slidingWindow}
	c.narrow, c.wide = slices.Clone(w.narrow), slices.Clone(w.wide)
	c.current, c.totals = slices.Clone(w.current), slices.Clone(w.totals)
	return c
}

// Reset sets all counts to 0 and forgets all times. w keeps its size and secret.
func (w *Window) Reset() {
	clear(w.narrow)
	clear(w.wide)
	clear(w.current)
	clear(w.totals)
	w.clock = panes.Clock{Width: w.clock.Width}
	w.slot = 0
}

// SizeBytes returns the size of the counters in bytes.
func (w *Window) SizeBytes() int {
	return 4*cap(w.narrow) + 8*cap(w.wide) + 8*cap(w.current) + 8*cap(w.totals)
}
