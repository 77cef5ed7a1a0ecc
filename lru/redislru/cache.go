package redislru

import (
	"context"
	"errors"
	"fmt"

	"github.com/distkit/distkit/lru"
	"github.com/redis/go-redis/v9"
)

var (
	// ErrUnavailable is wrapped by every error of Redis, and by a timeout.
	ErrUnavailable = errors.New("redislru: Redis is unavailable")
	// ErrCodec is wrapped by the error for a value that cannot be encoded or decoded.
	ErrCodec = errors.New("redislru: the codec failed")
)

// Cache is the part that one process has of a cache in front of an [lru.Store]. All Caches with
// the same name and the same Redis drop a value when one of them writes its key.
//
// The process that wrote a key reads its own write at once. The others stop serving the old value
// when the invalidation reaches them, and at most [WithMaxStaleness] after Redis has received it.
//
// A Cache has no Update and no write-behind, because neither can be right across processes. It is
// safe for concurrent use. The zero Cache answers Peek, Len, Stats and Close, and panics otherwise.
type Cache[K Key, V any] struct {
	// NoEncoding has no effect.
	NoEncoding hidden `json:"-" xml:"-" yaml:"-" toml:"-" msgpack:"-" bson:"-"`

	local    *lru.Backed[K, V]
	follower *follower
	outbox   *outbox
	source   *source[K, V]
	server   *server
}

// New returns a cache of at most capacity values in this process. All processes use the same name,
// which is not empty. client is a Client, a FailoverClient or a ClusterClient, of which the cache
// keeps one connection busy. If store has the LoadAll of an [lru.BatchStore], GetMany uses it.
//
// New waits for Redis up to [WithTimeout]. It returns an error if Redis refuses the credentials or
// the commands, but not if Redis is down. Call Close at the end.
func New[K Key, V any](client redis.UniversalClient, name string, capacity int, store lru.Store[K, V], opts ...Option) (*Cache[K, V], error) {
	config, err := newConfig(opts)
	if err != nil {
		return nil, err
	}
	server, err := newServer(client, name, config.timeout)
	if err != nil {
		return nil, err
	}
	if store == nil {
		return nil, errors.New("redislru: store is nil")
	}
	if _, ok := store.(lru.ExpiringStore[K, V]); ok {
		return nil, fmt.Errorf("redislru: store is a %T with LoadWithTTL, want one without: all values have the same TTL", store)
	}
	c := &Cache[K, V]{server: server}
	c.follower = newFollower(server, config, func(text string) {
		if key, ok := parseKey[K](text); ok {
			c.local.Expire(key)
		}
	}, func() { c.local.ExpireAll() })
	c.outbox = newOutbox(server, c.follower, config.onError)
	c.source = &source[K, V]{store: store, server: server, config: config, follower: c.follower, outbox: c.outbox}

	// Each read asks the follower, which notices a pause. So the TTL needs no exact clock.
	local := append([]lru.Option{lru.WithTTL(config.ttl), lru.WithCoarseClock()}, config.local...)
	c.local, err = lru.NewBacked(capacity, c.source.asStore(), lru.Backing[K]{
		// Writes of two processes may reach the store in either order, so only a load knows the value.
		Writes:      lru.WriteAround,
		NegativeTTL: config.negativeTTL, StaleIfError: config.staleIfError,
		LoadTimeout: config.storeTimeout, SaveTimeout: config.storeTimeout,
		OnError: func(key K, err error) { config.onError(fmt.Errorf("redislru: key %q: %w", formatKey(key), err)) },
	}, local...)
	if err != nil {
		return nil, err
	}
	if _, err := c.follower.check(); refused(err) {
		return nil, errors.Join(err, c.Close(context.Background()))
	}
	server.spawn(c.follower.keepChecking)
	server.spawn(c.follower.listen)
	server.spawn(c.outbox.retry)
	return c, nil
}

// made panics if c is the zero Cache.
func (c *Cache[K, V]) made() *Cache[K, V] {
	if c.local == nil {
		panic("redislru: use of a zero Cache, make one with New")
	}
	return c
}

// Get returns the value of key: from this process, from the second level, or from the store. Its
// errors are those of [lru.Backed.Get], and never those of Redis.
func (c *Cache[K, V]) Get(ctx context.Context, key K) (V, error) {
	if f := c.made().follower; !f.clock.InUse(f.trusted.Load()) { // enforce, which the compiler does not inline
		f.checkTrust()
	}
	return c.local.Get(ctx, key)
}

// GetMany returns the values of keys like [lru.Backed.GetMany]. It looks for the missing ones in
// the second level with one round trip to each Redis node.
func (c *Cache[K, V]) GetMany(ctx context.Context, keys []K) (map[K]V, error) {
	c.made().follower.enforce()
	return c.local.GetMany(ctx, keys)
}

// Peek returns the value of key if this process has one. It calls neither Redis nor the store.
func (c *Cache[K, V]) Peek(key K) (value V, ok bool) {
	if c.local == nil {
		return value, false
	}
	c.follower.enforce()
	return c.local.Peek(key)
}

// Len returns the number of entries in this process; see [lru.Backed.Len].
func (c *Cache[K, V]) Len() int {
	if c.local == nil {
		return 0
	}
	return c.local.Len()
}

// Set saves value in the store, and invalidates key in all processes and in the second level, also
// if the store failed. Its errors are those of [lru.Backed.Set], and never those of Redis: an
// invalidation that could not be sent is retried in the background. [Cache.Flush] waits for that.
func (c *Cache[K, V]) Set(ctx context.Context, key K, value V) error {
	return c.made().local.Set(ctx, key, value)
}

// Delete removes key from the store, and otherwise works like Set.
func (c *Cache[K, V]) Delete(ctx context.Context, key K) error {
	return c.made().local.Delete(ctx, key)
}

// Invalidate announces that the values of keys were changed in the store. Call it after the
// change is committed. If it returns an error that wraps [ErrUnavailable], this process has
// dropped the values, and the invalidation is retried in the background.
func (c *Cache[K, V]) Invalidate(ctx context.Context, keys ...K) error {
	err := c.made().outbox.send(ctx, formatKeys(keys))
	for _, key := range keys { // only now, or a load could fetch the old value from the second level
		c.local.Expire(key)
	}
	return err
}

// InvalidateAll is like Invalidate for all keys. Its cost in Redis does not depend on their number.
func (c *Cache[K, V]) InvalidateAll(ctx context.Context) error {
	err := c.made().outbox.sendAll(ctx)
	if err != nil {
		c.local.ExpireAll()
	}
	return err
}

// Flush waits until Redis has the invalidations of all calls that have returned. It returns nil at
// once unless some are being retried. If ctx ends first, the error wraps that of ctx and
// [ErrUnavailable].
func (c *Cache[K, V]) Flush(ctx context.Context) error { return c.made().outbox.flush(ctx) }

// Close waits for the calls of the store, tries once more to send the invalidations that have
// failed, and waits until its goroutines have ended. If invalidations are lost or ctx ends first,
// it returns an error. Later calls of c return [lru.ErrClosed]. Close does not close the client.
func (c *Cache[K, V]) Close(ctx context.Context) error {
	if c.local == nil {
		return nil
	}
	return errors.Join(c.local.Close(ctx), c.outbox.close(ctx), c.server.close(ctx))
}
