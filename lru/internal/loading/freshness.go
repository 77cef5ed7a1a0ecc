package loading

import (
	"math"
	"math/rand/v2"
	"time"

	"github.com/distkit/distkit/lru/internal/cache"
	"github.com/distkit/distkit/lru/internal/task"
)

const never = cache.Never

// item is an entry of the cache of a Backed. Its times are in nanoseconds of the
// cache's clock.
type item[V any] struct {
	value    V
	nextLoad int64  // when a refresh is due, or after a failure, when the next load may start
	expires  int64  // the end of its lifetime; for StaleIfError the cache keeps it longer
	took     uint32 // microseconds to load it
	failures uint8  // loads that have failed since
	absent   bool   // the Store has no value
	own      bool   // the lifetime was given for this value, not by WithTTL or WithExpiry
}

func (r *item[V]) result() result[item[V]] {
	if r.absent {
		return result[item[V]]{Err: ErrNotFound}
	}
	return result[item[V]]{Value: *r}
}

// stale returns r as the answer for a caller that should have got a newer value.
func (r *item[V]) stale() result[item[V]] { return result[item[V]]{Value: *r, Stale: true} }

// failed makes the next load of r wait.
func (r *item[V]) failed(now int64) {
	r.failures = min(r.failures+1, task.BackOffs)
	r.nextLoad = cache.Later(now, task.BackOff(int(r.failures)))
}

// state is the freshness of an item.
type state uint8

const (
	valid      state = iota
	refreshDue       // valid, but a newer value should be loaded
	stale            // expired; good enough if the Store has no answer
)

// freshness has the rules for the age of items. The cache of a Backed has no lifetimes of its own,
// but restarts those of WithSliding.
type freshness[K comparable, V any] struct {
	cache.Lifetimes[K, V]
	Freshness
	clock cache.Clock
}

// Freshness has the fields of lru.Backing with these names.
type Freshness struct {
	RefreshAhead, StaleIfError, StaleAfter, NegativeTTL time.Duration
	EarlyExpiry                                         float64
}

// checksAge reports whether each Get must check the age of a value. If not, the cache itself
// removes expired values.
func (f *Freshness) checksAge() bool {
	return f.RefreshAhead > 0 || f.StaleIfError > 0 || f.EarlyExpiry > 0
}

// state returns the state of r for a Get.
func (f *freshness[K, V]) state(r *item[V]) state {
	if !r.absent && !f.checksAge() {
		return valid
	}
	// Early expiry is random, and is decided once for each Get.
	if f.EarlyExpiry == 0 && f.stateAt(r, f.clock.Latest()) == valid {
		return valid
	}
	return f.stateAt(r, f.clock.Now())
}

func (f *freshness[K, V]) stateAt(r *item[V], now int64) state {
	switch {
	case now >= r.expires:
		return stale
	case r.absent:
		return valid
	case f.RefreshAhead > 0 && now >= r.nextLoad,
		f.EarlyExpiry > 0 && r.expires != never && f.expiresEarly(r, now):
		return refreshDue
	}
	return valid
}

// expiresEarly reports whether a hit refreshes r before it expires, by the rule of
// XFetch.
func (f *freshness[K, V]) expiresEarly(r *item[V], now int64) bool {
	ahead := float64(r.took) * 1e3 * f.EarlyExpiry * -math.Log(1-rand.Float64())
	return ahead >= float64(r.expires-now)
}

// expired reports whether r has expired but is still cached, for StaleIfError or NegativeTTL.
func (f *freshness[K, V]) expired(r *item[V]) bool {
	return (r.absent || f.StaleIfError > 0) && f.clock.Now() >= r.expires
}

// usable reports whether r has a value that has not expired.
func (f *freshness[K, V]) usable(r *item[V]) bool { return !r.absent && !f.expired(r) }

// backsOff reports whether the next load of r must wait.
func (f *freshness[K, V]) backsOff(r *item[V]) bool {
	return r.failures > 0 && f.clock.Now() < r.nextLoad
}

const minStaleAfter = 100 * time.Millisecond

// staleWait returns the age of a load from which callers get r, which is stale.
func (f *freshness[K, V]) staleWait(r *item[V]) time.Duration {
	if f.StaleAfter > 0 {
		return f.StaleAfter
	}
	return max(minStaleAfter, 2*time.Duration(r.took)*time.Microsecond)
}

// begin gives r, which has a new value, a lifetime that begins now. It returns the lifetime that r has
// in the cache: 0 if it never expires, and negative if it has expired.
func (f *freshness[K, V]) begin(key K, r *item[V], took, ttl time.Duration) time.Duration {
	r.took, r.expires, r.own = uint32(min(max(took.Microseconds(), 0), math.MaxUint32)), never, ttl != 0
	life := f.Of(key, r.value, ttl)
	ends := life > 0 && !f.Sliding
	if !ends && f.RefreshAhead == 0 {
		return life
	}
	now := f.clock.Now()
	r.nextLoad = cache.Later(now, f.RefreshAhead)
	if !ends {
		return life
	}
	r.expires = f.Deadline(now, life)
	return f.kept(r, now)
}

// kept returns how long the cache keeps r, which has a deadline.
func (f *freshness[K, V]) kept(r *item[V], now int64) time.Duration {
	return time.Duration(cache.Later(r.expires-now, f.StaleIfError))
}

// absence returns the item for a key that has no value in the Store, and its lifetime.
func (f *freshness[K, V]) absence() (item[V], time.Duration) {
	now := f.clock.Now()
	r := item[V]{expires: f.Deadline(now, f.NegativeTTL), absent: true}
	return r, time.Duration(r.expires - now)
}

// expire ends the lifetime of r now, unless it has ended before, and returns how long the cache
// keeps r: a negative duration if not at all. Failures are forgotten, because they were about an
// older value.
func (f *freshness[K, V]) expire(r *item[V]) time.Duration {
	now := f.clock.Now()
	r.expires, r.failures, r.own = min(r.expires, now), 0, false
	if kept := f.kept(r, now); kept > 0 && !r.absent {
		return kept
	}
	return -1
}
