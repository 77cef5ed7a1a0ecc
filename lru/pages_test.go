package lru_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/testkit"
	"github.com/distkit/distkit/lru"
	"github.com/distkit/distkit/lru/internal/paged"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// forcePagedStorage makes caches of every size use paged storage for the duration of the test.
func forcePagedStorage(t *testing.T) {
	before := paged.LargestBlock
	paged.LargestBlock = 0
	t.Cleanup(func() { paged.LargestBlock = before })
}

// A cache behaves the same with paged storage as with contiguous blocks.
func TestPagedStorage(t *testing.T) {
	testkit.NotUnderRace(t)
	forcePagedStorage(t)
	for _, p := range policies {
		t.Run(p.String(), func(t *testing.T) { compareWithReference(t, p, 300, 5000, func(i int) int { return i }, nil) })
	}
	for name, opts := range map[string][]lru.Option{
		"plain":            nil,
		"weights and TTLs": {lru.WithWeigher(func(k string, _ int) uint32 { return uint32(len(k)) }), lru.WithTTL(time.Hour), lru.WithSliding()},
	} {
		for _, p := range policies {
			t.Run(name+" "+p.String(), func(t *testing.T) {
				c := must(lru.New[string, int](9000, append(opts, lru.WithPolicy(p))...))
				r := rand.New(rand.NewPCG(1, uint64(p)))
				for i := range testkit.Cases(t, 27_000) {
					k := r.IntN(13_000)
					if v, ok := c.Get(fmt.Sprint(k)); ok && v != k {
						t.Fatalf("key %d has value %d", k, v)
					}
					switch i % 8 {
					case 0:
						c.Delete(fmt.Sprint(r.IntN(13_000)))
					case 1:
						c.SetWithTTL(fmt.Sprint(k), k, time.Minute)
					default:
						c.Set(fmt.Sprint(k), k)
					}
				}
				check(t, c)

				copied := must(lru.New[string, int](9000, append(opts, lru.WithPolicy(p))...))
				_, err := copied.ReadFrom(bytes.NewReader(encode(t, c)))
				require.NoError(t, err)
				assert.Equal(t, keysOf(c.All()), keysOf(copied.All()))
				check(t, copied)
			})
		}
	}
}

// Setting the first TTL in a large cache must not allocate deadlines for the other entries or cause
// them to expire.
func TestFirstTTLWithPagedStorage(t *testing.T) {
	forcePagedStorage(t)
	c := must(lru.New[int, int](20_000))
	for i := range 20_000 {
		c.Set(i, i)
	}
	before := allocated()
	c.SetWithTTL(15_000, 0, time.Nanosecond)
	assert.Less(t, allocated()-before, uint64(1<<20))
	check(t, c)
	_, ok := c.Get(15_000)
	assert.False(t, ok)
	for i := range 20_000 {
		left, ok := c.TTL(i)
		require.Equal(t, i != 15_000, ok)
		require.True(t, !ok || left > time.Hour, "key %d has TTL %v, want more than an hour", i, left)
	}
}

// A large cache grows incrementally, so that no single insertion pays for a large allocation.
func TestGrowthAllocatesInSteps(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	for _, c := range []cache[uint64, largeValue]{must(lru.New[uint64, largeValue](1 << 18)), must(lru.NewConcurrent[uint64, largeValue](1<<18, lru.WithShards(1)))} {
		maxBytes, before := uint64(0), allocated()
		for i := range uint64(1 << 17) {
			c.Set(i, largeValue{})
			if i%256 == 0 {
				now := allocated()
				maxBytes, before = max(maxBytes, now-before), now
			}
		}
		assert.Less(t, maxBytes, uint64(16<<20), "bytes allocated per 256 insertions, out of 80 MiB in total")
		check(t, c)
	}
}

// allocated returns the cumulative number of bytes allocated by the process.
func allocated() uint64 {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.TotalAlloc
}
