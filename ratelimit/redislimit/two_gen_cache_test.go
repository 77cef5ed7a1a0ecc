package redislimit

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// Keys that are in use stay cached, while idle ones are evicted. A flood of keys must not grow the
// cache beyond its bound.
func TestTwoGenCache(t *testing.T) {
	r := twoGenCache[int]{}
	g := r.shard(16)
	g.put(16, 1, 100, 10)
	g.put(32, 2, 105, 10)
	g.put(32, 2, 111, 10) // moves key 16 to the old generation
	v, ok := g.get(16)
	assert.True(t, ok)
	assert.Equal(t, 1, v)
	g.put(32, 2, 122, 10)
	_, ok = g.get(16)
	assert.False(t, ok)
	_, ok = g.get(32)
	assert.True(t, ok)
	for i := range uint64(3 * perGeneration) {
		g.put(1000+i, 3, 123, 10)
	}
	assert.LessOrEqual(t, len(g.young)+len(g.old), 2*perGeneration)
	g.put(1, 1, 500, 10) // a long pause evicts both generations
	assert.Equal(t, 1, len(g.young)+len(g.old))
	g.drop(1)
	_, ok = g.get(1)
	assert.False(t, ok)
}
