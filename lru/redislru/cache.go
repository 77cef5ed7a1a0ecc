package redislru

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/distkit/distkit/lru"
	"github.com/distkit/distkit/lru/internal/repeat"
	"github.com/redis/go-redis/v9"
)

var (
	// ErrUnavailable is wrapped by every error of Redis, and by a timeout.
	ErrUnavailable = errors.New("redislru: Redis is unavailable")
	// ErrCodec is wrapped by the error for a value that cannot be encoded without loss, or
	// cannot be decoded.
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
type Cache[K comparable, V any] struct {
	// NoEncoding has no effect.
	NoEncoding hidden `json:"-" xml:"-" yaml:"-" toml:"-" msgpack:"-" bson:"-"`

	local    *lru.Backed[K, V]
	follower *follower
	outbox   *outbox
	source   *source[K, V]
	server   *server
	closing  *sync.Mutex // keeps a second Close from stopping the server while the first waits with repetitions
}

// New returns a cache of at most capacity values in this process. All processes use the same name,
// which is not empty. client is a Client, a FailoverClient or a ClusterClient. All caches of a client
// together keep one of its connections busy, or two on a cluster.
//
// K is a [Key], or a type with MarshalText and UnmarshalText, such as a UUID or a netip.Addr. A key of
// such a type must equal the result of unmarshaling its text; calls with another key return an error.
//
// store must be as [lru.Store] describes: Save and Delete commit before they return, and Load sees
// every committed write. If it has the LoadAll of an [lru.BatchStore], GetMany uses it.
//
// New waits for Redis up to [WithTimeout]. It returns an error if Redis refuses the credentials, or if
// a command that the cache needs is unknown or forbidden. It returns none if Redis is down, loading,
// read-only or full. Call Close at the end.
func New[K comparable, V any](client redis.UniversalClient, name string, capacity int, store lru.Store[K, V], opts ...Option) (*Cache[K, V], error) {
	config, err := newConfig(opts)
	if err != nil {
		return nil, err
	}
	if err := checkKeyType[K](); err != nil {
		return nil, err
	}
	if store == nil {
		return nil, errors.New("redislru: store is nil")
	}
	if _, ok := store.(lru.ExpiringStore[K, V]); ok {
		return nil, fmt.Errorf("redislru: store is a %T with LoadWithTTL, want one without: all values have the same TTL", store)
	}
	server, err := newServer(client, name, config.timeout)
	if err != nil {
		return nil, err
	}

	c := &Cache[K, V]{server: server, closing: new(sync.Mutex)}
	c.follower = newFollower(server, config, c.expire, func() { c.local.ExpireAll() })
	c.outbox = newOutbox(server, c.follower, config.onError)
	c.source = &source[K, V]{
		store:       store,
		server:      server,
		config:      config,
		codec:       newCodec[V](config),
		follower:    c.follower,
		outbox:      c.outbox,
		repetitions: repeat.New(c.repeat),
	}
	c.local, err = newLocal(capacity, c.source.asStore(), config)
	if err == nil {
		err = c.start()
	}
	if err != nil {
		c.stop()
		return nil, err
	}
	return c, nil
}

// newLocal returns the first level.
func newLocal[K comparable, V any](capacity int, store lru.Store[K, V], config *config) (*lru.Backed[K, V], error) {
	backing := lru.Backing[K]{
		// Writes of two processes may reach the store in either order, so only a load knows the value.
		Writes:       lru.WriteAround,
		NegativeTTL:  config.negativeTTL,
		StaleIfError: config.staleIfError,
		StaleAfter:   config.staleAfter,
		LoadTimeout:  config.storeTimeout,
		SaveTimeout:  config.storeTimeout,
		OnError: func(key K, err error) {
			config.onError(fmt.Errorf("redislru: key %q: %w", formatKey(key), err))
		},
	}
	// Each read asks the follower, which notices a pause. So the TTL needs no exact clock.
	opts := append([]lru.Option{lru.WithTTL(config.ttl), lru.WithCoarseClock()}, config.local...)
	return lru.NewBacked(capacity, store, backing, opts...)
}

// start makes the first check and starts the goroutines of c, unless Redis shows that it cannot work.
func (c *Cache[K, V]) start() error {
	probed := make(chan error, 1)
	go func() { probed <- c.server.probe(c.server.life) }()
	caughtUp, checkErr := c.follower.check()
	for _, err := range []error{<-probed, checkErr} { // only the probe can name a command of a script
		if refused(err) {
			return err
		}
	}

	c.server.spawn(func() { c.follower.keepChecking(caughtUp) })
	c.server.spawn(c.follower.listen)
	c.server.spawn(c.outbox.retry)
	return nil
}

// stop tells the goroutines of c to end, and leaves the hub.
func (c *Cache[K, V]) stop() {
	c.source.repetitions.Close()
	c.follower.subscription.close()
	c.server.stop()
}

// expire applies the invalidation of a key.
func (c *Cache[K, V]) expire(text string) {
	if key, ok := parseKey[K](text); ok {
		c.local.Expire(key)
	}
}

// made panics if c is the zero Cache.
func (c *Cache[K, V]) made() *Cache[K, V] {
	if c.local == nil {
		panic("redislru: use of a zero Cache, make one with New")
	}
	return c
}

// Get returns the value of key: from this process, from the second level, or from the store. It
// returns the same errors as [lru.Backed.Get], and never an error of Redis.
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
// if the store failed. It returns the same errors as [lru.Backed.Set], and never an error of Redis: an
// invalidation that could not be sent is retried in the background. [Cache.Flush] waits for that.
//
// The context of Save ends with ctx. A save that has failed may still commit, so its key is invalidated
// again after about 0.1, 1 and 10 seconds, for up to 5,000 keys at a time.
//
// Do not call Set inside a transaction. Write to the database yourself, and call [Cache.Invalidate]
// after the commit.
func (c *Cache[K, V]) Set(ctx context.Context, key K, value V) error {
	return c.made().local.Set(ctx, key, value)
}

// Delete removes key from the store, and otherwise works like Set.
func (c *Cache[K, V]) Delete(ctx context.Context, key K) error {
	return c.made().local.Delete(ctx, key)
}

// Invalidate announces that the values of keys were changed in the store. Call it after the
// change is committed. If it returns an error that wraps [ErrUnavailable], this process has
// dropped the values, and the invalidation is retried in the background. That also holds if ctx has ended.
func (c *Cache[K, V]) Invalidate(ctx context.Context, keys ...K) error {
	if err := checkKeys(keys...); err != nil {
		return err
	}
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
// once unless some are being retried. If ctx ends first, the error wraps ctx.Err() and
// [ErrUnavailable]. Flush does not wait for the repeated invalidations after a failed write.
func (c *Cache[K, V]) Flush(ctx context.Context) error { return c.made().outbox.flush(ctx) }

const (
	// closeGrace is how long Close goes on after its context has ended. A program often closes its caches
	// with the context that a signal has just canceled.
	closeGrace = 250 * time.Millisecond
	// commitGrace is the part of closeGrace in which Close may wait for commits. The rest is for Redis.
	commitGrace = 150 * time.Millisecond
)

// Close waits for the calls of the store, and tries once more to send the invalidations that have
// failed. If ctx ends, it gives up 250 ms later. It returns an error only if it had to cancel calls of
// the store, or if invalidations are lost. Later calls of c return [lru.ErrClosed].
//
// If a write has failed in the last 10 seconds, Close waits 200 ms for its commit, and then invalidates the
// key a last time.
//
// Close does not close the client. After the last cache of a client is closed, one read of the log
// runs out within a second, or ends when the client is closed.
func (c *Cache[K, V]) Close(ctx context.Context) error {
	if c.local == nil {
		return nil
	}
	lenient, cancel := outlast(ctx, closeGrace)
	defer cancel()
	patience, cancel := outlast(ctx, commitGrace)
	defer cancel()

	busy := c.local.Close(lenient)
	unsent := c.outbox.close(lenient)
	if unsent == nil {
		c.queueRepetitions(patience)
		unsent = c.outbox.close(lenient)
	}
	err := errors.Join(busy, unsent)
	c.stop()
	c.server.wait(lenient)
	if err != nil && ctx.Err() != nil {
		return errors.Join(err, ctx.Err())
	}
	return err
}
