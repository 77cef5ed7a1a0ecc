package lru_test

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var lockFree = []lru.Policy{lru.SIEVE, lru.S3FIFO, lru.Adaptive}

// iterations returns n, scaled down at the default size and for builds that run about ten times slower.
func iterations(t *testing.T, n uint64) uint64 {
	if testkit.Slow() {
		return n / 5
	}
	return testkit.Size(t, n/4, n)
}

// whole is a multiword value for detecting torn reads. All of its words must come from the same
// Set.
type whole [16]uint64

// largeValue is 640 bytes, which exceeds the size limit for word-by-word copying.
type largeValue [5]whole

// wholeOf returns the value of write n to key k.
func wholeOf(k, n uint64) whole {
	w := whole{n}
	for i := 1; i < len(w); i++ {
		w[i] = uint64(i)<<56 + k<<32 + n
	}
	return w
}

func (w whole) count() uint64 { return w[0] }

func (w whole) matchesKey(k uint64) bool { return w == wholeOf(k, w.count()) }

// newTextValue is like wholeOf but returns a string, so that the entry contains a pointer.
func newTextValue(k, n uint64) string { return fmt.Sprint(n, " ", k^n) }

func parseCount(s string) (n uint64) {
	fmt.Sscan(s, &n)
	return n
}

// Lock-free readers must never see a torn entry, another key's value, or a value older than the
// last completed Set.
func TestLockFreeReadsDuringWrites(t *testing.T) {
	for _, p := range lockFree {
		testLockFreeReads(t, p, 300)
	}
}

func testLockFreeReads(t *testing.T, p lru.Policy, keys uint64) {
	t.Run(fmt.Sprintf("%v/words", p), func(t *testing.T) {
		raceReadersAndWriters(t, p, keys, func(k uint64) float64 { return float64(k) }, wholeOf, whole.matchesKey, whole.count)
	})
	if keys < 1000 {
		t.Run(fmt.Sprintf("%v/too large for words", p), func(t *testing.T) {
			raceReadersAndWriters(t, p, keys, func(k uint64) uint64 { return k }, func(k, n uint64) largeValue { return largeValue{4: wholeOf(k, n)} },
				func(w largeValue, k uint64) bool { return w[4].matchesKey(k) }, func(w largeValue) uint64 { return w[4].count() })
		})
	}
	t.Run(fmt.Sprintf("%v/pointers", p), func(t *testing.T) {
		raceReadersAndWriters(t, p, keys, func(k uint64) string { return fmt.Sprint("key ", k) }, newTextValue,
			func(s string, k uint64) bool { return s == newTextValue(k, parseCount(s)) }, parseCount)
	})
}

// Lock-free readers must see consistent entries while the cache is adding pages.
func TestLockFreeReadsDuringPageGrowth(t *testing.T) {
	forcePagedStorage(t)
	testLockFreeReads(t, lru.Adaptive, 26_000) // about 17,000 entries in two shards, so each shard adds a second page
}

func raceReadersAndWriters[K comparable, V any](t *testing.T, p lru.Policy, keys uint64, key func(uint64) K, value func(k, n uint64) V, matchesKey func(V, uint64) bool, count func(V) uint64) {
	c := must(lru.NewConcurrent[K, V](int(keys*2/3), lru.WithPolicy(p), lru.WithShards(2)))
	written := make([]atomic.Uint64, keys) // per key, the sequence number of the last completed write
	runParallel(4, func(g int, r *rand.Rand) {
		for n := range iterations(t, 8000) + keys {
			k := r.Uint64N(keys)
			if g < 2 { // each writer owns half the keys and writes increasing sequence numbers
				k = k/2*2 + uint64(g)
				switch r.IntN(5) {
				case 0:
					c.Delete(key(k))
				default:
					c.Set(key(k), value(k, n+1))
				}
				written[k].Store(n + 1)
				continue
			}
			minCount := written[k].Load()
			v, ok := c.Get(key(k))
			if !ok {
				continue
			}
			if !matchesKey(v, k) {
				t.Errorf("key %d has value %v", k, v)
			}
			if count(v) < minCount && written[k].Load() == minCount {
				t.Errorf("key %d has value %d after %d was written", k, count(v), minCount)
			}
		}
	})
	check(t, c)
}

// Keys and values of varying sizes and dynamic types overwrite each other in the same nodes while
// the garbage collector runs. A reader that used a torn copy, or one with pointers hidden from the
// collector, would see corrupt data or crash.
func TestLockFreeReadsDuringGC(t *testing.T) {
	type value struct {
		text  string
		boxed any
		bytes []byte
	}
	key := func(k int) any {
		if k%2 == 0 {
			return strings.Repeat("k", k+1)
		}
		return [2]int{k, k}
	}
	c := must(lru.NewConcurrent[any, value](8, lru.WithShards(1)))
	var writing atomic.Int32
	writing.Store(2)
	runParallel(5, func(g int, r *rand.Rand) {
		if g < 2 {
			defer writing.Add(-1)
			for i := range iterations(t, 30_000) {
				k := r.IntN(12)
				text := strings.Repeat(string(rune('a'+k)), 1+r.IntN(100))
				c.Set(key(k), value{text, []any{text, &text, len(text)}[i%3], []byte(text)})
			}
		}
		for writing.Load() > 0 && g == 2 {
			runtime.GC()
		}
		for writing.Load() > 0 && g > 2 {
			k := r.IntN(12)
			v, ok := c.Get(key(k))
			if p, isPointer := v.boxed.(*string); isPointer {
				v.boxed = *p
			}
			if ok && (v.text != string(v.bytes) || strings.Trim(v.text, string(rune('a'+k))) != "" || v.boxed != v.text && v.boxed != len(v.text)) {
				t.Errorf("key %d has value %v", k, v)
				return
			}
		}
	})
	check(t, c)
}

// Expiration is accurate to the nanosecond on the lock-free path too.
func TestLockFreeExpiryIsExact(t *testing.T) {
	for _, p := range lockFree {
		synctest.Test(t, func(t *testing.T) {
			c := must(lru.NewConcurrent[int, int](1000, lru.WithPolicy(p), lru.WithStats()))
			c.Set(0, 0)
			for k := range 100 {
				c.SetWithTTL(k, k, time.Duration(k+1)*time.Second)
			}
			for now := range 100 {
				time.Sleep(time.Second - 1)
				for k := range 100 {
					_, ok := c.Get(k)
					require.Equal(t, k >= now, ok, "key %d after %d s", k, now)
				}
				time.Sleep(time.Nanosecond)
				require.False(t, c.Contains(now))
			}
			assert.Equal(t, 1, c.DeleteExpired(), "Get should have removed all the others")
			assert.EqualValues(t, 100, c.Stats().Expirations)
			assert.EqualValues(t, 5050, c.Stats().Hits)
			assert.EqualValues(t, 4950, c.Stats().Misses)
			check(t, c)
		})
	}
}

// Get removes expired entries even when it reads only a live key.
func TestLockFreeReadsRemoveExpiredEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := must(lru.NewConcurrent[int, int](1000, lru.WithShards(1), lru.WithPolicy(lru.S3FIFO)))
		for k := range 500 {
			c.SetWithTTL(k, k, time.Second)
		}
		c.SetWithTTL(1000, 1, time.Hour)
		time.Sleep(2 * time.Second)
		for range 3 {
			_, ok := c.Get(1000)
			require.True(t, ok)
			time.Sleep(time.Second)
		}
		assert.Equal(t, 1, c.Len())
		check(t, c)
	})
}

// In a Concurrent, lock-free hits are recorded late or dropped, and each of the eight shards runs
// its policy independently. Compared with a Cache, this must cost less than one percentage point of
// hit ratio for any seed.
func TestLockFreeHitRatio(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	const n = 200_000
	for _, p := range lockFree {
		for _, capacity := range testkit.Size(t, []int{1000}, []int{1000, 8000}) {
			c := must(lru.NewConcurrent[uint64, uint64](capacity, lru.WithPolicy(p), lru.WithStats(), lru.WithShards(8)))
			exact := must(lru.New[uint64, uint64](capacity, lru.WithPolicy(p), lru.WithStats()))
			next := testkit.Zipf(1, 0.9, 20_000)
			for i := range n {
				k := next()
				if i%10 == 0 {
					k = 1<<32 + uint64(i) // a key that is never used again
				}
				for _, c := range []cache[uint64, uint64]{c, exact} {
					if _, ok := c.Get(k); !ok {
						c.Set(k, k)
					}
				}
			}
			loss := exact.Stats().HitRatio() - c.Stats().HitRatio()
			t.Logf("%v, %d entries: Concurrent %.4f, Cache %.4f", p, capacity, c.Stats().HitRatio(), exact.Stats().HitRatio())
			assert.Less(t, loss, 0.01, "%v, %d entries", p, capacity)
			check(t, c)
		}
	}
}

// Adaptive starts in LRU mode, so a hit protects even the oldest entry from eviction. Lock-free
// hits must have that effect too, both in the cache and in its snapshots.
func TestLockFreeHitsUpdateRecency(t *testing.T) {
	c := must(lru.NewConcurrent[uint64, uint64](100, lru.WithShards(1)))
	for k := range uint64(100) {
		c.Set(k, 1)
	}
	for k := range uint64(30) {
		c.Get(k)
	}
	for k := range uint64(60) {
		c.Set(100+k, 1)
	}
	for k := range uint64(30) {
		assert.True(t, c.Contains(k), "key %d", k)
	}
	for k := range uint64(10) {
		c.Get(130 + k)
	}
	snapshot := c.Snapshot()
	require.Equal(t, 100, snapshot.Len())
	for range 90 {
		snapshot.Evict()
	}
	for k := range uint64(10) {
		assert.True(t, snapshot.Contains(130+k), "key %d", 130+k)
	}
	check(t, c)
}

// An insertion must find a victim even if every entry keeps getting hits.
func TestLockFreeHitsDoNotPreventEviction(t *testing.T) {
	c := must(lru.NewConcurrent[uint64, uint64](1000, lru.WithShards(1)))
	for k := range uint64(3000) {
		for held := range uint64(1000) {
			if k%100 == 0 {
				c.Get(held)
			}
		}
		c.Set(k, 1)
		assert.LessOrEqual(t, c.Len(), 1000)
	}
	assert.Equal(t, 1000, c.Len())
	check(t, c)
}

// Keys with equal hashes fill consecutive groups in the table, which forces readers to probe past
// full groups.
func TestLockFreeReadsWithCollidingKeys(t *testing.T) {
	for _, p := range lockFree {
		c := must(lru.NewConcurrent[int, int](60, lru.WithPolicy(p), lru.WithHasher(func(int) uint64 { return 0 })))
		runParallel(3, func(_ int, r *rand.Rand) {
			for range 3000 {
				k := r.IntN(100)
				if v, ok := c.Get(k); ok && v != k {
					t.Errorf("key %d has value %d", k, v)
				} else if !ok {
					c.Set(k, k)
				}
				if r.IntN(10) == 0 {
					c.Delete(k)
				}
			}
		})
		check(t, c)
	}
}

// Deleted keys and values are zeroed so that the garbage collector can free them and they do not
// linger in the cache's memory.
func TestConcurrentReleasesDeletedEntries(t *testing.T) {
	big := strings.Repeat("x", 1<<20)
	c := must(lru.NewConcurrent[string, string](64, lru.WithShards(1), lru.WithPolicy(lru.S3FIFO)))
	before := testkit.LiveBytes(func() any {
		for k := range 64 {
			c.Set(fmt.Sprint(k), strings.Clone(big))
		}
		for k := range 64 {
			c.Delete(fmt.Sprint(k))
		}
		return c
	})
	assert.Less(t, before, uint64(1<<20))
	check(t, c)
}

// On a loop over more keys than the cache holds, every shard should learn to retain part of the
// loop, even though the shards differ in size.
func TestShardedHitRatioOnLoop(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	const loop, capacity, rounds = 4000, 2000, 25
	c := must(lru.NewConcurrent[uint64, uint64](capacity, lru.WithShards(8)))
	hits := 0
	for i := range uint64(rounds * loop) {
		if _, ok := c.GetOrSet(i%loop, 1); ok && i >= (rounds-5)*loop {
			hits++
		}
	}
	assert.Greater(t, float64(hits)/(5*loop), 0.4)
	check(t, c)
}

// One writer overwrites a single key while a lock-free reader checks for torn values. An eviction
// callback disables the Set fast path, so the two cases cover both write paths.
func TestOverwritesAreNeverTorn(t *testing.T) {
	for name, opts := range map[string][]lru.Option{
		"fast path":         nil,
		"eviction callback": {lru.WithOnEvict(func(float64, whole, lru.Reason) {})},
	} {
		t.Run(name, func(t *testing.T) {
			c := must(lru.NewConcurrent[float64, whole](8, opts...))
			var done atomic.Bool
			runParallel(2, func(g int, _ *rand.Rand) {
				if g == 0 {
					for n := range iterations(t, 300_000) {
						c.Set(1, whole{0: n, 15: n})
					}
					done.Store(true)
				}
				for !done.Load() {
					if v, _ := c.Get(1); v[0] != v[15] {
						t.Errorf("torn value %v", v)
						return
					}
				}
			})
		})
	}
}
