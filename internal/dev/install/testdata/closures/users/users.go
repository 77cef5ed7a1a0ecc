// Package users imports lru but not redislru, so its copy of caches.New can inline only lru.WithTTL.
package users

import (
	"time"

	"github.com/distkit/distkit/internal/dev/install/testdata/closures/caches"
	"github.com/distkit/distkit/lru"
)

// NewCache is never called.
func NewCache(store lru.Store[string, int]) (caches.Cache[int], error) {
	return caches.New(nil, time.Minute, store)
}
