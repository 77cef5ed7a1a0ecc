package tier

import (
	"context"
	"time"
)

// Pipeliner is implemented by an lru.ExpiringStore that can load several keys in one round trip, each with its
// own TTL and error. The store decides which keys are loaded together and when.
type Pipeliner interface {
	// ResolveMisses must resolve every miss before it returns, even if ctx is done.
	ResolveMisses(ctx context.Context, misses Misses)
}

// Misses are the keys that one GetMany did not find in the cache. They are identified by index. Different
// indexes may be resolved concurrently.
type Misses interface {
	Len() int
	// Key returns a key, which has the cache's key type and may share memory with the caller's.
	Key(i int) any
	// ResolveOne resolves a miss as Get would. If preferStale is true, it serves any stale value without waiting,
	// and refreshes it in the background. It reports whether a slow load made it serve a stale value.
	ResolveOne(ctx context.Context, i int, preferStale bool) (slow bool)
	// Resolve tries to resolve a group of misses with at most one call to load, which can outlast Resolve.
	//
	// If preferFresh is true, a stale value is not served just because load is slow or asks for a retry. load
	// must then limit its own duration.
	Resolve(ctx context.Context, group []int, preferFresh bool, load LoadFunc) Outcome
}

// LoadFunc loads the misses that need it, and returns their results in the same order.
type LoadFunc func(ctx context.Context, indexes []int) []Loaded

// Loaded is the result of loading one key.
type Loaded struct {
	Value any
	TTL   time.Duration // counts from the call to the LoadFunc
	Err   error
	Retry bool // other keys may have caused Err, so the key's callers should load it again
}

// Outcome is the result of [Misses.Resolve].
type Outcome struct {
	Unresolved []int // misses that need another attempt
	HasStale   bool  // some key had a stale value to fall back on
	Slow       bool  // a stale value was served instead of waiting for a load or retrying it
}
