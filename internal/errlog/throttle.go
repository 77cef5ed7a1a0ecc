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
	maxIdle   = time.Hour        // a failure that has not recurred for this long is forgotten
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
	sources map[Source]*history
	recent  []failure // the lines of the last interval, oldest first
	latest  time.Time // of any failure
	writing bool      // a goroutine is writing the lines from next
}

// A history holds the recent failures of one source.
type history struct {
	printed  time.Time
	failures []*failure // in the order of their turns
}

// A failure counts the errors that have one source and cause.
type failure struct {
	source        Source
	cause         cause
	count         int // since the last line
	seen, printed time.Time
	gap           time.Duration // the longest time between two of its errors
}

// record counts n failures. If there is a line to write, it returns a throttle, and the caller must call next until that returns nil.
func record(k kind, s Source, c cause, n int) *throttle {
	mu.Lock()
	defer mu.Unlock()
	now, t := time.Now(), throttles[k]
	if t == nil || now.Before(t.latest) { // the clock restarts in a new synctest bubble
		t = &throttle{sources: map[Source]*history{}}
		throttles[k] = t
	}
	h := t.sources[s]
	if h == nil {
		h = new(history)
		t.sources[s] = h
	}
	i := slices.IndexFunc(h.failures, func(f *failure) bool { return f.cause.text == c.text })
	if i < 0 {
		if len(h.failures) == maxCauses {
			h.remove(slices.MinFunc(h.failures, func(a, b *failure) int { return a.seen.Compare(b.seen) }))
		}
		i = len(h.failures)
		h.failures = append(h.failures, &failure{source: s, seen: now})
	}
	f := h.failures[i]
	if now.Sub(f.seen) > maxIdle {
		*f = failure{source: s, seen: now}
	}
	f.gap = max(f.gap, now.Sub(f.seen))
	f.cause, f.seen, t.latest = c, now, now
	f.count += n
	if t.writing || !t.allows(f, now) {
		return nil
	}
	t.writing = true
	return t
}

func (h *history) remove(f *failure) {
	h.failures = slices.DeleteFunc(h.failures, func(other *failure) bool { return other == f })
}

// allows reports whether f may have a line. It must have recurred since its own interval ended, and must not seem to
// be over. The cap must have room, which no one source or cause may use up.
func (t *throttle) allows(f *failure, now time.Time) bool {
	if f.seen.Before(f.printed.Add(interval)) || now.Sub(f.seen) > max(time.Minute, 2*f.gap) {
		return false
	}
	for len(t.recent) > 0 && now.Sub(t.recent[0].printed) >= interval {
		t.recent = t.recent[1:]
	}
	return len(t.recent) < maxLines-1 || len(t.recent) < maxLines &&
		slices.ContainsFunc(t.recent, func(line failure) bool { return line.source != f.source }) &&
		slices.ContainsFunc(t.recent, func(line failure) bool { return line.cause.text != f.cause.text })
}

// next takes the next line, if there is one. The source that was printed longest ago goes first, and among those that
// never were, the one that failed last. A source's causes take turns too.
func (t *throttle) next() *failure {
	mu.Lock()
	defer mu.Unlock()
	now := time.Now()
	var best *failure
	var source *history // of best
	for s, h := range t.sources {
		h.failures = slices.DeleteFunc(h.failures, func(f *failure) bool { return now.Sub(f.seen) > maxIdle })
		i := slices.IndexFunc(h.failures, func(f *failure) bool { return t.allows(f, now) })
		if len(h.failures) == 0 {
			delete(t.sources, s)
		} else if i >= 0 && (best == nil || cmp.Or(h.printed.Compare(source.printed), best.seen.Compare(h.failures[i].seen)) < 0) {
			best, source = h.failures[i], h
		}
	}
	if t.writing = best != nil; !t.writing {
		return nil
	}
	best.printed, source.printed = now, now
	source.remove(best)
	source.failures = append(source.failures, best)
	line := *best
	best.count = 0
	t.recent = append(t.recent, line)
	return &line
}

// Reset forgets the earlier lines, for tests.
func Reset() {
	mu.Lock()
	defer mu.Unlock()
	clear(throttles)
}
