package errlog

import (
	"cmp"
	"log/slog"
	"slices"
	"sync"
	"time"
)

const (
	interval  = 10 * time.Second // the minimum time between lines with the same kind, source and cause
	maxLines  = 4                // per kind and interval
	maxCauses = 16               // the number of recent causes that are counted per source
	maxIdle   = time.Minute      // a failure that has not recurred for this long is forgotten
)

// The throttles are global, because a program can have a cache or limiter per tenant.
var (
	mu        sync.Mutex
	throttles = map[kind]*throttle{}
)

// A kind is a message and its level.
type kind struct {
	pkg, what string
	level     slog.Level
}

// A throttle chooses the lines of one kind. A failure that finds no room waits for its turn. There is no timer,
// which could fire after a test has ended, so the line is written by a later call, perhaps another source's.
type throttle struct {
	kind
	sources map[Source]*history
	recent  []failure // the lines of the last interval, oldest first
	latest  time.Time // of any failure
	lines   int
	writing bool // a goroutine is in drain
}

// A history holds the recent failures of one source.
type history struct {
	turn     int // the number of its last line, or 0
	failures []*failure
}

// A failure counts the errors that have one source and cause.
type failure struct {
	source        Source
	cause         cause
	count         int // since the last line
	seen, printed time.Time
	since         time.Time // of the last line, or else of the first error
}

// due reports whether f has recurred since its own interval ended.
func (f *failure) due() bool { return f.seen.Sub(f.printed) >= interval }

// record counts n failures. If there is a line to write, it returns a throttle that the caller must drain.
func record(k kind, s Source, c cause, n int) *throttle {
	mu.Lock()
	defer mu.Unlock()
	now, t := time.Now(), throttles[k]
	if t == nil || now.Before(t.latest) { // the clock restarts in a new synctest bubble
		t = &throttle{kind: k, sources: map[Source]*history{}}
		throttles[k] = t
	}
	t.latest = now
	h := t.sources[s]
	if h == nil {
		h = new(history)
		t.sources[s] = h
	}
	i := slices.IndexFunc(h.failures, func(f *failure) bool { return f.cause.text == c.text })
	if i < 0 {
		if len(h.failures) == maxCauses {
			slices.SortStableFunc(h.failures, func(a, b *failure) int { return a.seen.Compare(b.seen) })
			h.failures = h.failures[1:]
		}
		i = len(h.failures)
		h.failures = append(h.failures, &failure{source: s, since: now})
	}
	f := h.failures[i]
	if now.Sub(f.seen) > maxIdle {
		f.count = 0
	}
	f.cause, f.seen = c, now
	f.count += n
	if t.writing || !f.due() || !t.hasRoom(f, now) {
		return nil
	}
	t.writing = true
	return t
}

// hasRoom reports whether the cap allows a line for f. No one source or cause may use up the cap.
func (t *throttle) hasRoom(f *failure, now time.Time) bool {
	for len(t.recent) > 0 && now.Sub(t.recent[0].printed) >= interval {
		t.recent = t.recent[1:]
	}
	return len(t.recent) < maxLines-1 || len(t.recent) < maxLines &&
		slices.ContainsFunc(t.recent, func(line failure) bool { return line.source != f.source }) &&
		slices.ContainsFunc(t.recent, func(line failure) bool { return line.cause.text != f.cause.text })
}

// drain writes lines until none is due, or the cap is reached.
func (t *throttle) drain() {
	f, ok := t.next()
	defer func() {
		if ok { // the handler called runtime.Goexit
			t.drain()
		}
	}()
	for ; ok; f, ok = t.next() {
		t.write(f)
	}
}

// next takes the next line. The source that was printed longest ago goes first, and among those that never were, the
// one that failed last. A source's causes take turns too.
func (t *throttle) next() (line failure, ok bool) {
	mu.Lock()
	defer mu.Unlock()
	now := time.Now()
	var best *failure
	for s, h := range t.sources {
		h.failures = slices.DeleteFunc(h.failures, func(f *failure) bool { return now.Sub(f.seen) > maxIdle })
		if len(h.failures) == 0 {
			delete(t.sources, s)
		}
		var first *failure
		for _, f := range h.failures {
			if f.due() && t.hasRoom(f, now) && (first == nil || f.since.Before(first.since)) {
				first = f
			}
		}
		if first != nil && (best == nil || cmp.Or(h.turn-t.sources[best.source].turn, best.seen.Compare(first.seen)) < 0) {
			best = first
		}
	}
	if t.writing = best != nil; !t.writing {
		return line, false
	}
	t.lines++
	best.printed, best.since, t.sources[best.source].turn = now, now, t.lines
	line, best.count = *best, 0
	t.recent = append(t.recent, line)
	return line, true
}

// Reset forgets the earlier lines, for tests.
func Reset() {
	mu.Lock()
	defer mu.Unlock()
	clear(throttles)
}
