package lru

import (
	"cmp"
	"context"
	"math"
	"time"

	"github.com/distkit/distkit/lru/internal/cache"
	"github.com/distkit/distkit/lru/internal/loading"
)

// Option configures a constructor. Options are not generic. If an option takes a
// function, the constructor checks that its types are those of the cache.
type Option func(*config)

// config collects the options.
type config struct {
	base                              cache.Options
	hasPolicy                         bool // set by WithPolicy; otherwise the constructor chooses the default
	ttl                               time.Duration
	sliding                           bool
	jitter                            float64
	weigher, onEvict, hashing, expiry any           // the user's functions, whose types typedConfig checks
	loadTimeout                       time.Duration // 0 selects the default
	observer                          func(context.Context, loading.Event)
	err                               error // the first error of an option
}

// WithPolicy (Cache, Concurrent, Backed) sets the eviction policy. Default: LRU for
// Cache, Adaptive for the others.
func WithPolicy(p Policy) Option {
	return func(c *config) {
		choice, err := cache.Choose(cache.Policy(p))
		c.base.Policy = choice
		c.hasPolicy = true
		c.fail(err)
	}
}

// WithWeigher (Cache, Concurrent, Backed) makes the capacity limit the total weight
// of the entries instead of their number. f returns the weight of an entry, in the
// unit of the capacity. It is called once per write, before anything is changed. An
// entry of weight 0 is pinned: it is never evicted, and counts as new if it gets a weight
// again. If a new value is heavier than the old one, the cache evicts other entries for it. An
// entry that is heavier than the whole capacity is refused. The option costs 4 bytes per entry.
// Default: every entry weighs 1.
func WithWeigher[K comparable, V any](f func(key K, value V) uint32) Option {
	return func(c *config) { c.weigher = c.function("WithWeigher", f, f == nil) }
}

// WithTTL (Cache, Concurrent, Backed) gives entries a TTL of d, which begins with their
// Set. After that no Get finds them. 0 means that they do not expire. TTLs cost 16 bytes
// per entry. They need no goroutine: expired entries are removed while the cache is used. A
// hit then reads the processor's time-stamp counter, which takes 10 ns, or the slower clock
// if there is no constant-rate counter; see WithCoarseClock. Default: 0.
func WithTTL(d time.Duration) Option {
	return func(c *config) {
		c.ttl = d
		if d < 0 {
			c.fail(cache.Errorf("lru: TTL of WithTTL is %v, want at least 0", d))
		}
	}
}

// WithExpiry (Cache, Concurrent, Backed) gives each entry the TTL that f returns for it,
// which begins with its Set. If f returns 0, the entry gets the TTL from WithTTL. If f
// returns a negative duration, the entry expires at once. f is called once per write, before
// anything is changed. Default: none.
func WithExpiry[K comparable, V any](f func(key K, value V) time.Duration) Option {
	return func(c *config) { c.expiry = c.function("WithExpiry", f, f == nil) }
}

// WithSliding (Cache, Concurrent, Backed) makes each hit restart the TTL of its
// entry. It costs 8 more bytes per entry. Default: only a Set starts a TTL.
func WithSliding() Option {
	return func(c *config) { c.sliding = true }
}

// WithJitter (Cache, Concurrent, Backed) shortens each TTL at random by up to that
// fraction of it, 0 <= fraction <= 1, so that entries which were inserted together do not
// expire together. Default: 0.
func WithJitter(fraction float64) Option {
	return func(c *config) {
		c.jitter = fraction
		if !(fraction >= 0 && fraction <= 1) {
			c.fail(cache.Errorf("lru: fraction of WithJitter is %g, want 0 <= fraction <= 1", fraction))
		}
	}
}

// WithOnEvict (Cache, Concurrent, Backed) calls f for every removed entry, in the order of
// removal, when the change is complete and before the method returns. So f may use the cache.
// If f panics, the next change reports the remaining entries. Default: none.
func WithOnEvict[K comparable, V any](f func(key K, value V, why Reason)) Option {
	return func(c *config) { c.onEvict = c.function("WithOnEvict", f, f == nil) }
}

// WithHasher (Cache, Concurrent, Backed) hashes keys with f, which must return the same
// hash for equal keys. If f is distkit.HashString, you can pass a hash that you computed
// for a ring or a filter to GetHashed and SetHashed too. Everybody can compute that hash,
// so use it only for trusted keys, and the HashString of a distkit.Secret for others. The
// option costs 4 bytes per entry if the keys are integers. Default: a hash with a random
// secret for each cache. If an attacker finds collisions through Hash, the table mixes in a
// second secret, at the latest from the 520th such key on.
func WithHasher[K comparable](f func(key K) uint64) Option {
	return func(c *config) { c.hashing = c.function("WithHasher", f, f == nil) }
}

// WithShards (Concurrent, Backed) divides the cache into n parts that share the capacity,
// each with a lock of its own. n is a power of two, at most 65536. More shards let more
// goroutines write at once, but the order of eviction is less exact.
//
// The default has about the same hit ratio and memory on every machine. A cache has 8 shards, or
// fewer if its capacity is below 512. From 16,384 entries on it has more, up to 16 for each processor,
// and above a million as many as keep the pauses short while it grows.
//
// With WithWeigher the number of entries is unknown, so there are more than 8 shards only from a
// capacity of 2^29 on: 256 for 10 GB. If many processors write small entries to a cache with a
// lower capacity, pass one shard for every thousand entries.
func WithShards(n int) Option {
	return func(c *config) {
		c.base.Shards = n
		if n < 1 || n > cache.MaxShards || n&(n-1) != 0 {
			c.fail(cache.Errorf("lru: number of WithShards is %d, want a power of two, at most %d", n, cache.MaxShards))
		}
	}
}

// WithStats (Cache, Concurrent, Backed) counts hits and misses, which costs about 1 ns per
// Get. It also measures the time of loads, and lets Adaptive estimate other capacities. The
// other counts of Stats do not need it. Default: off.
func WithStats() Option {
	return func(c *config) { c.base.Stats = true }
}

// WithCoarseClock (Cache, Concurrent, Backed) makes hits in a cache with TTLs faster: a
// little on most processors, and several times on the few without a time-stamp counter that runs
// at a constant rate. Get then uses each reading of the clock for 16 ms, until a timer drops the
// reading. So Get may return expired entries if the timer is late: for some milliseconds after the
// process was frozen and continued, and for ever after the cache was used in a testing/synctest
// bubble. Default: Get never finds an expired entry.
func WithCoarseClock() Option {
	return func(c *config) { c.base.Coarse = true }
}

// WithLoadTimeout (Concurrent) limits the duration of each load of GetOrLoad to d,
// which is more than 0. After that its callers get an error that wraps ErrTimeout, and
// the next caller starts a new load. d is the deadline of the load's context, so it replaces the
// timeout of a client that applies its own only where there is no deadline. For a Backed see
// Backing.LoadTimeout. Default: one minute, which ends the context but is not reported as a deadline.
func WithLoadTimeout(d time.Duration) Option {
	return func(c *config) {
		c.loadTimeout = d
		if d <= 0 {
			c.fail(cache.Errorf("lru: duration of WithLoadTimeout is %v, want more than 0", d))
		}
	}
}

// WithObserver (Concurrent, Backed) calls f once for each finished load and save, also if that has
// failed or timed out, for example to fill a histogram. ctx has the values of the context that the
// load or save had. f runs on a goroutine of the cache, several at once. The call that started the
// load or save waits for f, at most as long as a load may take; other callers do not. f must not
// call Close or Flush, and its panic is printed to standard error. Default: none, which costs
// nothing.
func WithObserver(f func(ctx context.Context, e Event)) Option {
	return func(c *config) {
		c.function("WithObserver", f, f == nil)
		c.observer = func(ctx context.Context, e loading.Event) { f(ctx, Event(e)) }
	}
}

// NoTimeout, for WithLoadTimeout and Backing.LoadTimeout, lets loads take as long as they
// need. Use it only for loads that cannot hang, because they stop when their context ends, or
// because they only compute something. Then a caller whose context cannot end, such as
// context.Background(), loads on its own goroutine, which takes less than half the time.
const NoTimeout time.Duration = math.MaxInt64

// defaultTimeout is the default timeout of a load or a save. It is longer than a
// database takes for any query that a user waits for.
const defaultTimeout = time.Minute

// fail records err unless an earlier option has failed.
func (c *config) fail(err error) {
	if c.err == nil {
		c.err = err
	}
}

// function returns f, and records an error if it is nil. In an interface, a nil function is not nil,
// so the caller passes isNil.
func (c *config) function(option string, f any, isNil bool) any {
	if isNil {
		c.fail(cache.Errorf("lru: function of %s is nil", option))
	}
	return f
}

func newConfig(capacity int, opts []Option) (config, error) {
	var c config
	c.base.Capacity = capacity
	for i, o := range opts {
		if o == nil {
			return c, cache.Errorf("lru: option %d is nil", i)
		}
		o(&c)
	}
	return c, cmp.Or(c.err, cache.CheckCapacity(capacity))
}

// newSharedConfig is newConfig for a Concurrent or a Backed.
func newSharedConfig(capacity int, opts []Option) (config, error) {
	c, err := newConfig(capacity, opts)
	if !c.hasPolicy {
		WithPolicy(Adaptive)(&c)
	}
	return c, err
}

// typedConfig converts o for a cache of K and V, and checks that the user's functions have these types.
func typedConfig[K comparable, V any](o *config) (cache.Config[K, V], error) {
	c := cache.Config[K, V]{Options: o.base}
	c.TTL = o.ttl
	c.Jitter = o.jitter
	c.Sliding = o.sliding

	var onEvict func(K, V, Reason)
	err := cmp.Or(
		typed(&c.Weigher, o.weigher, "WithWeigher"),
		typed(&onEvict, o.onEvict, "WithOnEvict"),
		typed(&c.Hasher, o.hashing, "WithHasher"),
		typed(&c.Expiry, o.expiry, "WithExpiry"),
	)
	if onEvict != nil {
		c.OnEvict = func(key K, value V, why cache.Reason) { onEvict(key, value, Reason(why)) }
	}
	return c, err
}

// loaderConfig returns the configuration for loads. A timeout of 0 selects the default.
func loaderConfig[K comparable](o *config, timeout time.Duration) loading.Config[K] {
	c := loading.Config[K]{LoadTimeout: cmp.Or(timeout, defaultTimeout), Observer: o.observer, PanicError: panicError}
	c.CallbackTimeout = c.LoadTimeout
	c.HideTimeout = timeout == 0 || timeout == NoTimeout
	if timeout == NoTimeout { // callbacks keep a limit even if loads have none
		c.CallbackTimeout = defaultTimeout
	}
	return c
}

// typed stores the function of an option in f. Its types were inferred where the option was
// made, and may differ from those of the cache.
func typed[F any](f *F, given any, option string) error {
	if given == nil {
		return nil
	}
	fn, ok := given.(F)
	if !ok {
		return cache.Errorf("lru: %s has a %T, want a %T", option, given, *f)
	}
	*f = fn
	return nil
}
