package reinvalidate

import (
	"maps"
	"slices"
	"sync"

	"github.com/distkit/distkit/lru/internal/own"
)

// Changes collects the keys that one UpdateStoreMany call reports. It is safe for concurrent use.
type Changes struct {
	schedule *Schedule

	mu       sync.Mutex
	keys     map[any]struct{}
	finished bool
}

// NewChanges returns an empty set of changes for a cache that uses s.
func (s *Schedule) NewChanges() *Changes { return &Changes{schedule: s} }

// Add records copies of keys. After Finish, it schedules their repetitions instead, because the write has
// outlived its caller and its outcome is unknown.
func (c *Changes) Add(keys ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.finished {
		for _, key := range keys {
			c.schedule.Failed(own.Key(key))
		}
		return
	}

	if c.keys == nil {
		c.keys = map[any]struct{}{}
	}
	for _, key := range keys {
		if _, ok := c.keys[key]; !ok {
			c.keys[own.Key(key)] = struct{}{}
		}
	}
}

// Finish returns the recorded keys, without duplicates and in no particular order.
func (c *Changes) Finish() []any {
	c.mu.Lock()
	defer c.mu.Unlock()
	keys := slices.Collect(maps.Keys(c.keys))
	c.keys = nil
	c.finished = true
	return keys
}
