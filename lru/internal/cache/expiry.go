package cache

import (
	"math"
	"math/rand/v2"
	"time"

	"github.com/distkit/distkit/internal/invariants"
	"github.com/distkit/distkit/lru/internal/clock"
	"github.com/distkit/distkit/lru/internal/paged"
	"github.com/distkit/distkit/lru/internal/timerwheel"
)

// Lifetimes has the options of package lru with these names.
type Lifetimes[K comparable, V any] struct {
	TTL     time.Duration
	Expiry  func(K, V) time.Duration
	Jitter  float64
	Sliding bool
}

// Of returns the lifetime of a new value, or 0 if it never expires.
func (l *Lifetimes[K, V]) Of(key K, value V, given time.Duration) time.Duration {
	if given == 0 && l.Expiry != nil {
		given = l.Expiry(key, value)
	}
	if given == 0 {
		return l.TTL
	}
	return given
}

// Deadline returns the deadline of a lifetime that starts now.
func (l *Lifetimes[K, V]) Deadline(now int64, life time.Duration) int64 {
	return deadline(now, life, l.Jitter)
}

// Clock is the clock of a cache.
type Clock = clock.Clock

// Time is the time of a call. The zero Time is now, and reads the clock only if that matters.
type Time struct {
	at    int64
	known bool
}

// read returns the time, and keeps it.
func (t *Time) read(c *Clock) int64 {
	if !t.known {
		*t = Time{c.Now(), true}
	}
	return t.at
}

// At converts a time of the caller.
func (c *Cache[K, V]) At(t time.Time) Time   { return Time{c.life.clock.At(t), true} }
func (e *Sharded[K, V]) At(t time.Time) Time { return Time{e.clock.At(t), true} }

// lifetimes has the rules for lifetimes, and the deadlines of the entries.
type lifetimes struct {
	usual   time.Duration // WithTTL; 0 for none
	byValue bool          // WithExpiry's function chooses them
	jitter  float64
	sliding bool

	clock       clock.Clock
	wheel       *timerwheel.Wheel // nil before the first lifetime
	*timedNodes                   // nil before the first lifetime
	reads       uint8
}

// timedNodes has what a cache must know about lifetimes in addition to the deadlines.
type timedNodes struct {
	restarts paged.Sparse[int64] // with sliding: the lifetime that a hit restarts
	own      paged.Array[uint32] // a bit for each node: see isOwn; may be shorter
}

// maxExpirePerOp is the number of expired entries that one call removes or examines in
// addition to its own work. Later calls continue.
const maxExpirePerOp = 1000

// readsPerLook is the number of Gets for each one that removes expired entries.
const readsPerLook = 64

// timed reports whether a Set without a lifetime has to consider lifetimes.
func (l *lifetimes) timed() bool { return l.wheel != nil || l.usual != 0 || l.byValue }

func (c *Cache[K, V]) lifetimeOf(key K, value V, given time.Duration) time.Duration {
	return (&Lifetimes[K, V]{TTL: c.life.usual, Expiry: c.expiry}).Of(key, value, given)
}

func deadline(now int64, life time.Duration, jitter float64) int64 {
	if life == 0 {
		return Never
	}
	if jitter > 0 {
		life = max(1, life-time.Duration(float64(life)*jitter*rand.Float64()))
	}
	return Later(now, life)
}

// startTiming allocates the deadlines, before the first entry has one.
func (c *core) startTiming(now int64) {
	c.life.wheel = timerwheel.New(now, c.size())
	c.life.wheel.Shared = c.hitMarks != nil
	c.life.timedNodes = new(timedNodes)
	c.watched = true
	if c.life.sliding {
		c.life.restarts.Grow(c.size())
	}
	c.holder.publish()
}

// start gives entry i the lifetime of t. The cache has a wheel.
func (l *lifetimes) start(i uint32, now int64, t EntryMeta) {
	l.schedule(i, deadline(now, t.Life, l.jitter), t.Life, t.Own)
}

// schedule sets the deadline of entry i, the lifetime that a hit restarts, and what isOwn returns.
func (l *lifetimes) schedule(i uint32, deadline int64, life time.Duration, own bool) {
	l.wheel.Set(i, deadline)
	if l.sliding {
		*l.restarts.Own(i) = int64(life)
	}
	if own && int(i/32) >= l.own.Len() && (l.usual != 0 || l.byValue) { // else isOwn needs no bit
		l.own.Grow(l.wheel.BeforeNever.Len()/32 + 1)
	}
	if int(i/32) < l.own.Len() {
		bits := l.own.At(i / 32)
		*bits &^= 1 << (i % 32)
		if own {
			*bits |= 1 << (i % 32)
		}
	}
}

// isOwn reports whether SetWithTTL or Renew gave entry i its lifetime.
func (l *lifetimes) isOwn(i uint32) bool {
	switch {
	case l.wheel == nil || l.wheel.Deadline(i) == Never:
		return false
	case l.usual == 0 && !l.byValue:
		return true
	}
	return int(i/32) < l.own.Len() && *l.own.At(i / 32)>>(i%32)&1 == 1
}

// dead reports whether entry i has expired.
func (c *core) dead(i uint32, now int64) bool {
	return c.life.wheel != nil && c.life.wheel.Deadline(i) <= now
}

// deadYet is like dead, at the current time. It changes nothing.
func (c *core) deadYet(i uint32) bool {
	return c.life.wheel != nil && c.life.wheel.Deadline(i) != Never && c.dead(i, c.life.clock.Now())
}

// liveOrExpire returns i if the entry has not expired. Otherwise it removes the entry and
// returns none. It reads the clock only if the answer or a sliding lifetime depends on the
// time.
func (c *core) liveOrExpire(i uint32) uint32 {
	l := &c.life
	if l.wheel == nil {
		return i
	}
	l.reads++
	if l.reads%readsPerLook != 0 && (i == none || !l.sliding && l.wheel.Deadline(i) > l.clock.Latest()) {
		return i
	}
	return c.currentAt(l.clock.Now(), i)
}

// knownAlive reports whether entry i has not expired and a Get has nothing else to do about
// lifetimes and counts. If nothing expires soon, it does not read the deadline of i, which
// lies in a cache line of its own.
func (c *core) knownAlive(i uint32) bool {
	l := &c.life
	if i == none || c.counting || l.sliding || l.wheel == nil || (l.reads+1)%readsPerLook == 0 {
		return false
	}
	if latest, quiet := quietUntil(l.wheel, &l.clock); !quiet && l.wheel.Deadline(i) <= latest {
		return false
	}
	l.reads++
	return true
}

// quietUntil returns c.Latest, and true if no entry expires before that. In this case Gets need
// not look at deadlines as long as the clock uses the same reading, which w.Quiet holds for them.
func quietUntil(w *timerwheel.Wheel, c *clock.Clock) (latest int64, quiet bool) {
	was, reading := w.Quiet.Load(), c.Reading() // first, because another goroutine may change them
	latest = c.Latest()
	if w.NextDeadline.Load() <= latest {
		return latest, false
	}
	if reading != 0 && reading != was { // 0: the clock has no reading
		w.Quiet.CompareAndSwap(was, reading)
	}
	return latest, true
}

func (c *core) currentAt(now int64, i uint32) uint32 {
	l := &c.life
	if i != none && l.wheel.Deadline(i) <= now {
		c.expire(i)
		i = none
	}
	if i != none && l.sliding {
		l.restart(i, now)
	}
	if l.reads%readsPerLook == 0 {
		c.advance(now, maxExpirePerOp)
	}
	return i
}

// restart begins the sliding lifetime of entry i again.
func (l *lifetimes) restart(i uint32, now int64) {
	if life := *l.restarts.At(i); life != 0 {
		l.wheel.Set(i, deadline(now, time.Duration(life), l.jitter))
	}
}

// expire removes entry i, which has expired.
func (c *core) expire(i uint32) {
	c.stats.Expirations++
	c.remove(i, Expired)
}

// advance removes expired entries. It examines at most budget entries.
func (c *core) advance(now int64, budget int) (expired int) {
	w := c.life.wheel
	if now < w.NextDeadline.Load() {
		return 0
	}
	w.Move(now)
	for i, ok := w.Take(&budget); ok; i, ok = w.Take(&budget) {
		c.expire(i)
		expired++
	}
	if w.NextDeadline.Load() <= now {
		w.UpdateNextDeadline()
	}
	return expired
}

const all = int(^uint(0) >> 1) // a budget that never ends

func (c *Cache[K, V]) Renew(at Time, key K, ttl time.Duration) bool {
	if invariants.Enabled {
		defer c.checkInvariants()
	}
	hash := c.Place(key)
	i := c.find(hash, key)
	if i == none || c.dead(i, at.read(&c.life.clock)) {
		return false
	}
	t := EntryMeta{Life: ttl, Own: ttl != 0}
	if ttl == 0 {
		var outdated bool
		t.Life, outdated = c.usualLifetime(key, c.nodes.At(i).value)
		if i = c.find(hash, key); i == none || outdated {
			return i != none
		}
	}
	c.renewNode(i, at.at, t)
	c.report()
	return true
}

// renewal is a Renew that waits for WithExpiry's function.
type renewal[K comparable] struct {
	key      K
	outdated bool        // the function has set the key, so the new value has its lifetime
	outer    *renewal[K] // the one whose function called this Renew
}

func (c *Cache[K, V]) usualLifetime(key K, value V) (life time.Duration, outdated bool) {
	if c.expiry == nil {
		return c.life.usual, false
	}
	r := renewal[K]{key: key, outer: c.renewals}
	c.renewals = &r
	defer func() { c.renewals = r.outer }()
	life = c.lifetimeOf(key, value, 0) // may set r.outdated
	return life, r.outdated
}

func (c *core) renewNode(i uint32, now int64, t EntryMeta) {
	if t.Life < 0 {
		c.expire(i)
		return
	}
	if t.Life != 0 && c.life.wheel == nil {
		c.startTiming(now)
	}
	if c.life.wheel != nil {
		c.life.start(i, now, t)
	}
}

func (c *Cache[K, V]) TTL(now Time, h uint64, key K) (time.Duration, bool) {
	switch i := c.find(c.hash.short(h), key); {
	case i != none && c.life.wheel == nil:
		return Never, true
	case i == none || c.dead(i, now.read(&c.life.clock)):
		return 0, false
	default:
		return until(c.life.wheel.Deadline(i), now.at), true
	}
}

// until returns the time from now to a deadline that has not passed.
func until(deadline, now int64) time.Duration {
	if d := deadline - now; deadline != Never && d > 0 {
		return time.Duration(d)
	}
	return Never // or more than a Duration holds
}

func (c *Cache[K, V]) DeleteExpired(now Time) int {
	if invariants.Enabled {
		defer c.checkInvariants()
	}
	if c.life.wheel == nil {
		return 0
	}
	n := c.advance(now.read(&c.life.clock), all)
	c.report()
	return n
}

// Never is the deadline of an entry that does not expire.
const Never = timerwheel.Never

// Later returns now + d, or never if that overflows.
func Later(now int64, d time.Duration) int64 {
	if d > 0 && now > math.MaxInt64-int64(d) {
		return Never
	}
	return now + int64(d)
}
