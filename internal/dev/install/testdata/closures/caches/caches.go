// Package caches has a generic function that calls both WithTTL functions.
package caches

import (
	"context"
	"time"

	"github.com/distkit/distkit/lru"
	"github.com/distkit/distkit/lru/redislru"
	"github.com/redis/go-redis/v9"
)

type Cache[V any] interface {
	Get(ctx context.Context, key string) (V, error)
}

// New returns a cache that uses Redis if there is a client.
func New[V any](client *redis.Client, ttl time.Duration, store lru.Store[string, V], opts ...redislru.Option) (Cache[V], error) {
	if client != nil {
		return redislru.New(client, "cache", 100, store, append(opts, redislru.WithTTL(ttl))...)
	}
	return lru.NewBacked(100, store, lru.Backing[string]{}, lru.WithTTL(ttl))
}
