package lru

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/distkit/distkit/internal/nocopy"
	_ "github.com/distkit/distkit/lru/internal/clock" // so that its functions can be inlined; see below
	"github.com/distkit/distkit/lru/internal/loading"
)

// Backed is a cache in front of a Store. It loads missing values from the Store, and
// writes to it by the chosen WriteMode. Change the Store only through this Backed, or
// call Invalidate, InvalidateFunc or Clear after every other change. Otherwise the cache
// may be wrong for as long as the TTLs allow.
//
// Each key is linearizable: a Get returns the last value that was set, or one that is being
// set, even if the key is loaded, evicted or refreshed at the same time. Callers that need a
// key at the same time share one load. Writes of a key reach the Store one at a time, in the
// order of the calls.
//
// A Store that hangs does not block the cache, because each of its calls has a
// timeout. That also holds for a Store that ignores its contexts, but then each such
// call occupies a goroutine until it returns.
//
// A Backed is safe for concurrent use. The functions of options and OnError may use it, but
// must not close it. It has goroutines only while it calls the Store or OnError. With
// WriteBehind, call Close at the end to save the last writes. An entry takes 24 bytes more
// than in a Concurrent.
//
// The zero Backed is empty: it answers Peek, Len and Stats, and panics when it would
// need a Store.
type Backed[K comparable, V any] struct {
	// NoEncoding has no effect.
	NoEncoding nocopy.Hidden `json:"-" xml:"-" yaml:"-" toml:"-" msgpack:"-" bson:"-"`

	made *loading.Backed[K, V] // nil in a zero Backed
}

// The compiler inlines a function of an internal package into the generic code that a user
// instantiates only if it has inlined that function in this package too. Without this line, each
// small helper on the path of a hit would be a call. The linker drops the code.
var _ = NewBacked[int, int]

// NewBacked returns an empty cache in front of s. capacity is the largest number of entries,
// or with WithWeigher their largest total weight, and at least 1. It returns an error for a
// field of b that is negative, or that has no effect with the other fields and options. The
// options are the same as for NewConcurrent, except WithLoadTimeout. The function of WithOnEvict may
// run on a goroutine of the cache.
func NewBacked[K comparable, V any](capacity int, s Store[K, V], b Backing[K], opts ...Option) (*Backed[K, V], error) {
	if s == nil {
		return nil, errors.New("lru: Store is nil")
	}
	o, err := newSharedConfig(capacity, opts)
	if err != nil {
		return nil, err
	}
	store := methodsOf(s)
	config, err := typedConfig[K, V](&o)
	err = cmp.Or(b.check(&o, store.LoadWithTTL != nil), err)
	if err != nil {
		return nil, err
	}

	loads := loaderConfig[K](&o, b.LoadTimeout)
	loads.OnError = b.OnError
	writes := loading.Writes{
		Around:        b.Writes == WriteAround,
		Behind:        b.Writes == WriteBehind,
		DirtyLimit:    cmp.Or(b.DirtyLimit, capacity),
		FlushInterval: cmp.Or(b.FlushInterval, defaultFlushInterval),
		SaveTimeout:   cmp.Or(b.SaveTimeout, defaultTimeout),
		HideTimeout:   b.SaveTimeout == 0,
	}
	freshness := loading.Freshness{
		RefreshAhead: b.RefreshAhead,
		EarlyExpiry:  b.EarlyExpiry,
		StaleIfError: b.StaleIfError,
		StaleAfter:   b.StaleAfter,
		NegativeTTL:  b.NegativeTTL,
	}
	return &Backed[K, V]{made: loading.NewBacked(config, loads, store, writes, freshness)}, nil
}

// backed returns the cache for a call that needs a Store. It panics for a zero Backed.
func (b *Backed[K, V]) backed() *loading.Backed[K, V] {
	if b.made == nil {
		panic("lru: use of a zero Backed, make one with NewBacked")
	}
	return b.made
}

// Get returns the value of key, and loads it from the Store if necessary. If there is no
// value, the error wraps ErrNotFound. If key is being loaded or written, Get waits for the
// result. It does not wait for a write that follows a write of key which ended with its context, so
// that a locked row stays readable. After any other failed write, that holds until a load has succeeded.
// If ctx ends first, it returns the error of ctx. With StaleIfError, Get returns the
// expired value if the load fails, is slow, or ctx ends. A load is canceled when no caller
// needs it. Its result is not cached if the key was written or invalidated meanwhile.
//
// If the Store panics, the call that started the load panics with a [*PanicError], and the
// others return an error that wraps ErrLoadPanic and the PanicError.
func (b *Backed[K, V]) Get(ctx context.Context, key K) (V, error) { return b.backed().Get(ctx, key) }

// GetMany returns the values of keys, without the keys that have no value. It loads the
// keys that are neither cached nor being loaded already, with one LoadAll if the Store
// has that method, or else with up to 16 Loads at a time. If LoadAll returns an error, GetMany
// tries each half of the keys again, and so finds those that the Store refuses. If a load fails,
// it returns the values that it got and the first error. Otherwise it works like Get.
func (b *Backed[K, V]) GetMany(ctx context.Context, keys []K) (map[K]V, error) {
	return b.backed().GetMany(ctx, keys)
}

// Peek returns the cached or unsaved value of key, and true if there is one. It never calls
// the Store, and does not count as an access.
func (b *Backed[K, V]) Peek(key K) (value V, ok bool) {
	if b.made == nil {
		return value, false
	}
	return b.made.Peek(key)
}

// Set sets the value of key. Writes of a key take effect in the order of the calls. With
// WriteThrough and WriteAround, Set saves the value first. If that fails, it returns the
// error. Then the Store may hold the old value or the new one, and the cache holds none.
//
// The context of Save ends with ctx. Set then waits up to 100 ms for the error of the Store, and otherwise
// returns the error of ctx. A save that has failed may still commit, after a reader has cached the old
// value. So b calls Expire for the key about 0.1, 1 and 10 seconds after the failure, for up to 5,000 keys
// at a time.
//
// With WriteBehind, Set returns when the value is cached and marked as
// unsaved. While DirtyLimit other keys are unsaved, it waits. If ctx ends first, it changes
// nothing, and returns an error that wraps ErrFull and the error of ctx.
func (b *Backed[K, V]) Set(ctx context.Context, key K, value V) error {
	return b.backed().Set(ctx, key, value, 0)
}

// SetWithTTL sets the value of key, as Set does, and its TTL in the cache. After
// that Get loads the value again. A ttl of 0 means the TTL from WithExpiry, or else
// from WithTTL. With a negative ttl the value is saved but not cached.
func (b *Backed[K, V]) SetWithTTL(ctx context.Context, key K, value V, ttl time.Duration) error {
	return b.backed().Set(ctx, key, value, ttl)
}

// Delete removes key from the Store and the cache. It waits and returns errors as Set
// does.
func (b *Backed[K, V]) Delete(ctx context.Context, key K) error {
	return b.backed().Delete(ctx, key)
}

// Update sets key to the value that f returns, or deletes it if f returns false, and
// returns the new value. ok is false if there is no value yet; old is loaded if it is not
// cached. A TTL from SetWithTTL or from an ExpiringStore continues; any other starts again.
//
// Update is atomic within this one cache: if another call of b wrote key while f ran, f is called
// again with the new value. So f may be called several times, and must not write key itself. It is
// not atomic against other caches or processes that write to the same Store, which then lose
// updates. Let the Store change a counter that they share, and call Invalidate.
//
// If the old value cannot be loaded, Update returns the error, even if there is a stale
// value. Otherwise it works like Set.
func (b *Backed[K, V]) Update(ctx context.Context, key K, f func(old V, ok bool) (V, bool)) (value V, err error) {
	return b.backed().Update(ctx, key, f)
}

// Invalidate drops the cached value of key, and reports whether there was one. If key is
// being loaded, the callers that wait get the result, but it is not cached. An unsaved write
// of key is still saved.
func (b *Backed[K, V]) Invalidate(key K) bool {
	return b.made != nil && b.made.Invalidate(key)
}

// InvalidateFunc calls Invalidate for every key for which match returns true, and returns the
// number of dropped values. Use it after an import has changed many keys. match may be called
// twice for a key.
func (b *Backed[K, V]) InvalidateFunc(match func(key K) bool) (dropped int) {
	if b.made == nil {
		return 0
	}
	return b.made.InvalidateFunc(match)
}

// Clear drops all cached values. It treats loads and unsaved writes like Invalidate.
func (b *Backed[K, V]) Clear() {
	if b.made != nil {
		b.made.Cache().Clear()
	}
}

// Expire ends the TTL of the cached value of key now, and reports whether there was a valid
// one. The next Get loads the key, even if recent loads have failed. Unlike Invalidate, Expire keeps
// the value for StaleIfError, which counts from now, or from an earlier end of the TTL. Without
// StaleIfError the value is removed. Expire treats loads and unsaved writes like Invalidate, and also
// forgets that a key is absent.
func (b *Backed[K, V]) Expire(key K) bool { return b.made != nil && b.made.Expire(key) }

// ExpireAll calls Expire for every key that is cached or being loaded. It locks one shard after
// another, for a time in proportion to its entries.
func (b *Backed[K, V]) ExpireAll() {
	if b.made != nil {
		b.made.ExpireAll()
	}
}

// Renew gives the cached value of key a new TTL that begins now, without calling the
// Store. It returns false if there is no valid value. Use it after a check has shown that the
// value is unchanged.
func (b *Backed[K, V]) Renew(key K, ttl time.Duration) bool {
	return b.made != nil && b.made.Renew(key, ttl)
}

// TTL returns the time until the value of key expires, and true if there is a valid value. If
// it does not expire, TTL returns the longest Duration, 292 years.
func (b *Backed[K, V]) TTL(key K) (time.Duration, bool) {
	if b.made == nil {
		return 0, false
	}
	return b.made.TTL(key)
}

// Len returns the number of cached entries, including those for absent keys (NegativeTTL) and
// expired values that are kept for StaleIfError.
func (b *Backed[K, V]) Len() int {
	if b.made == nil {
		return 0
	}
	return b.made.Cache().Len()
}

// Cap returns the capacity, in entries or with WithWeigher in weight.
func (b *Backed[K, V]) Cap() int {
	if b.made == nil {
		return 0
	}
	return b.made.Cache().Cap()
}

// Weight returns the total weight of the entries that Len counts. Without WithWeigher that is
// their number.
func (b *Backed[K, V]) Weight() uint64 {
	if b.made == nil {
		return 0
	}
	return b.made.Cache().Weight()
}

// Resize changes the capacity and evicts the entries that do not fit. It does not
// change DirtyLimit.
func (b *Backed[K, V]) Resize(capacity int) error { return b.backed().Cache().Resize(capacity) }

// Stats returns the counts of b. Hits and misses count the keys of Get and GetMany, and are
// counted only with WithStats. A hit is an answer without a call of the Store.
func (b *Backed[K, V]) Stats() Stats {
	if b.made == nil {
		return Stats{}
	}
	return Stats(b.made.Stats())
}

// Flush saves all unsaved writes at once, and tries each key once. If a save fails, or ctx
// ends first, the error contains the number of unsaved keys and wraps the cause. These keys
// remain unsaved, and b tries to save them again later. Flush has an effect only with
// WriteBehind.
func (b *Backed[K, V]) Flush(ctx context.Context) error { return b.backed().Flush(ctx) }

// Close closes b: from then on Get, GetMany, Set, Delete, Update and Flush return ErrClosed.
// It saves all unsaved writes, and repeats failed saves. Then it waits until all calls of the
// Store have returned or timed out. If ctx ends first, Close cancels these calls, reports
// each unsaved key to OnError, and returns an error with their number; callers that wait for
// the Store get ErrClosed. You may call Close again to continue. Peek still returns cached
// and unsaved values, except those of keys whose write has failed in the last 10 seconds.
func (b *Backed[K, V]) Close(ctx context.Context) error {
	if b.made == nil {
		return nil
	}
	return b.made.Close(ctx)
}
