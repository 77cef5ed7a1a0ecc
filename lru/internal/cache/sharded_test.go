package cache

import (
	"bytes"
	"math"
	"runtime"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestDefaultNumberOfShards(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	for capacity, want := range map[uint64][3]int{ // with 2, 4 and 192 CPUs
		127:           {1, 1, 1},
		128:           {2, 2, 2},
		10_000:        {8, 8, 8},
		100_000:       {32, 64, 64},
		1_000_000:     {32, 64, 256},
		100_000_000:   {2048, 2048, 2048},
		math.MaxInt32: {32, 32, 32},
	} {
		for i, cpus := range []int{2, 4, 192} {
			runtime.GOMAXPROCS(cpus)
			assert.Equal(t, want[i], shardsForEntries(capacity), "%d entries, %d CPUs", capacity, cpus)
		}
	}
	for capacity, want := range map[uint64]int{100: 1, 64e3: 8, 64e6: 8, 1e9: 16, 10e9: 256, 100e9: 1024, math.MaxInt64: 32} {
		assert.Equal(t, want, shardsForWeight(capacity), "weighted capacity %d", capacity)
	}
}

// If the cache shrinks during WriteTo, the snapshot must not contain more entries than the new
// capacity allows.
func TestSnapshotFitsSmallerCapacity(t *testing.T) {
	testkit.NotUnderRace(t)
	for _, p := range policies {
		e := new(Sharded[int, int])
		config := newConfig[int, int](1000, p, 8)
		config.OnEvict = func(k, _ int, why Reason) { t.Errorf("key %d was removed: %v", k, why) }
		e.Init(config)
		for k := range 1000 {
			set(e, k, k)
		}
		e.capacity.Store(300) // simulate a Resize after WriteTo has copied the entries
		var encoded bytes.Buffer
		_, err := PlainCopier(e).WriteTo(&encoded)
		require.NoError(t, err)
		var read Cache[int, int]
		enc, _, err := ReadEncoding[int, int](&encoded, 0, true)
		require.NoError(t, err)
		require.NoError(t, read.Restore(enc))
		assert.Equal(t, 300, read.Cap())
		assert.Equal(t, 300, read.Len())
		assert.Equal(t, 1000, e.Len())
	}
}
