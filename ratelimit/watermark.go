package ratelimit

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/distkit/distkit/ratelimit/internal/keytable"
)

// watermark tells a Keyed or a Plans up to which instant it may forget debts that have ended.
//
// Readings of the clock are trusted. A time that a caller passes may be wrong, and if it were
// believed, one call for the future would forgive the debts of all keys. So once callers pass times,
// the watermark is the earliest time in a run of recent decisions that spans several keys.
type watermark struct {
	passed  atomic.Bool  // a caller has passed a time
	settled atomic.Int64 // decisions within a tick of this instant need not be observed
	agreed  atomic.Int64

	mu        sync.Mutex
	witnesses [witnesses]witness // the latest one first
	observed  int                // decisions since the time was last settled
	ahead     int                // observed decisions in a row that were ahead of the clock
	compacted int64              // horizon of the last compaction
}

// witness is a key, and the earliest time since its last observed decision.
type witness struct {
	hash     uint64 // 0 for a time that the clock confirms, which counts as a key of its own
	earliest int64
	lag      int64 // how far that decision was behind the clock
}

const (
	// disorder is how late a time may be and still find every debt that it could see.
	disorder = int64(2 * time.Second)
	// witnesses is the number of keys that must agree on a time.
	witnesses = 4
	// Whenever the time has moved by a tick, the next round of decisions is observed. The others
	// write nothing here.
	tick  = keytable.StepInterval
	round = 2 * witnesses
	// simulation is the number of observed decisions in a row after which times ahead of the clock
	// are believed.
	simulation = 64
	// unsettled is more than a tick before every instant.
	unsettled = -2 * tick
)

// pass notes that a caller has passed the instant now, and returns it.
func (w *watermark) pass(now int64) int64 {
	if !w.passed.Load() {
		w.passed.Store(true)
		w.settled.Store(unsettled)
	}
	return now
}

// horizon returns the instant up to which a call for the instant now may forget.
func (w *watermark) horizon(now int64) int64 {
	if w.passed.Load() {
		return max(0, min(now, w.agreed.Load())-disorder)
	}
	return now
}

// idleHorizon is horizon for a call that is no decision and may come after a pause. It assumes that
// the times of callers have moved with the clock since their last decisions.
func (w *watermark) idleHorizon(reading int64) int64 {
	if !w.passed.Load() {
		return reading
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	now := reading
	for _, witness := range w.witnesses {
		now = min(now, reading-witness.lag)
	}
	return max(0, max(now, w.agreed.Load())-disorder)
}

// due reports whether a decision at the instant now must call observe.
func (w *watermark) due(now int64) bool { return uint64(now-w.settled.Load()+tick) >= uint64(2*tick) }

// observe records a decision for the key of h, which may be 0 if now is a reading of c. It reports
// whether the horizon has moved far enough for another step of compaction.
func (w *watermark) observe(h uint64, now int64, c *clock) (compact bool) {
	if !w.mu.TryLock() {
		return false
	}
	defer w.mu.Unlock()
	settled := now
	if w.passed.Load() {
		w.agreed.Store(w.testify(h, now, c.now()))
		w.observed = (w.observed + 1) % round
		if w.observed > 0 {
			settled = unsettled
		}
	}
	w.settled.Store(settled)
	horizon := w.horizon(now)
	if compact = horizon >= w.compacted+tick; compact || horizon < w.compacted {
		w.compacted = horizon
	}
	return compact
}

// testify makes h the latest witness, and returns the time on which all witnesses agree. It is not
// after the reading of the clock, unless a simulation runs ahead of it.
func (w *watermark) testify(h uint64, now, reading int64) (agreed int64) {
	if max(now-reading, reading-now) <= disorder {
		h = 0 // the clock confirms it
	}
	i := 0
	for i < witnesses-1 && (h == 0 || w.witnesses[i].hash != h) {
		i++
	}
	copy(w.witnesses[1:i+1], w.witnesses[:i])
	w.witnesses[0] = witness{h, now, reading - now}
	for i := range w.witnesses {
		w.witnesses[i].earliest = min(w.witnesses[i].earliest, now)
	}
	agreed = w.witnesses[witnesses-1].earliest
	w.ahead = min(w.ahead+1, simulation)
	if now <= reading+disorder {
		w.ahead = 0
	}
	if w.ahead < simulation {
		return min(agreed, reading)
	}
	return agreed
}
