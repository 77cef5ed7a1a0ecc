package lru

import (
	"context"
	"iter"
	"sync/atomic"
	"time"

	"github.com/distkit/distkit/internal/nocopy"
	"github.com/distkit/distkit/lru/internal/cache"
	"github.com/distkit/distkit/lru/internal/loading"
)

// Concurrent is a cache for any number of goroutines. It has the methods of [Cache], and
// GetOrLoad, which loads a missing value once for all goroutines that need it.
//
// It consists of shards. Each applies the policy to its own keys, so the order of eviction is
// close to that of a Cache, but not the same. The shards share the capacity: none evicts
// before the whole cache is full, however unequal they are, and Len never exceeds Cap. In a
// full cache, a shard that needs room evicts an entry of its own. Once in 64 times it lets
// another shard evict one, chosen in proportion to its size. So shards grow and shrink with
// the demand for their keys.
//
// Under SIEVE, S3FIFO and Adaptive, the default, a Get takes no lock, and a hit of a popular entry
// writes nothing, unless its key is in the sample of Adaptive. The policy counts the hit when it
// decides about the entry: up to three hits since the last time under S3FIFO, and one under the
// others. On recorded workloads this and the shards together cost at most 0.1 points of hit ratio
// under S3FIFO, and changed it by -0.5 to 0.4 points under Adaptive.
//
// A Get locks its shard under the other policies, with WithSliding, if the entry is about to expire
// or is being written, if key and value together take more than 64 words (512 bytes), and with the
// build tag purego. A Set in a full cache allocates nothing.
//
// Each method returns what it found or did at one moment between its call and its return. So
// a Get that begins after a Set of the same key has returned finds that value or a later one,
// or nothing if the entry was evicted. Methods over all entries visit one shard after
// another.
//
// Functions that you pass run on the goroutine that calls the method. They may use the
// cache, because no lock is held. Only the function of GetOrLoad, the callbacks that its result
// causes, and the observer run on other goroutines.
//
// The zero Concurrent is empty: queries find nothing, and changes panic.
type Concurrent[K comparable, V any] struct {
	// NoEncoding has no effect.
	NoEncoding nocopy.Hidden `json:"-" xml:"-" yaml:"-" toml:"-" msgpack:"-" bson:"-"`

	made atomic.Pointer[shared[K, V]] // nil in a zero Concurrent
}

// shared is the state of a Concurrent that is not zero.
type shared[K comparable, V any] struct {
	cache  cache.Sharded[K, V]
	loader loading.Loader[K, V]
}

func newShared[K comparable, V any](c cache.Config[K, V], o *config) *shared[K, V] {
	s := new(shared[K, V])
	s.cache.Init(c)
	s.loader.Init(&s.cache, loaderConfig[K](o, o.loadTimeout))
	return s
}

// NewConcurrent returns an empty cache for at most capacity entries, or with
// WithWeigher for entries of at most that total weight. capacity is at least 1, and
// math.MaxInt means no limit, as for New. Options: all options of New, WithShards,
// WithLoadTimeout and WithObserver.
func NewConcurrent[K comparable, V any](capacity int, opts ...Option) (*Concurrent[K, V], error) {
	o, err := newSharedConfig(capacity, opts)
	if err != nil {
		return nil, err
	}
	config, err := typedConfig[K, V](&o)
	if err != nil {
		return nil, err
	}
	c := new(Concurrent[K, V])
	c.made.Store(newShared(config, &o))
	return c, nil
}

const zeroConcurrent = "lru: change of a zero Concurrent, make one with NewConcurrent"

// shared returns the cache for a change. It panics for a zero Concurrent.
func (c *Concurrent[K, V]) shared() *shared[K, V] {
	s := c.made.Load()
	if s == nil {
		panic(zeroConcurrent)
	}
	return s
}

// Hash returns the hash of key for GetHashed and SetHashed: the result of WithHasher's
// function, or a hash under a secret of c.
func (c *Concurrent[K, V]) Hash(key K) uint64 {
	if s := c.made.Load(); s != nil {
		return s.cache.Hash(key)
	}
	return 0
}

// Get returns the value of key, and true if there is one. It counts as an access.
func (c *Concurrent[K, V]) Get(key K) (value V, ok bool) {
	if s := c.made.Load(); s != nil {
		return s.cache.Get(key)
	}
	return value, false
}

// GetHashed is like Get, for a key with the hash h, which must be c.Hash(key).
func (c *Concurrent[K, V]) GetHashed(h uint64, key K) (value V, ok bool) {
	if s := c.made.Load(); s != nil {
		return s.cache.GetHashed(h, key)
	}
	return value, false
}

// GetAt is like Get, but takes the current time from the caller.
func (c *Concurrent[K, V]) GetAt(now time.Time, key K) (value V, ok bool) {
	if s := c.made.Load(); s != nil {
		return s.cache.GetAt(s.cache.At(now), key)
	}
	return value, false
}

func (c *Concurrent[K, V]) getBytes(key []byte) (V, bool) { return c.Get(cache.Viewed[K](key)) }

// Peek returns the value of key, and true if there is one. It does not count as an
// access: it changes neither the order of eviction nor the counts of Stats.
func (c *Concurrent[K, V]) Peek(key K) (value V, ok bool) {
	if s := c.made.Load(); s != nil {
		return s.cache.Peek(key)
	}
	return value, false
}

// Contains reports whether there is a value of key. It does not count as an access.
func (c *Concurrent[K, V]) Contains(key K) bool {
	_, ok := c.Peek(key)
	return ok
}

// GetOrLoad returns the value of key. If there is none, it calls load and caches the result
// as Set would. Callers that miss a key at the same time share one load (singleflight), and
// its error, which is not cached.
//
// A Set or Delete during a load wins: callers that already wait get the loaded value,
// but it is not cached and nobody else sees it.
//
// If ctx ends first, GetOrLoad returns the error of ctx. A load may take as long as
// WithLoadTimeout allows. After that all callers get an error that wraps ErrTimeout,
// and the next one starts a new load. load runs on a goroutine of its own. Its context
// has the values of the ctx of the call that started it, but not its deadline. It ends at the load
// timeout, or when no caller waits any more. A result after its end is dropped.
//
// If load panics, the call that started it panics with a [*PanicError], and the others
// return an error that wraps ErrLoadPanic and the PanicError. load may use the cache, but
// if it asks for key itself, it waits for itself until it times out. After Close,
// GetOrLoad returns ErrClosed for keys that it would have to load.
func (c *Concurrent[K, V]) GetOrLoad(ctx context.Context, key K, load func(context.Context, K) (V, error)) (V, error) {
	s := c.shared()
	h := s.cache.Hash(key)
	if value, ok := s.cache.GetHashed(h, key); ok {
		return value, nil
	}
	return s.loader.GetOrLoad(ctx, h, key, loading.Func[K, V](load))
}

// GetOrLoadWithTTL is like GetOrLoad, but load also returns the TTL of the value,
// for example the TTL of a token or an HTTP response. A TTL of 0 means the TTL from
// WithExpiry, or else from WithTTL. A value with a negative TTL is returned but not
// cached.
func (c *Concurrent[K, V]) GetOrLoadWithTTL(ctx context.Context, key K, load func(context.Context, K) (V, time.Duration, error)) (V, error) {
	s := c.shared()
	h := s.cache.Hash(key)
	if value, ok := s.cache.GetHashed(h, key); ok {
		return value, nil
	}
	return s.loader.GetOrLoad(ctx, h, key, loading.FuncWithTTL[K, V](load))
}

// Set sets the value of key. If there is no room, it evicts other entries first. It returns
// false if value is heavier than the whole capacity: then it drops the key's old value too,
// and changes nothing else.
func (c *Concurrent[K, V]) Set(key K, value V) bool {
	s := c.shared()
	return s.cache.Set(cache.Time{}, s.cache.Hash(key), key, value, 0)
}

// SetHashed is like Set, for a key with the hash h, which must be c.Hash(key).
func (c *Concurrent[K, V]) SetHashed(h uint64, key K, value V) bool {
	return c.shared().cache.Set(cache.Time{}, h, key, value, 0)
}

// SetWithTTL sets the value of key, as Set does, and lets it expire after ttl: from then on
// no Get finds it. A ttl of 0 means the TTL of WithExpiry, or else of WithTTL. With a
// negative ttl the value expires at once, so key has no value afterwards.
func (c *Concurrent[K, V]) SetWithTTL(key K, value V, ttl time.Duration) bool {
	s := c.shared()
	return s.cache.Set(cache.Time{}, s.cache.Hash(key), key, value, ttl)
}

// SetAt is like SetWithTTL, but takes the current time from the caller.
func (c *Concurrent[K, V]) SetAt(now time.Time, key K, value V, ttl time.Duration) bool {
	s := c.shared()
	return s.cache.Set(s.cache.At(now), s.cache.Hash(key), key, value, ttl)
}

// GetOrSet returns the value of key and true if there is one. Otherwise it sets key to
// value, and returns value and false, even if value is too heavy for the cache. If several
// goroutines call it for a missing key at the same time, all get the same value, and only
// one gets false.
func (c *Concurrent[K, V]) GetOrSet(key K, value V) (actual V, loaded bool) {
	return c.shared().cache.GetOrSet(key, value)
}

// Update sets key to the value that f returns, or deletes it if f returns false. f gets the
// old value, and false if there is none. Update returns the new value, and true if the cache
// holds it. It works like Set, and counts neither as a hit nor as a miss. A TTL from
// SetWithTTL or Renew continues; any other starts again.
//
// Update is atomic: if key was changed while f ran, f is called again with the new value.
// So f may be called several times. It may use the cache, but must not change key itself,
// because then it would be called for ever.
func (c *Concurrent[K, V]) Update(key K, f func(old V, ok bool) (V, bool)) (V, bool) {
	return c.shared().cache.Update(key, f)
}

// Delete removes key and returns its value, and true if there was one.
func (c *Concurrent[K, V]) Delete(key K) (value V, ok bool) {
	if s := c.made.Load(); s != nil {
		return s.cache.Delete(key)
	}
	return value, false
}

// DeleteFunc removes the entries for which del returns true, and returns their number. If an
// entry changes while del looks at it, del is called again with the new value.
func (c *Concurrent[K, V]) DeleteFunc(del func(key K, value V) bool) int {
	if s := c.made.Load(); s != nil {
		return s.cache.DeleteFunc(del)
	}
	return 0
}

// DeleteExpired removes all expired entries, and returns their number. You need not call it:
// Get never finds expired entries. The cache removes them when it needs room, and up to a
// thousand at a time whenever it is used.
func (c *Concurrent[K, V]) DeleteExpired() int {
	if s := c.made.Load(); s != nil {
		return s.cache.DeleteExpired(cache.Time{})
	}
	return 0
}

// DeleteExpiredAt is like DeleteExpired, but takes the current time from the caller.
func (c *Concurrent[K, V]) DeleteExpiredAt(now time.Time) int {
	if s := c.made.Load(); s != nil {
		return s.cache.DeleteExpired(s.cache.At(now))
	}
	return 0
}

// Evict removes the entry that one of the shards would evict next, and returns it and true if
// there is one. It removes expired entries first and does not return them. Entries of weight
// 0 are never evicted.
func (c *Concurrent[K, V]) Evict() (key K, value V, ok bool) {
	if s := c.made.Load(); s != nil {
		return s.cache.Evict()
	}
	return key, value, false
}

// Renew gives the entry of key a new TTL that begins now, as SetWithTTL would with
// the same value. It returns false if there is no entry. It does not count as an access.
func (c *Concurrent[K, V]) Renew(key K, ttl time.Duration) bool {
	s := c.made.Load()
	return s != nil && s.cache.Renew(cache.Time{}, key, ttl)
}

// RenewAt is like Renew, but takes the current time from the caller.
func (c *Concurrent[K, V]) RenewAt(now time.Time, key K, ttl time.Duration) bool {
	s := c.made.Load()
	return s != nil && s.cache.Renew(s.cache.At(now), key, ttl)
}

// TTL returns the time until the entry of key expires, and true if there is one. For an entry
// that never expires it is the longest Duration, 292 years. It does not count as an access.
func (c *Concurrent[K, V]) TTL(key K) (time.Duration, bool) {
	if s := c.made.Load(); s != nil {
		return s.cache.TTL(cache.Time{}, key)
	}
	return 0, false
}

// TTLAt is like TTL, but takes the current time from the caller.
func (c *Concurrent[K, V]) TTLAt(now time.Time, key K) (time.Duration, bool) {
	if s := c.made.Load(); s != nil {
		return s.cache.TTL(s.cache.At(now), key)
	}
	return 0, false
}

// Len returns the number of entries. It includes entries that are being inserted.
func (c *Concurrent[K, V]) Len() int {
	if s := c.made.Load(); s != nil {
		return s.cache.Len()
	}
	return 0
}

// Cap returns the capacity, in entries or with WithWeigher in weight.
func (c *Concurrent[K, V]) Cap() int {
	if s := c.made.Load(); s != nil {
		return s.cache.Cap()
	}
	return 0
}

// Weight returns the total weight of the entries. Without WithWeigher that is their
// number. It is never more than Cap.
func (c *Concurrent[K, V]) Weight() uint64 {
	if s := c.made.Load(); s != nil {
		return s.cache.Weight()
	}
	return 0
}

// Resize changes the capacity and evicts entries until the others fit. The memory that they
// no longer need is kept for later entries until Clear.
func (c *Concurrent[K, V]) Resize(capacity int) error { return c.shared().cache.Resize(capacity) }

// Clear removes all entries and frees their memory. The capacity and the counts of
// Stats do not change.
func (c *Concurrent[K, V]) Clear() {
	if s := c.made.Load(); s != nil {
		s.cache.Clear()
	}
}

// All yields the entries of one shard after another, each in the order of Cache.All. It does
// not count as an access. The loop and other goroutines may change the cache. Entries that
// are in the cache during the whole loop are visited once. Entries that are removed before
// their turn are not visited, and new ones may be.
func (c *Concurrent[K, V]) All() iter.Seq2[K, V] { return c.entries(cache.Forward) }

// Backward yields the entries in the reverse order of All.
func (c *Concurrent[K, V]) Backward() iter.Seq2[K, V] { return c.entries(cache.Backward) }

func (c *Concurrent[K, V]) entries(direction cache.Direction) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		if s := c.made.Load(); s != nil {
			s.cache.All(direction)(yield)
		}
	}
}

// Stats returns the counts of c; see [Cache.Stats].
func (c *Concurrent[K, V]) Stats() Stats {
	s := c.made.Load()
	if s == nil {
		return Stats{}
	}
	return Stats(s.loader.Stats())
}

// Close stops GetOrLoad from starting loads, and waits until the loads in progress
// have returned or timed out. All other methods continue to work. Close always returns
// nil, and may be called again.
func (c *Concurrent[K, V]) Close() error {
	if s := c.made.Load(); s != nil {
		s.loader.Close()
	}
	return nil
}
