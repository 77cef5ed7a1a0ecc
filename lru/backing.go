package lru

import (
	"errors"
	"fmt"
	"math"
	"time"
)

// WriteMode determines when and how a Backed cache writes to its Store.
type WriteMode uint8

const (
	// WriteThrough writes to the Store and then to the cache. When Set has returned
	// without an error, the value is saved, and the next Get finds it in the cache.
	WriteThrough WriteMode = iota
	// WriteAround writes to the Store and drops the cached value, so that keys which
	// are written and not read take no room.
	WriteAround
	// WriteBehind writes to the cache at once, and to the Store later. Several writes of a
	// key are saved together. A crash loses the unsaved writes of at most DirtyLimit keys:
	// those of the last FlushInterval and of saves in progress, and older ones only if the
	// Store fails. A save that fails is tried again after 100 ms. With each further failure
	// the wait doubles, up to 51.2 s, until the save succeeds or Close gives up. Its context has
	// the values of the context of the last write of the key, such as a trace parent, but does not
	// end with it. SaveAll gets the values for the first key of its batch.
	WriteBehind
)

// String returns the name of m, as in "WriteThrough".
func (m WriteMode) String() string {
	switch m {
	case WriteThrough:
		return "WriteThrough"
	case WriteAround:
		return "WriteAround"
	case WriteBehind:
		return "WriteBehind"
	}
	return fmt.Sprintf("WriteMode(%d)", uint8(m))
}

// Backing configures how a Backed cache uses its Store. The zero value loads missing values
// and writes through.
type Backing[K comparable] struct {
	// Writes selects how Set and Delete reach the Store.
	Writes WriteMode

	// FlushInterval (WriteBehind) is the time that a key waits before it is saved. Further
	// writes of the key, and of others, are saved together with it. 0 means 1 s.
	FlushInterval time.Duration
	// DirtyLimit (WriteBehind) is the largest number of unsaved keys. At the limit Set and
	// Delete wait. At half of it saving begins, even before FlushInterval has passed. 0
	// means the capacity, and is not allowed with WithWeigher.
	DirtyLimit int

	// RefreshAhead is the age from which a hit also loads the value again in the background
	// (stale-while-revalidate). The hit returns the cached value at once. After a failed
	// load the next attempt waits 100 ms, and the wait doubles with each further failure, up
	// to 51.2 s. At most 16 such loads run at a time, besides those that take longer than a
	// second; a BatchStore loads many keys with each. It must be less than the TTL set by
	// WithTTL. 0 disables it.
	RefreshAhead time.Duration
	// EarlyExpiry lets a random hit load the value again in the background before it expires.
	// The probability grows towards the end of the TTL, and earlier for values that take
	// long to load: a hit loads if now - load time * EarlyExpiry * ln(random) is after the
	// end (XFetch: Vattani, Chierichetti and Lowenstein, VLDB 2015). 1 is right for most
	// programs, and a higher number loads earlier. 0 disables it. It needs WithTTL or
	// WithExpiry.
	EarlyExpiry float64

	// StaleIfError is the time for which an expired value is still returned if the Store
	// cannot provide a newer one. That is the case if the load fails, except with
	// ErrNotFound, or takes longer than StaleAfter or the caller's context. After a failed
	// load the stale value is returned at once until the next attempt, which waits as long
	// as for RefreshAhead. It needs WithTTL or WithExpiry. With 0, callers get the error.
	StaleIfError time.Duration
	// StaleAfter (StaleIfError) is the time since the start of a load after which callers get
	// the stale value. The load continues, and later callers get the stale value at once.
	// 0 means twice the duration of the key's last load, and at least 100 ms.
	StaleAfter time.Duration
	// NegativeTTL is the time for which the cache remembers that the Store has no value for
	// a key. This takes an entry of the cache, which weighs as much as the zero value. If
	// the zero value weighs 0, the entry weighs 256, or a thousandth of the capacity if
	// that is less, so that requests for random keys cannot fill the memory. 0 disables it.
	NegativeTTL time.Duration

	// LoadTimeout is the longest time that a load may take. After that all callers
	// that wait for it get an error that wraps ErrTimeout, or a stale value, and the
	// next caller starts a new load. It is the deadline of the load's context, so it replaces the timeout of
	// a client that applies its own only where there is no deadline. 0 means one minute, which ends the
	// context but is not reported as a deadline. See also NoTimeout.
	LoadTimeout time.Duration
	// SaveTimeout is the longest time that a call of Save, SaveAll or Delete may take.
	// After that the write has failed. It is a deadline like LoadTimeout, and 0 means the same.
	SaveTimeout time.Duration

	// OnError receives the errors that no caller gets: those of write-behind saves, of loads
	// in the background, and of loads for which a caller got a stale value. If a function
	// panicked, the error wraps a [*PanicError] and its text has the stack. OnError runs on
	// goroutines of its own, several at once. Close waits for it, so it must not call Close
	// or Flush. While 1000 calls have not returned, further errors are only counted in Stats.
	// A panic of OnError itself is printed to standard error.
	OnError func(key K, err error)
}

const defaultFlushInterval = time.Second

// check returns what is wrong with b for a cache with the options o. expiring is true if the Store
// chooses TTLs.
func (b *Backing[K]) check(o *config, expiring bool) error {
	if b.Writes > WriteBehind {
		return fmt.Errorf("lru: Backing.Writes is %v, want WriteThrough, WriteAround or WriteBehind", b.Writes)
	}
	if b.DirtyLimit < 0 {
		return fmt.Errorf("lru: Backing.DirtyLimit is %d, want at least 0", b.DirtyLimit)
	}
	for _, d := range []struct {
		field string
		value time.Duration
	}{
		{"FlushInterval", b.FlushInterval},
		{"RefreshAhead", b.RefreshAhead},
		{"StaleIfError", b.StaleIfError},
		{"StaleAfter", b.StaleAfter},
		{"NegativeTTL", b.NegativeTTL},
		{"LoadTimeout", b.LoadTimeout},
		{"SaveTimeout", b.SaveTimeout},
	} {
		if d.value < 0 {
			return fmt.Errorf("lru: Backing.%s is %v, want at least 0", d.field, d.value)
		}
	}
	if !(b.EarlyExpiry >= 0) || math.IsInf(b.EarlyExpiry, 1) {
		return fmt.Errorf("lru: Backing.EarlyExpiry is %v, want 0 or a positive number", b.EarlyExpiry)
	}
	if err := b.checkWrites(o); err != nil {
		return err
	}
	return b.checkTTLs(o, expiring)
}

// checkWrites returns an error for a field that has no effect with the WriteMode.
func (b *Backing[K]) checkWrites(o *config) error {
	switch {
	case b.Writes == WriteBehind:
		if b.DirtyLimit == 0 && o.weigher != nil {
			return errors.New("lru: Backing.DirtyLimit is 0, want at least 1 with WithWeigher, where the capacity is not a number of keys")
		}
	case b.FlushInterval != 0:
		return fmt.Errorf("lru: Backing.FlushInterval is %v, want 0 where Writes is %v", b.FlushInterval, b.Writes)
	case b.DirtyLimit != 0:
		return fmt.Errorf("lru: Backing.DirtyLimit is %d, want 0 where Writes is %v", b.DirtyLimit, b.Writes)
	}
	return nil
}

// checkTTLs returns an error for a field that has no effect with the TTLs of o.
func (b *Backing[K]) checkTTLs(o *config, expiring bool) error {
	if o.loadTimeout != 0 {
		return errors.New("lru: WithLoadTimeout is for NewConcurrent, want Backing.LoadTimeout with NewBacked")
	}
	if b.StaleAfter != 0 && b.StaleIfError == 0 {
		return fmt.Errorf("lru: Backing.StaleAfter is %v, but it needs StaleIfError", b.StaleAfter)
	}

	// If the user's function or the Store chooses TTLs, they may be longer than the argument of
	// WithTTL. With WithSliding, values live as long as they are used.
	if o.ttl > 0 && o.expiry == nil && !expiring && !o.sliding && b.RefreshAhead >= o.ttl {
		return fmt.Errorf("lru: Backing.RefreshAhead is %v, want less than the TTL of WithTTL, %v", b.RefreshAhead, o.ttl)
	}
	for _, f := range []struct {
		name  string
		value any
		set   bool
	}{
		{"EarlyExpiry", b.EarlyExpiry, b.EarlyExpiry != 0},
		{"StaleIfError", b.StaleIfError, b.StaleIfError != 0},
	} {
		switch {
		case !f.set:
		case o.ttl == 0 && o.expiry == nil && !expiring:
			return fmt.Errorf("lru: Backing.%s is %v, but it needs WithTTL or WithExpiry", f.name, f.value)
		case o.sliding:
			return fmt.Errorf("lru: Backing.%s is %v, want 0 with WithSliding, where values that are used do not expire", f.name, f.value)
		}
	}
	return nil
}
