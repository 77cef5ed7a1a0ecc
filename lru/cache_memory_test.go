package lru_test

import (
	"context"
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// liveBytesEach is like testkit.LiveBytes but for small values. It averages over many instances to
// amortize the few kilobytes that the runtime occasionally allocates for itself.
func liveBytesEach(build func() any) uint64 {
	const many = 64
	total := testkit.WithoutNewThreads(func() uint64 {
		all := new([many]any)
		return testkit.LiveBytes(func() any {
			for i := range all {
				all[i] = build()
			}
			return all
		})
	})
	return total / many
}

// Memory use is proportional to the number of entries rather than the capacity, and removed entries
// are not retained.
func TestMemory(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	empty := liveBytesEach(func() any { return must(lru.New[uint64, uint64](50_000_000)) })
	assert.Less(t, empty, uint64(1<<10))

	const n = 1 << 17
	fill := func(c *lru.Cache[uint64, uint64]) *lru.Cache[uint64, uint64] {
		for i := range 2 * uint64(c.Cap()) {
			c.Set(i, i)
		}
		return c
	}
	full := testkit.LiveBytes(func() any { return fill(must(lru.New[uint64, uint64](n))) })
	assert.Less(t, float64(full)/n-16, 16.5, "overhead in bytes per entry")

	for p, maxBytes := range map[lru.Policy]float64{lru.LFU: 20.5, lru.Random: 24.5, lru.SIEVE: 17.5, lru.S3FIFO: 36, lru.Adaptive: 36} {
		full := testkit.LiveBytes(func() any { return fill(must(lru.New[uint64, uint64](n, lru.WithPolicy(p)))) })
		assert.Less(t, float64(full)/n-16, maxBytes, "overhead in bytes per entry with %v", p)
	}

	cleared := liveBytesEach(func() any {
		c := fill(must(lru.New[uint64, uint64](1 << 12)))
		c.Clear()
		return c
	})
	assert.Less(t, cleared, uint64(1<<10))

	big := testkit.LiveBytes(func() any {
		c := must(lru.New[string, string](4))
		for i := range 64 {
			c.Set(fmt.Sprint(i), strings.Repeat("x", 1<<20))
		}
		for i := 60; i < 63; i++ {
			c.Delete(fmt.Sprint(i))
		}
		return c
	})
	assert.Less(t, big, uint64(3<<19), "only one 1 MiB value should be retained")
}

// WithWeigher documents these bounds. The options and the key length are the most costly ones.
func TestBoxedEntryOverhead(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	const n, keyLen, groupLen, valueLen = 20_000, 49, 16, 64
	const perEntry, perGroup = 300, 120
	opts := []lru.Option{lru.WithWeigher(func(string, string) uint32 { return 1 }), lru.WithTTL(time.Hour), lru.WithSliding(), lru.WithStats()}
	load := func(context.Context, string) (string, error) { return strings.Repeat("x", valueLen), nil }
	overhead := func(get func(i int, key string)) float64 {
		total := testkit.LiveBytes(func() any {
			for i := range 2 * n {
				get(i, fmt.Sprintf("%0*d", keyLen, i))
			}
			return get
		})
		return float64(total)/n - keyLen - valueLen
	}

	b := must(lru.NewBacked(n, lru.ReadOnly(load), lru.Backing[string]{}, opts...))
	assert.Less(t, overhead(func(_ int, key string) { must(b.Get(bg, key)) }), float64(perEntry))
	for _, groupSize := range []int{1, 100} {
		g := must(lru.NewGrouped(n, func(ctx context.Context, _, key string) (string, error) { return load(ctx, key) }, lru.Backing[string]{}, opts...))
		got := overhead(func(i int, key string) { must(g.Get(bg, fmt.Sprintf("%0*d", groupLen, i/groupSize), key)) })
		assert.Less(t, got, float64(perEntry+groupLen+perGroup/groupSize), "groups of %d", groupSize)
	}
}

// The tables keep their size after large values evict tiny ones. The cache then exceeds its capacity
// although the weigher counts the documented overhead, but it stays below twice the capacity.
func TestMemoryAfterValuesGrow(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	const capacity, large = 4_000_000, 16 << 10
	options := func(overhead int) []lru.Option {
		weigh := func(key, value string) uint32 { return uint32(len(key) + len(value) + overhead) }
		return []lru.Option{lru.WithWeigher(weigh), lru.WithTTL(time.Hour), lru.WithSliding(), lru.WithStats()}
	}
	// The first half of a key is the size of its value.
	load := func(_ context.Context, key string) (string, error) {
		size, err := strconv.Atoi(key[:8])
		return strings.Repeat("x", size), err
	}
	for name, newGet := range map[string]func() func(key string){
		"Concurrent": func() func(string) {
			c := must(lru.NewConcurrent[string, string](capacity, options(220)...))
			return func(key string) { must(c.GetOrLoad(bg, key, load)) }
		},
		"Backed": func() func(string) {
			c := must(lru.NewBacked(capacity, lru.ReadOnly(load), lru.Backing[string]{}, options(300)...))
			return func(key string) { must(c.Get(bg, key)) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			var get func(key string)
			tiny := testkit.LiveBytes(func() any {
				get = newGet()
				for i := range capacity / 200 {
					get(fmt.Sprintf("%08d%08d", 0, i))
				}
				return get
			})
			assert.Less(t, tiny, uint64(capacity), "bytes with tiny values")

			grown := tiny + testkit.LiveBytes(func() any {
				// Read each key four times, so that the policy admits it.
				for i := range 4 * 3 * capacity / large {
					get(fmt.Sprintf("%08d%08d", large, i/4))
				}
				return get
			})
			assert.Greater(t, grown, uint64(1.25*capacity), "bytes after the values grew")
			assert.Less(t, grown, uint64(2*capacity), "bytes after the values grew")
		})
	}
}

// A full cache allocates no spare nodes, which would be costly with large values. The only
// entry-sized overhead is the list heads.
func TestMemoryWithLargeValues(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	const n, size = 600, 1 << 16
	fill := func(c cache[int, [size]byte]) float64 {
		return float64(testkit.LiveBytes(func() any {
			for k := range n + 10 {
				c.Set(k, [size]byte{})
			}
			return c
		}))
	}
	assert.Less(t, fill(must(lru.New[int, [size]byte](n))), float64((n+2)*(size+8)+n*220))
	assert.Less(t, fill(must(lru.NewConcurrent[int, [size]byte](n, lru.WithShards(2)))), 1.15*n*size)
}

// trackedStore loads tracked values, and discards what it is given. Its tests need the real clock,
// because a synctest bubble has its own timers.
type trackedStore struct {
	testkit.Values
	latency time.Duration
}

func (s *trackedStore) Load(ctx context.Context, _ string) (string, error) {
	return s.NewString(), s.wait(ctx)
}
func (s *trackedStore) Save(ctx context.Context, _, _ string) error { return s.wait(ctx) }
func (s *trackedStore) Delete(context.Context, string) error        { return errDown }

// wait sets its own timeout, as a database client would.
func (s *trackedStore) wait(ctx context.Context) error {
	_, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	time.Sleep(s.latency)
	return nil
}

// A storeUse passes one tracked value per key through a Backed cache.
type storeUse struct {
	backing lru.Backing[string]
	call    func(c *lru.Backed[string, string], s *trackedStore, key string) error
}

func getTwice(c *lru.Backed[string, string], _ *trackedStore, key string) error {
	must(c.Get(bg, key))
	time.Sleep(2 * time.Millisecond)
	_, err := c.Get(bg, key)
	return err
}

func setTracked(c *lru.Backed[string, string], s *trackedStore, key string) error {
	return c.Set(bg, key, s.NewString())
}

var storeUses = map[string]storeUse{
	"load":          {lru.Backing[string]{}, getTwice},
	"refresh":       {lru.Backing[string]{RefreshAhead: time.Millisecond}, getTwice},
	"write-through": {lru.Backing[string]{}, setTracked},
	"write-behind":  {lru.Backing[string]{Writes: lru.WriteBehind, FlushInterval: time.Minute}, setTracked},
}

// run returns a closed cache that has been used for eight keys.
func (u storeUse) run(t *testing.T, s *trackedStore) *lru.Backed[string, string] {
	c := must(lru.NewBacked[string, string](100, s, u.backing, lru.WithTTL(5*time.Minute)))
	var calls sync.WaitGroup
	for i := range 8 {
		calls.Go(func() { assert.NoError(t, u.call(c, s, strconv.Itoa(i))) })
	}
	calls.Wait()
	if u.backing.Writes != lru.WriteBehind {
		require.Error(t, c.Delete(bg, "other")) // schedules repeated invalidations
	}
	require.NoError(t, c.Close(bg))
	return c
}

func TestStoppedTimersReleaseValues(t *testing.T) {
	for name, use := range storeUses {
		t.Run(name, func(t *testing.T) {
			testkit.BusyTimers(t)
			s := &trackedStore{latency: 120 * time.Millisecond} // long enough for a call to get a timer
			c := use.run(t, s)
			require.Equal(t, 8, c.InvalidateFunc(func(string) bool { return true }))
			assert.Zero(t, s.Reachable())
			runtime.KeepAlive(c)
		})
	}
}

func TestDroppedCacheIsCollected(t *testing.T) {
	for name, use := range storeUses {
		t.Run(name, func(t *testing.T) {
			testkit.BusyTimers(t)
			s := new(trackedStore)
			use.run(t, s)
			assert.Zero(t, s.Reachable())
		})
	}
	t.Run("Concurrent", func(t *testing.T) {
		testkit.BusyTimers(t)
		s := new(trackedStore)
		c := must(lru.NewConcurrent[string, string](8, lru.WithTTL(time.Hour), lru.WithOnEvict(func(string, string, lru.Reason) {})))
		for i := range 20 {
			must(c.GetOrLoad(bg, strconv.Itoa(i), s.Load))
			c.Set(strconv.Itoa(-i), s.NewString())
		}
		assert.Zero(t, s.Reachable())
	})
}
