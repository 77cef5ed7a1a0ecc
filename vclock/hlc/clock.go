package hlc

import (
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"github.com/distkit/distkit/internal/nocopy"
	"github.com/distkit/distkit/internal/options"
)

// Clock issues timestamps that never repeat and never go back. If its source of time stands still
// or goes back, only the counter advances.
//
// A Clock is safe for concurrent use, takes no lock, allocates nothing, and must not be copied.
// Make it with New. Only Last may be called for a zero Clock. The last possible timestamp is in
// the year 2112.
//
// After a restart, a process must not issue the same timestamps again, even if the wall clock
// went back. So write Last to disk from time to time, and start the new clock with WithFloor.
//
// # Accuracy
//
// A timestamp consists of microseconds and a counter for up to 4096 events within one microsecond.
// If there are more, the counter carries into the time, which then runs ahead until the wall clock
// catches up. Apart from that, the time of a clock is at most the maximum drift ahead of its
// source.
//
// Timestamps never go back. Suppose that the wall clock of a host were an hour ahead for a moment,
// and its timestamps followed. They would have to stay ahead for an hour, and peers would refuse
// them for that time. So a Clock does not follow a jump of its source at once; see [WithMaxJump].
// The clock of a virtual machine that was suspended jumps too. Its Clock follows with the first
// message of a peer, or after 10 seconds.
//
// If peers permanently refuse the messages of one host with [ErrDrift], its clock is ahead. Take
// the host out of service, correct its time service, and restart the process. Start it without
// [WithFloor], or after the time of the floor has passed. Set an alarm on [Clock.Jump] to notice
// the problem earlier.
type Clock struct {
	// NoEncoding has no effect.
	NoEncoding nocopy.Hidden `json:"-" xml:"-" yaml:"-" toml:"-" msgpack:"-" bson:"-"`

	last   atomic.Uint64 // the last Timestamp that was issued
	source func() time.Time
	drift  uint64 // the maximum drift, in microseconds
	jumps  jumps

	system  bool // whether the source is time.Now
	reading reading
}

type config struct {
	drift  time.Duration
	jump   time.Duration
	source func() time.Time
	system bool // whether the source is time.Now
	floor  Timestamp
}

// unset is the value of jump without WithMaxJump.
const unset time.Duration = math.MinInt64

// Option configures New.
type Option func(*config)

// WithMaxDrift sets how far a timestamp may be ahead of the source for Observe to accept it. It
// must not be negative, and should be larger than the largest difference between the clocks of
// two hosts. The default is 500 ms.
func WithMaxDrift(d time.Duration) Option { return func(c *config) { c.drift = d } }

// WithMaxJump sets how far the source may jump ahead at once, compared with the monotonic clock
// of the process. It must not be negative. The default is the maximum drift, but at least 100 ms.
//
// After a larger jump, the clock continues as if the source had not jumped. It follows the source
// when the timestamp of a peer confirms the new time, or after 10 seconds in which no peer
// without a jump of its own has contradicted it. So a wall clock that is wrong for a moment does
// not make the timestamps of the next hours wrong. With 0 the clock follows every jump. The option
// has no effect on a source whose times have no monotonic reading.
func WithMaxJump(d time.Duration) Option {
	return func(c *config) { c.jump = d }
}

// WithSource sets the function that returns the time. Many goroutines call it at once. The
// default is time.Now, which the clock calls at most once in 0.1 ms. In between, it calculates the
// time from the monotonic clock. Most of the cost of Now is that of reading a clock. Now is
// several times cheaper if the source only returns a time that a ticker updates, but its
// timestamps then lag by up to a tick.
func WithSource(now func() time.Time) Option {
	return func(c *config) {
		c.source = now
		c.system = false
	}
}

// WithFloor makes all timestamps larger than t. To survive a restart, keep a floor on disk that is above
// every timestamp in use, as the Example does. By default there is no floor.
func WithFloor(t Timestamp) Option { return func(c *config) { c.floor = t } }

// New returns a clock. It returns an error if the value of an option is out of range.
func New(opts ...Option) (*Clock, error) {
	cfg := config{drift: 500 * time.Millisecond, jump: unset, source: time.Now, system: true}
	if err := options.Each("hlc", "New", &cfg, opts); err != nil {
		return nil, err
	}
	switch {
	case cfg.drift < 0:
		return nil, fmt.Errorf("hlc: maximum drift is %v, want at least 0", cfg.drift)
	case cfg.jump < 0 && cfg.jump != unset:
		return nil, fmt.Errorf("hlc: maximum jump is %v, want at least 0", cfg.jump)
	case cfg.source == nil:
		return nil, fmt.Errorf("hlc: source is nil, want a function that returns the time")
	case cfg.floor == math.MaxUint64:
		return nil, fmt.Errorf("hlc: floor is %v, want less than the last timestamp", cfg.floor)
	}
	if cfg.jump == unset {
		cfg.jump = max(cfg.drift, minJump)
	}
	c := &Clock{source: cfg.source, drift: uint64(cfg.drift.Microseconds())}
	c.jumps.start = time.Now()
	c.jumps.maxJump = cfg.jump
	c.system = cfg.system
	c.reading.taken.Store(-int64(readEvery))
	c.last.Store(uint64(cfg.floor))
	return c, nil
}

// Now returns a new timestamp for an event on this host, such as the sending of a message. It is
// larger than all timestamps that the clock has issued or observed.
func (c *Clock) Now() Timestamp {
	wall, now, ok := c.read()
	if !ok {
		return c.NowAt(now)
	}
	return c.issue(wall<<logicalBits, 0)
}

// NowAt does the same as Now, but uses the given wall time instead of the source.
func (c *Clock) NowAt(now time.Time) Timestamp {
	c.mustBeMade()
	return c.now(now, now.Sub(c.jumps.start))
}

// now does the same as NowAt. passed is the time since New on the monotonic clock.
func (c *Clock) now(at time.Time, passed time.Duration) Timestamp {
	at, jumped := c.jumps.follow(at, passed)
	return c.issue(micros(at)<<logicalBits, markOf(jumped))
}

// issue returns wall, or the timestamp after the last one if that is larger, with the bits of mark.
func (c *Clock) issue(wall, mark uint64) Timestamp {
	for {
		last := c.last.Load()
		next := max(after(last), wall) | mark
		if c.last.CompareAndSwap(last, next) {
			return Timestamp(next)
		}
	}
}

// Observe advances the clock past the timestamp r of a message that has arrived, and returns the
// timestamp of its arrival. If r is ahead of the source by more than the maximum drift, Observe
// changes nothing and returns an error that wraps [ErrDrift]. Either the clock of the sender is
// wrong, or somebody tries to make this one wrong.
func (c *Clock) Observe(r Timestamp) (Timestamp, error) {
	wall, now, ok := c.read()
	switch {
	case !ok:
		return c.ObserveAt(now, r)
	case uint64(r>>logicalBits) > wall+c.drift:
		return c.ObserveAt(c.source(), r) // this timestamp may confirm a jump
	}
	return c.receive(wall<<logicalBits, r, 0), nil
}

// ObserveAt does the same as Observe, but uses the given wall time instead of the source.
func (c *Clock) ObserveAt(now time.Time, r Timestamp) (Timestamp, error) {
	c.mustBeMade()
	return c.observe(now, now.Sub(c.jumps.start), r)
}

// observe does the same as ObserveAt. passed is the time since New on the monotonic clock.
func (c *Clock) observe(at time.Time, passed time.Duration, r Timestamp) (Timestamp, error) {
	followed, jumped := c.jumps.follow(at, passed)
	wall := micros(followed)
	theirs := uint64(r >> logicalBits)
	drift := time.Duration(c.drift) * time.Microsecond
	// While the clock ignores a jump of its source, the time of a peer shows which of the two times is right.
	switch {
	case !jumped: // there is nothing to decide
	case theirs > wall+c.drift && r.Time().Sub(at).Abs() <= drift:
		// The peer agrees with the source, so the jump was a correction. Follow it at once.
		c.jumps.accept(int64(at.Sub(c.jumps.start.Round(0)) - passed))
		wall = micros(at)
		jumped = false
	case r&holding != holding && r.Time().Sub(followed).Abs() <= drift:
		// The peer agrees with the time before the jump, so the source is wrong, and jumpHold begins again. A
		// peer that ignores a jump itself proves nothing: see holding.
		c.jumps.contradict(passed)
	}
	if theirs > wall && theirs-wall > c.drift {
		ahead := time.Duration(min(theirs-wall, math.MaxInt64/1000)) * time.Microsecond
		return 0, fmt.Errorf("hlc: timestamp %v is %v ahead, want at most %v: %w", r, ahead,
			drift, ErrDrift)
	}
	return c.receive(wall<<logicalBits, r, markOf(jumped)), nil
}

// receive returns the timestamp after r, wall and the last one, with the bits of mark.
func (c *Clock) receive(wall uint64, r Timestamp, mark uint64) Timestamp {
	for {
		last := c.last.Load()
		next := after(max(last, uint64(r), wall)) | mark
		if c.last.CompareAndSwap(last, next) {
			return Timestamp(next)
		}
	}
}

// Last returns the last timestamp that was issued, or the floor. It does not advance the clock.
// Write it to disk to survive a restart; see [WithFloor].
func (c *Clock) Last() Timestamp { return Timestamp(c.last.Load()) }

func (c *Clock) mustBeMade() {
	if c.source == nil {
		panic("hlc: the zero Clock cannot advance; make one with New")
	}
}

// after returns the next timestamp, or t itself if it is the last possible one.
func after(t uint64) uint64 { return t + min(1, math.MaxUint64-t) }
