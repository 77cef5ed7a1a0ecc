package redislimit_test

// This file is a model of a key's fixed or sliding windows. window.lua must produce exactly its replies,
// values and TTLs.

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// windowCall is one call of window.lua. Periods are in milliseconds.
type windowCall struct {
	now             time.Time
	mode            string // "", "!", "=", or refundMode
	sliding         bool
	periods, limits []int64
	charges         []int64
}

// refundMode refunds events that were charged refundAge milliseconds ago.
const (
	refundMode = "-500"
	refundAge  = 500
)

// String returns c as an argument for replay.lua.
func (c windowCall) String() string {
	text := fmt.Appendf(nil, "current\tkey\t%d\t%d\t%d%s", c.now.Unix(), c.now.Nanosecond()/1000, len(c.periods), c.mode)
	for i, period := range c.periods {
		text = fmt.Appendf(text, "\t%d\t%d\t%d", period, c.limits[i], map[bool]int{true: 1}[c.sliding])
	}
	for _, n := range c.charges {
		text = fmt.Append(text, "\t", n)
	}
	return string(text)
}

type refWindow struct {
	period, index, previous, current int64
	limit                            int64 // 0 unless the call enforces this window
	onlyIfCharged                    bool  // storing it would prolong an inherited count
}

func (w *refWindow) maxCount() int64 { return 1 << 51 / w.period }

func (w *refWindow) rest(now int64) int64 { return w.period - now%w.period }

// used returns the events that count at time now.
func (w *refWindow) used(now int64) int64 {
	return w.current + (w.previous*w.rest(now)+w.period-1)/w.period
}

func (w *refWindow) resetAfter(now int64, sliding bool) int64 {
	switch {
	case w.used(now) == 0:
		return 0
	case sliding && w.current > 0:
		return w.rest(now) + w.period
	}
	return w.rest(now)
}

// advanced returns w as of time now.
func (w refWindow) advanced(now int64, sliding bool) *refWindow {
	next := &refWindow{period: w.period, index: now / w.period}
	if w.index >= next.index { // also if the clock was set back
		next.current = min(w.current, w.maxCount())
	}
	if sliding && w.index == next.index {
		next.previous = min(w.previous, w.maxCount())
	} else if sliding && w.index == next.index-1 {
		next.previous = min(w.current, w.maxCount())
	}
	return next
}

// refWindows is a key's stored windows.
type refWindows []refWindow

// apply executes c, and returns what replay.lua must report for it.
func (stored *refWindows) apply(c windowCall) string {
	now := c.now.UnixMilli()
	var old, all []*refWindow
	var longest, lastReset int64
	for _, w := range *stored {
		old = append(old, w.advanced(now, c.sliding))
		longest, lastReset = max(longest, w.period), max(lastReset, old[len(old)-1].resetAfter(now, c.sliding))
	}

	var reply []string
	mustStore := false
	for i, period := range c.periods {
		var w *refWindow
		if j := slices.IndexFunc(old, func(w *refWindow) bool { return w.period == period && w.limit == 0 }); j >= 0 {
			w = old[j]
		} else {
			w = &refWindow{period: period, index: now / period}
			for _, shorter := range old {
				if shorter.period <= period {
					w.current = max(w.current, min(shorter.used(now), w.maxCount()))
				}
			}
			w.onlyIfCharged = w.resetAfter(now, c.sliding) >= lastReset
			mustStore = mustStore || !w.onlyIfCharged
		}
		w.limit = c.limits[i]
		all = append(all, w)
		reply = append(reply, fmt.Sprint(w.current, w.previous, w.rest(now)))
	}
	for _, w := range old {
		if w.limit == 0 && (w.used(now) > 0 || w.period < longest) && len(all) < len(c.periods)+8 {
			all = append(all, w)
		}
	}

	outcome := "reply=" + strings.Join(reply, " ")
	if charged := c.charge(all); charged || mustStore {
		*stored = nil
		var words []string
		var life int64
		for _, w := range all {
			if charged || !w.onlyIfCharged {
				*stored = append(*stored, *w)
				words = append(words, fmt.Sprint(w.period, w.index, w.previous, w.current))
				life = max(life, w.rest(now)+map[bool]int64{true: w.period}[c.sliding])
			}
		}
		outcome += fmt.Sprintf(",value=%s,ttl=%d", strings.Join(words, " "), life+1)
	}
	return strings.ReplaceAll(outcome, " ", "_")
}

// charge applies c's charges to the windows, and reports whether any was allowed.
func (c windowCall) charge(windows []*refWindow) (charged bool) {
	now := c.now.UnixMilli()
	for _, n := range c.charges {
		exceeds := func(w *refWindow) bool { return w.limit > 0 && w.used(now)+n > w.limit }
		if n > 0 && c.mode != "=" && slices.ContainsFunc(windows, exceeds) {
			if c.mode == "!" && !charged {
				break
			}
			continue
		}
		charged = true
		for _, w := range windows {
			switch {
			case c.mode == refundMode && now%w.period < refundAge: // the charge was in an earlier window
			case c.mode == "=" && w.limit > 0:
				w.current = max(w.current, min(w.current+n, w.limit))
			case c.mode == "=":
				w.current = max(w.current, min(w.current+n, w.maxCount()))
			default:
				w.current = max(0, w.current+n)
			}
		}
	}
	return charged
}
