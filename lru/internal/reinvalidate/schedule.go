// Package reinvalidate schedules repeated invalidations of a key after a failed write.
//
// A failed write may still commit, because a driver returns on cancellation while the database
// keeps executing. A value loaded before that commit would stay cached for its full TTL. The cache
// cannot observe the commit, so it invalidates the key again after 0.1, 1 and 10 seconds.
//
// See ../loading/repetitions.go for an overview of failed-write handling.
//
// The package also defines [Changes], which collects the keys of a multi-key write. All keys are boxed,
// and must be comparable.
package reinvalidate

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distkit/distkit/internal/timer"
)

// delays lists the times from a failed write to each repeated invalidation, or repetition. The
// first covers a normal commit, and the others cover a stalled database.
var delays = [...]time.Duration{100 * time.Millisecond, time.Second, 10 * time.Second}

const (
	// MaxKeys limits the number of keys with pending repetitions; additional keys get none. It is
	// well below the 10,000-entry length of redislru's invalidation log, because a reader that
	// falls further behind than that clears its whole cache.
	MaxKeys = 5000

	// Due times are rounded up to a multiple of step, so that keys that fail together share a round
	// trip.
	step = 25 * time.Millisecond
)

// Schedule tracks a cache's pending repetitions. It uses timers rather than a goroutine, so a cache
// that is never closed does not leak one. It is safe for concurrent use.
//
// A key has at most one pending repetition per delay, and a new failure never postpones it. If a
// repetition fires too early to cover the key's latest failure, another is scheduled. For example,
// failures at 0, 0.5 and 0.7 s cause repetitions at 0.1, 0.6, 0.8, 1, 1.7, 10 and 10.7 s.
type Schedule struct {
	invalidate func(keys []any)
	inUse      atomic.Bool // plans is non-empty; avoids locking while no writes are failing

	mu     sync.Mutex
	origin time.Time // base for all times in the Schedule; set when the first key is added
	plans  map[any]*plan
	rounds map[time.Duration]*round // keyed by due time
	closed bool
}

// plan holds one key's pending repetitions.
type plan struct {
	lastFailure time.Duration              // relative to Schedule.origin
	due         [len(delays)]time.Duration // due time for each delay, or 0 if none is pending
	failing     bool                       // see Failing
	timedOut    bool                       // the last failure was a timeout or cancellation
}

// round is a set of keys that are due at the same time.
type round struct {
	keys  map[any]struct{}
	timer *timer.Timer
}

// New returns an empty Schedule that calls invalidate with each set of due keys. The calls run on
// timer goroutines with no lock held, and may be concurrent.
func New(invalidate func(keys []any)) *Schedule {
	return &Schedule{invalidate: invalidate}
}

// Failed schedules repetitions for a key whose write has just failed.
func (s *Schedule) Failed(key any) { s.fail(key, false) }

// TimedOut is like Failed, for a write that timed out or was canceled, for example while waiting
// for a row lock.
func (s *Schedule) TimedOut(key any) { s.fail(key, true) }

func (s *Schedule) fail(key any, timedOut bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || key != key { // a NaN is never cached
		return
	}
	if s.plans == nil {
		s.origin = time.Now()
		s.plans = map[any]*plan{}
		s.rounds = map[time.Duration]*round{}
		s.inUse.Store(true)
	}

	p := s.plans[key]
	if p == nil {
		if len(s.plans) == MaxKeys {
			return
		}
		p = new(plan)
		s.plans[key] = p
	}
	p.lastFailure = time.Since(s.origin)
	p.failing = true
	p.timedOut = timedOut
	s.extend(key, p, p.lastFailure)
}

// Succeeded records a successful write, which clears Failing. Pending repetitions still run,
// because the earlier failed write may yet commit.
func (s *Schedule) Succeeded(key any) { s.succeed(key, true) }

// Loaded records a successful load, which clears Failing unless the last write timed out. A locked
// row is readable but still blocks writes, so in that case a load says nothing about the next
// write.
func (s *Schedule) Loaded(key any) { s.succeed(key, false) }

func (s *Schedule) succeed(key any, isWrite bool) {
	if !s.inUse.Load() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.plans[key]; p != nil && (isWrite || !p.timedOut) {
		p.failing = false
	}
}

// Failing reports whether the key's next write is likely to fail: it has pending repetitions, and
// neither Succeeded nor Loaded has cleared its last failure.
func (s *Schedule) Failing(key any) bool {
	if !s.inUse.Load() {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.plans[key]
	return p != nil && p.failing
}

// extend schedules the future repetitions needed to cover the key's last failure, skipping delays
// that already have one pending. The caller must hold s.mu.
func (s *Schedule) extend(key any, p *plan, now time.Duration) {
	for i, delay := range delays {
		due := (p.lastFailure + delay + step - 1).Truncate(step)
		if p.due[i] == 0 && due > now {
			p.due[i] = due
			s.roundAt(due).keys[key] = struct{}{}
		}
	}
}

// roundAt returns the round that is due at the given time, creating it and starting its timer if
// necessary. The caller must hold s.mu.
func (s *Schedule) roundAt(due time.Duration) *round {
	r := s.rounds[due]
	if r == nil {
		r = &round{keys: map[any]struct{}{}}
		r.timer = timer.AfterFunc(due-time.Since(s.origin), func() {
			if keys := s.take(due); len(keys) > 0 {
				s.invalidate(keys)
			}
		})
		s.rounds[due] = r
	}
	return r
}

// take removes the round that is due at the given time and returns its keys. It schedules any
// follow-up repetitions that they need.
func (s *Schedule) take(due time.Duration) []any {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil
	}
	keys := slices.Collect(maps.Keys(s.rounds[due].keys))
	delete(s.rounds, due)

	now := time.Since(s.origin)
	for _, key := range keys {
		p := s.plans[key]
		for i := range p.due {
			if p.due[i] == due {
				p.due[i] = 0
			}
		}
		s.extend(key, p, now)
		if p.due == [len(delays)]time.Duration{} {
			delete(s.plans, key)
		}
	}
	if len(s.rounds) == 0 {
		s.reset()
	}
	return keys
}

// reset empties the Schedule and releases its memory. The caller must hold s.mu.
func (s *Schedule) reset() {
	s.plans = nil
	s.rounds = nil
	s.inUse.Store(false)
}

// processStart is used to detect testing/synctest bubbles, whose virtual time starts in the past.
var processStart = time.Now()

// Close stops the timers and returns the keys that had pending repetitions. Later failures are
// ignored.
func (s *Schedule) Close() []any {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	// Stopping a synctest bubble's timer from outside the bubble is a fatal error. It is also
	// unnecessary, since the timer ends with its bubble.
	leftBubble := s.origin.Before(processStart) && !time.Now().Before(processStart)
	if !leftBubble {
		for _, r := range s.rounds {
			r.timer.Stop()
		}
	}
	keys := slices.Collect(maps.Keys(s.plans))
	s.reset()
	return keys
}
