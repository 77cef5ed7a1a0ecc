//go:build invariants && !purego

package cache

import (
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
)

// Each kind of corruption must be detected by the next call on the cache.
func TestInvariantsDetectCorruption(t *testing.T) {
	for want, corrupt := range map[string]func(c *Cache[int, int]){
		"8 entries and 0 free nodes of": func(c *Cache[int, int]) { c.nextUnused++ },
		"weight is 8, Weight returns 9": func(c *Cache[int, int]) { c.weight++ },
		"8 entries, Len is 7":           func(c *Cache[int, int]) { c.table.live-- },
		"is found in":                   misplaceKey,
		"follows":                       func(c *Cache[int, int]) { c.nodes.At(c.nodes.At(recent).newer).older++ },
		"has an overflow of":            func(c *Cache[int, int]) { c.table.countOverflow(c.table.At(0), 0, 1) },
		"but nextDeadline is":           func(c *Cache[int, int]) { c.ttls.wheel.NextDeadline.Store(Never) },
	} {
		t.Run(want, func(t *testing.T) {
			c := newCache[int, int](100, LRU)
			for i := range 8 {
				c.SetAt(Time{}, i, i, time.Hour)
			}
			corrupt(c)
			testkit.BreaksInvariant(t, want, func() { c.Get(-1) })
		})
	}
}

// misplaceKey changes a node's key so that the table can no longer find it. It has to search for
// such a key because, for about one seed in 300, a fixed key would have the same group and tag as
// the old one.
func misplaceKey(c *Cache[int, int]) {
	i := c.nodes.At(recent).newer
	for key := 99; c.find(c.hashOf(i), c.nodes.At(i).key) == i; key++ {
		c.nodes.At(i).key = key
	}
}

func TestInvariantsDetectPolicyCorruption(t *testing.T) {
	for policy, corrupt := range map[Policy]func(c *Cache[int, int]){
		Random:   func(c *Cache[int, int]) { *c.evictor.(*random).position.At(c.nodes.At(recent).newer)++ },
		LFU:      func(c *Cache[int, int]) { c.evictor.(*lfu).buckets[1].newest = 0 },
		S3FIFO:   func(c *Cache[int, int]) { c.evictor.(*s3fifo).smallWeight++ },
		Adaptive: func(c *Cache[int, int]) { c.evictor.(*adaptive).count++ },
	} {
		t.Run(policy.String(), func(t *testing.T) {
			c := newCache[int, int](100, policy)
			for i := range 8 {
				c.Set(i, i)
			}
			corrupt(c)
			testkit.BreaksInvariant(t, "lru.Cache", func() { c.Delete(3) })
		})
	}
}

// A shard's invariant check also covers the state that lock-free readers use.
func TestInvariantsDetectShardCorruption(t *testing.T) {
	for want, corrupt := range map[string]func(s *shard[int, int]){
		"does not share the cache's arrays": func(s *shard[int, int]) { s.cache.growNodes(s.cache.size() + 1) },
		"has version":                       func(s *shard[int, int]) { s.cache.table.At(0).version++ },
		"weight is": func(s *shard[int, int]) {
			s.cache.weight++
			s.cache.capacity++
		},
	} {
		t.Run(want, func(t *testing.T) {
			c := newSharded[int, int](100, Adaptive, 1)
			for i := range 8 {
				set(c, i, i)
			}
			corrupt(&c.shards[0])
			testkit.BreaksInvariant(t, want, func() { c.Delete(-1) })
		})
	}
}
