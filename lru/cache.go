package lru

import (
	"errors"
	"iter"
	"time"

	"github.com/distkit/distkit/internal/nocopy"
	"github.com/distkit/distkit/lru/internal/cache"
)

// Cache is a bounded map with O(1) operations. When it is full, its Policy chooses the entry
// to evict. Its size never exceeds the capacity, not even for a moment. At full size it
// allocates nothing more. It takes 16 bytes per entry in addition to key and value (20 if
// the keys are not integers), in few large heap objects. A full cache has about a sixteenth
// more slots than entries, a growing one up to twice as many, and up to four more for the
// heads of its lists. As in a map, a NaN key is never found again; its entry is evicted like
// any other.
//
// Get and Set count as accesses; Peek, Contains and iterations do not. If one hash serves
// several look-ups, use Hash with GetHashed and SetHashed.
//
// A Cache is not safe for concurrent use. Only Peek, Contains, Len, Cap, Weight and Stats may
// run concurrently with each other.
//
// The zero Cache is empty: queries find nothing, and changes panic.
type Cache[K comparable, V any] struct {
	// NoEncoding has no effect.
	NoEncoding nocopy.Hidden `json:"-" xml:"-" yaml:"-" toml:"-" msgpack:"-" bson:"-"`

	cache cache.Cache[K, V]
}

// New returns an empty cache for at most capacity entries, or with WithWeigher for
// entries of at most that total weight. capacity is at least 1. The cache allocates
// memory only for entries that it has, so math.MaxInt is a valid capacity too: then
// memory is the only limit, up to about 2^32 entries. Options: WithPolicy, WithWeigher,
// WithTTL, WithExpiry, WithSliding, WithJitter, WithOnEvict, WithHasher, WithStats,
// WithCoarseClock.
func New[K comparable, V any](capacity int, opts ...Option) (*Cache[K, V], error) {
	o, err := newConfig(capacity, opts)
	switch {
	case err != nil:
		return nil, err
	case o.base.Shards != 0:
		return nil, errors.New("lru: WithShards is for NewConcurrent, not for New")
	case o.loadTimeout != 0:
		return nil, errors.New("lru: WithLoadTimeout is for NewConcurrent, not for New")
	case o.observer != nil:
		return nil, errors.New("lru: WithObserver is for NewConcurrent and NewBacked, not for New")
	}
	config, err := typedConfig[K, V](&o)
	if err != nil {
		return nil, err
	}
	c := new(Cache[K, V])
	c.cache.Init(config)
	return c, nil
}

// Hash returns the hash of key for GetHashed and SetHashed: the result of WithHasher's
// function, or a hash under a secret of c.
func (c *Cache[K, V]) Hash(key K) uint64 { return c.cache.Hash(key) }

// Get returns the value of key, and true if there is one. It counts as an access.
func (c *Cache[K, V]) Get(key K) (V, bool) { return c.cache.Get(key) }

// GetHashed is like Get, for a key with the hash h, which must be c.Hash(key).
func (c *Cache[K, V]) GetHashed(h uint64, key K) (value V, ok bool) {
	return c.cache.GetHashed(h, key)
}

// GetAt is like Get, but takes the current time from the caller.
func (c *Cache[K, V]) GetAt(now time.Time, key K) (value V, ok bool) {
	return c.cache.GetAt(c.cache.At(now), c.Hash(key), key)
}

// Peek returns the value of key, and true if there is one. It does not count as an
// access: it changes neither the order of eviction nor the counts of Stats.
func (c *Cache[K, V]) Peek(key K) (value V, ok bool) { return c.cache.Peek(c.Hash(key), key) }

// Contains reports whether there is a value of key. It does not count as an access.
func (c *Cache[K, V]) Contains(key K) bool {
	_, ok := c.Peek(key)
	return ok
}

// Set sets the value of key. If there is no room, it evicts other entries first. Under LRU,
// MRU, LFU and Adaptive it counts as an access. It returns false if value is heavier than the
// whole capacity: then it drops the key's old value too, and changes nothing else.
func (c *Cache[K, V]) Set(key K, value V) bool { return c.cache.Set(key, value) }

// SetHashed is like Set, for a key with the hash h, which must be c.Hash(key).
func (c *Cache[K, V]) SetHashed(h uint64, key K, value V) bool {
	return c.cache.SetHashed(h, key, value)
}

// SetWithTTL sets the value of key, as Set does, and lets it expire after ttl: from then on
// no Get finds it. A ttl of 0 means the TTL of WithExpiry, or else of WithTTL. With a
// negative ttl the value expires at once, so key has no value afterwards. The longest
// TTL is 292 years.
func (c *Cache[K, V]) SetWithTTL(key K, value V, ttl time.Duration) bool {
	return c.cache.SetAt(cache.Time{}, key, value, ttl)
}

// SetAt is like SetWithTTL, but takes the current time from the caller.
func (c *Cache[K, V]) SetAt(now time.Time, key K, value V, ttl time.Duration) bool {
	return c.cache.SetAt(c.cache.At(now), key, value, ttl)
}

// GetOrSet returns the value of key and true if there is one. Otherwise it sets key to
// value, and returns value and false, even if value is too heavy for the cache.
func (c *Cache[K, V]) GetOrSet(key K, value V) (actual V, loaded bool) {
	return c.cache.GetOrSet(key, value)
}

// Update sets key to the value that f returns, or deletes it if f returns false. f gets the
// old value, and false if there is none. Update returns the new value, and true if the cache
// holds it. It works like Set, and counts neither as a hit nor as a miss. A TTL from
// SetWithTTL or Renew continues; any other starts again. f may use the cache; its changes
// take effect before Update's own change.
func (c *Cache[K, V]) Update(key K, f func(old V, ok bool) (V, bool)) (value V, ok bool) {
	return c.cache.Update(key, f)
}

// Delete removes key and returns its value, and true if there was one.
func (c *Cache[K, V]) Delete(key K) (V, bool) { return c.cache.Delete(key) }

// DeleteFunc removes the entries for which del returns true, and returns their number.
func (c *Cache[K, V]) DeleteFunc(del func(key K, value V) bool) int {
	return c.cache.DeleteFunc(del)
}

// DeleteExpired removes all expired entries, and returns their number. You need not call it:
// Get never finds expired entries. The cache removes them when it needs room, and up to a
// thousand at a time in calls of Get and of methods that change it. Peek and Contains remove
// none.
func (c *Cache[K, V]) DeleteExpired() int { return c.cache.DeleteExpired(cache.Time{}) }

// DeleteExpiredAt is like DeleteExpired, but takes the current time from the caller.
func (c *Cache[K, V]) DeleteExpiredAt(now time.Time) int {
	return c.cache.DeleteExpired(c.cache.At(now))
}

// Evict removes the entry that the policy would evict next, and returns it and true if there
// is one. It removes expired entries first and does not return them. Entries of weight 0 are
// never evicted.
func (c *Cache[K, V]) Evict() (key K, value V, ok bool) { return c.cache.Evict() }

// Renew gives the entry of key a new TTL that begins now, as SetWithTTL would with
// the same value. It returns false if there is no entry. It does not count as an access.
func (c *Cache[K, V]) Renew(key K, ttl time.Duration) bool {
	return c.cache.Renew(cache.Time{}, key, ttl)
}

// RenewAt is like Renew, but takes the current time from the caller.
func (c *Cache[K, V]) RenewAt(now time.Time, key K, ttl time.Duration) bool {
	return c.cache.Renew(c.cache.At(now), key, ttl)
}

// TTL returns the time until the entry of key expires, and true if there is one. For an entry
// that never expires it is the longest Duration, 292 years. It does not count as an access.
func (c *Cache[K, V]) TTL(key K) (time.Duration, bool) {
	return c.cache.TTL(cache.Time{}, c.Hash(key), key)
}

// TTLAt is like TTL, but takes the current time from the caller.
func (c *Cache[K, V]) TTLAt(now time.Time, key K) (time.Duration, bool) {
	return c.cache.TTL(c.cache.At(now), c.Hash(key), key)
}

// Len returns the number of entries.
func (c *Cache[K, V]) Len() int { return c.cache.Len() }

// Cap returns the capacity, in entries or with WithWeigher in weight.
func (c *Cache[K, V]) Cap() int { return c.cache.Cap() }

// Weight returns the total weight of the entries. Without WithWeigher that is their
// number.
func (c *Cache[K, V]) Weight() uint64 { return c.cache.Weight() }

// Resize changes the capacity and evicts entries until the others fit. The memory that they
// no longer need is kept for later entries until Clear.
func (c *Cache[K, V]) Resize(capacity int) error { return c.cache.Resize(capacity) }

// Clear removes all entries, oldest first, and frees their memory. The capacity and the
// counts of Stats do not change.
func (c *Cache[K, V]) Clear() { c.cache.Clear() }

// All yields the entries, oldest first. LRU and MRU order them by the last access, LFU by
// hits and then by the last access, and the others by insertion; S3FIFO's small queue comes
// before its main one. Entries of weight 0 come last, and expired ones are left out. It does
// not count as an access. The loop may change the cache. An entry that the loop sets or gets
// may become newer and be visited again, but the loop has at most as many iterations as
// there were entries.
func (c *Cache[K, V]) All() iter.Seq2[K, V] { return c.cache.All(cache.Forward) }

// Backward yields the entries in the reverse order of All.
func (c *Cache[K, V]) Backward() iter.Seq2[K, V] { return c.cache.All(cache.Backward) }

// Stats returns the counts of c. Hits and misses are counted only with WithStats.
//
// (Hits + GhostHits) / (Hits + Misses) estimates the hit ratio of a cache of about twice the
// size, if the program calls Set after every miss. So it shows what you would gain by more
// memory. Under Adaptive, HitRatioAt estimates other sizes too.
func (c *Cache[K, V]) Stats() Stats { return Stats(c.cache.Stats()) }

// StringKeyed is a *Cache[string, V] or a *Concurrent[string, V].
type StringKeyed[V any] interface {
	Get(key string) (V, bool)
	getBytes(key []byte) (V, bool)
}

// GetBytes returns c.Get(string(key)), but allocates no string. A function of WithHasher
// must not keep the key that it gets from GetBytes.
func GetBytes[V any](c StringKeyed[V], key []byte) (V, bool) { return c.getBytes(key) }

func (c *Cache[K, V]) getBytes(key []byte) (V, bool) { return c.Get(cache.Viewed[K](key)) }
