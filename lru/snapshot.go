package lru

import (
	"errors"
	"io"
	"time"

	"github.com/distkit/distkit/lru/internal/cache"
)

// WriteTo writes an encoding of the cache to w, and returns its length in bytes. The encoding has
// the entries in the order of All, with their remaining TTLs and the counts of the
// policy, but no expired entries. Keys and values must be numbers, bools, strings or []byte,
// or have UnmarshalBinary and either MarshalBinary or AppendBinary, which is called twice for
// each value. WriteTo never holds the whole encoding in memory.
func (c *Cache[K, V]) WriteTo(w io.Writer) (int64, error) { return c.cache.WriteTo(w) }

// ReadFrom replaces the entries with the entries of one encoding, and returns the number of bytes
// read. It reads no byte after the encoding. The capacity, the policy and the options of c do
// not change. If not all entries fit, it keeps those that the policy would evict last.
// TTLs continue from now; if the encoding has none, the TTLs from WithTTL and WithExpiry begin.
// If the encoding was written under another policy, the entries are inserted in their order. The
// old entries are reported as Cleared. A zero Cache takes capacity and policy from the encoding.
//
// The error wraps ErrCorrupt, ErrNewerVersion or ErrIncompatible, or is an error of
// r. After an error nothing has changed.
func (c *Cache[K, V]) ReadFrom(r io.Reader) (int64, error) { return c.ReadFromAged(r, 0) }

// ReadFromAged is like ReadFrom, for an encoding that was written some time ago. age is the
// time since then, for example since the file was modified. That time counts towards the
// TTLs, so entries that have expired meanwhile are left out.
func (c *Cache[K, V]) ReadFromAged(r io.Reader, age time.Duration) (int64, error) {
	return c.cache.ReadFromAged(r, age)
}

// Snapshot copies c into a Cache with the same capacity and options, except WithOnEvict. Each
// shard is copied at one moment, one shard after another, and their orders are merged.
func (c *Concurrent[K, V]) Snapshot() *Cache[K, V] {
	to := new(Cache[K, V])
	if s := c.made.Load(); s != nil {
		cache.PlainCopier(&s.cache).Snapshot(&to.cache, s.loader.Stats())
	}
	return to
}

// WriteTo writes an encoding of the Snapshot to w, and returns its length in bytes; see
// [Cache.WriteTo].
func (c *Concurrent[K, V]) WriteTo(w io.Writer) (int64, error) {
	if s := c.made.Load(); s != nil {
		return cache.PlainCopier(&s.cache).WriteTo(w)
	}
	return 0, errors.New("lru: zero Concurrent has nothing to encode, make one with NewConcurrent")
}

// ReadFrom replaces the entries from the encoding of any cache; see [Cache.ReadFrom]. No
// change of another goroutine comes in between, and the results of loads in progress are not
// cached. A Get without the lock may find the new entries in one shard before another.
func (c *Concurrent[K, V]) ReadFrom(r io.Reader) (int64, error) { return c.ReadFromAged(r, 0) }

// ReadFromAged is like ReadFrom, for an encoding that was written age ago; see
// [Cache.ReadFromAged].
func (c *Concurrent[K, V]) ReadFromAged(r io.Reader, age time.Duration) (int64, error) {
	isZero := c.made.Load() == nil
	encoded, n, err := cache.ReadEncoding[K, V](r, age, isZero)
	if err != nil {
		return n, err
	}
	if isZero {
		s := newShared(encoded.Config(), new(config))
		if err := cache.PlainCopier(&s.cache).Restore(encoded); err != nil || c.made.CompareAndSwap(nil, s) {
			return n, err
		}
		// Another goroutine has made it meanwhile.
	}
	return n, cache.PlainCopier(&c.shared().cache).Restore(encoded)
}

// Snapshot copies b into a Cache with the same capacity and options, except WithOnEvict. It
// has the cached values with their remaining TTLs. It has no unsaved or expired
// values, and no entries for absent keys.
func (b *Backed[K, V]) Snapshot() *Cache[K, V] {
	to := new(Cache[K, V])
	if b.made != nil {
		b.made.Copier.Snapshot(&to.cache, cache.Stats{})
	}
	return to
}

// WriteTo writes an encoding of the Snapshot to w, and returns its length in bytes; see
// [Cache.WriteTo]. Call Flush or Close first if unsaved values matter.
func (b *Backed[K, V]) WriteTo(w io.Writer) (int64, error) {
	if b.made == nil {
		return new(Cache[K, V]).WriteTo(w)
	}
	return b.made.Copier.WriteTo(w)
}

// ReadFrom replaces the cached values from the encoding of any cache; see
// [Cache.ReadFrom]. Unsaved values stay. If the Store has changed since the encoding was
// written, readers get the old values until their TTLs end. With RefreshAhead the
// first Get of each value loads it again in the background.
func (b *Backed[K, V]) ReadFrom(r io.Reader) (int64, error) { return b.ReadFromAged(r, 0) }

// ReadFromAged is like ReadFrom, for an encoding that was written age ago; see
// [Cache.ReadFromAged].
func (b *Backed[K, V]) ReadFromAged(r io.Reader, age time.Duration) (int64, error) {
	copier := &b.backed().Copier
	const forZero = false // a zero Backed has no Store, so backed has panicked
	encoded, n, err := cache.ReadEncoding[K, V](r, age, forZero)
	if err != nil {
		return n, err
	}
	return n, copier.Restore(encoded)
}
