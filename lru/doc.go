// Package lru provides in-memory caches with nine eviction policies, from LRU to adaptive
// W-TinyLFU, with TTLs, singleflight loads, and read-through and write-behind in front of a
// database.
//
//	users, err := lru.NewConcurrent[string, *User](100_000, lru.WithTTL(time.Minute))
//	...
//	u, err := users.GetOrLoad(ctx, id, loadUser)
//
// Most callers need [NewConcurrent], [WithTTL], [Concurrent.Get], [Concurrent.Set] and
// [Concurrent.GetOrLoad]. There are three types of caches:
//
//   - [Concurrent]: for many goroutines. Its default policy is [Adaptive], under which a hit takes no lock.
//   - [Backed]: a Concurrent in front of a [Store], which it loads from and writes to.
//   - [Cache]: for one goroutine, or an exact order of eviction. Its default policy is [LRU].
//
// The capacity is a number of entries, or with [WithWeigher] their total weight, for example in
// bytes. [Policy] describes the policies, and [Backing] has stale-while-revalidate (refresh-ahead),
// stale-if-error, negative caching and the write modes. WriteTo and ReadFrom keep a cache across a
// restart.
//
// # TTLs
//
// [WithTTL] gives all entries a TTL, SetWithTTL gives one entry its own, and [WithExpiry]
// calculates it from the value. From the nanosecond at which it expires, an entry is never found.
// There is no background goroutine: the cache removes expired entries while it is used, and before
// it evicts any other. Len and Weight include them until then.
//
// Caches use the monotonic clock. Methods whose names end in At take the time from the caller. That
// time may also go back; then an expired entry that was not removed yet is valid again. Times from
// time.Now can be mixed with the cache's own clock, because they have a monotonic reading. Other
// times are compared by the wall clock.
//
// # Functions that you pass
//
// They may use the cache, because no lock is held while they run. Each load, and each write of a
// Backed, has a timeout, by default one minute. After that its callers get an error that wraps
// [ErrTimeout], and the next caller starts a new call.
//
// https://github.com/distkit/distkit/blob/main/docs/lru.md leads to recipes, hit ratios, limits, and what
// happens when a function hangs or panics. https://github.com/distkit/distkit/blob/main/docs/formats.md
// describes the encoding that WriteTo writes.
package lru
