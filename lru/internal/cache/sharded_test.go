package cache

import (
	"bytes"
	"math"
	"runtime"
	"testing"

	"github.com/distkit/distkit/internal/testkit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A shard is locked while its memory for entries doubles, so it must not become large. A capacity
// in bytes, or one that means "no limit", says nothing about the number of entries.
func TestLargeCachesHaveMoreShards(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	const usual = 32
	for _, capacity := range []int{1 << 16, 1e7, 1e8} {
		shards := len(newSharded[int, int](capacity, LRU, 0).shards)
		require.LessOrEqual(t, capacity/shards, 1<<17, capacity)
		require.True(t, shards == usual || capacity/shards > 1<<15, "%d shards for %d entries", shards, capacity)
	}
	require.Equal(t, usual, defaultShards(math.MaxInt64, false))
	require.Equal(t, usual/4, defaultShards(1e8, true))
	require.Equal(t, usual/2, defaultShards(usual*amplePerShard-1, false))
	require.Equal(t, usual/4, defaultShards(usual/2*amplePerShard-1, false))
}

// If the capacity shrinks while an encoding is written, the encoding has no more entries than fit.
func TestEncodingFitsSmallerCapacity(t *testing.T) {
	testkit.NotUnderRace(t)
	for _, p := range policies {
		e := new(Sharded[int, int])
		config := configOf[int, int](1000, p, 8)
		config.OnEvict = func(k, _ int, why Reason) { t.Errorf("%d left: %v", k, why) }
		e.Init(config)
		for k := range 1000 {
			set(e, k, k)
		}
		e.capacity.Store(300) // as Resize does when WriteTo has copied the entries
		var encoded bytes.Buffer
		_, err := PlainCopier(e).WriteTo(&encoded)
		require.NoError(t, err)
		var read Cache[int, int]
		_, err = read.ReadFromAged(&encoded, 0)
		require.NoError(t, err)
		assert.Equal(t, 300, read.Cap())
		assert.Equal(t, 300, read.Len())
		assert.Equal(t, 1000, e.Len())
	}
}
