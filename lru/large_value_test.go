package lru_test

import (
	"testing"

	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var weighByValue = lru.WithWeigher(func(_, value int) uint32 { return uint32(value) })

// A value as large as a shard must displace the oldest entries of the whole cache, not all those of
// one shard. It must then stay cached about as long as any other entry.
func TestLargeValueEvictsAcrossShards(t *testing.T) {
	const entries, shards, large = 1600, 8, -1
	for _, p := range []lru.Policy{lru.LRU, lru.Adaptive} {
		c := must(lru.NewConcurrent[int, int](entries, weighByValue, lru.WithShards(shards), lru.WithPolicy(p)))
		for key := range entries {
			c.Set(key, 1)
		}
		c.Set(large, entries/shards)
		lost := 0
		for key := entries / 2; key < entries; key++ {
			if !c.Contains(key) {
				lost++
			}
		}
		assert.Zero(t, lost, "%v: entries evicted from the newer half", p)

		for key := range entries / 4 {
			c.Set(entries+key, 1)
		}
		assert.True(t, c.Contains(large), "%v evicted the large value early", p)
		assert.NoError(t, c.Check())
	}
}

// Making room for a value that grows must not evict that value, even if it is the oldest.
func TestGrowingValueIsNotEvicted(t *testing.T) {
	const capacity = 200
	for _, shards := range []int{2, 8} {
		c := must(lru.NewConcurrent[int, int](capacity, weighByValue, lru.WithShards(shards), lru.WithPolicy(lru.FIFO)))
		for key := range capacity {
			c.Set(key, 1)
			c.Set(-1-key, 0) // pinned, so a shard can have many entries but none to evict
		}
		for _, weight := range []int{capacity / 2, capacity} {
			_, stored := c.Update(0, func(_ int, ok bool) (int, bool) { return weight, ok })
			require.True(t, stored, "%d shards, weight %d", shards, weight)
		}
		assert.Equal(t, capacity+1, c.Len())
		assert.NoError(t, c.Check())
	}
}
