package lru_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// runParallel runs f on n goroutines, each with its own random source, and waits for them to
// finish.
func runParallel(n int, f func(g int, r *rand.Rand)) {
	var wg sync.WaitGroup
	for g := range n {
		wg.Go(func() { f(g, rand.New(rand.NewPCG(uint64(g), 77))) })
	}
	wg.Wait()
}

// watchSize polls c until stop is called and fails the test if c ever exceeds its capacity. The
// cache must not be resized in the meantime.
func watchSize(t *testing.T, c *lru.Concurrent[int, int]) (stop func()) {
	done, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		for {
			select {
			case <-done:
				return
			default:
			}
			if n := c.Len(); n > c.Cap() && c.Weight() == uint64(n) {
				t.Errorf("%d entries exceed capacity %d", n, c.Cap())
				return
			}
			if w := c.Weight(); w > uint64(c.Cap()) {
				t.Errorf("weight %d exceeds capacity %d", w, c.Cap())
				return
			}
		}
	}()
	return func() {
		close(done)
		<-ended
	}
}

// This test calls the cache's methods concurrently. Every value must match its key, the capacity
// must never be exceeded, and every inserted entry must be accounted for at the end.
func TestConcurrentStress(t *testing.T) {
	for _, p := range policies {
		for _, weighted := range []bool{false, true} {
			t.Run(fmt.Sprintf("%v/weighted=%v", p, weighted), func(t *testing.T) {
				t.Parallel()
				var in, out atomic.Int64
				opts := []lru.Option{
					lru.WithPolicy(p), lru.WithShards(8), lru.WithStats(),
					lru.WithOnEvict(func(k, v int, _ lru.Reason) {
						out.Add(1)
						if v%1000 != k {
							t.Errorf("key %d was evicted with value %d", k, v)
						}
					}),
				}
				if weighted {
					opts = append(opts, lru.WithWeigher(func(_, v int) uint32 { return pinZero(v / 1000 % 60) }))
				}
				c := must(lru.NewConcurrent[int, int](200, opts...))
				stop := watchSize(t, c)
				runParallel(4, func(_ int, r *rand.Rand) {
					for range 4000 {
						if stressOne(t, c, r) {
							in.Add(1)
						}
					}
				})
				stop()
				check(t, c)
				assert.Equal(t, in.Load(), out.Load()+int64(c.Len()), "every value set must be either reported as removed or still cached")
				s := c.Stats()
				assert.Equal(t, int64(s.Inserts), int64(s.Evictions)+int64(c.Len())+deleted(s, out.Load(), in.Load()))
				c.Clear()
				assert.Zero(t, c.Len())
				assert.Zero(t, c.Weight())
				check(t, c)
			})
		}
	}
}

// Unlike TestConcurrentStress, this test has no callback or weigher, so it exercises the Set fast
// path.
func TestConcurrentStressWithoutCallbacks(t *testing.T) {
	for _, p := range policies {
		for _, ttl := range []time.Duration{0, time.Millisecond} {
			t.Run(fmt.Sprintf("%v/TTL=%v", p, ttl), func(t *testing.T) {
				t.Parallel()
				c := must(lru.NewConcurrent[int, int](200, lru.WithPolicy(p), lru.WithShards(8), lru.WithTTL(ttl)))
				stop := watchSize(t, c)
				runParallel(4, func(_ int, r *rand.Rand) {
					for range 2000 {
						stressOne(t, c, r)
					}
				})
				stop()
				check(t, c)
			})
		}
	}
}

// deleted returns the number of entries that were removed other than by eviction or replacement.
func deleted(s lru.Stats, out, in int64) int64 {
	replaced := in - int64(s.Inserts)
	return out - replaced - int64(s.Evictions)
}

// stressOne calls a random method, and reports whether it set a value.
func stressOne(t *testing.T, c *lru.Concurrent[int, int], r *rand.Rand) (set bool) {
	k := r.IntN(600)
	v := k + 1000*r.IntN(100)
	checkValue := func(got int, ok bool) {
		if ok && got%1000 != k || !ok && got != 0 {
			t.Errorf("key %d has value %d, %v", k, got, ok)
		}
	}
	switch r.IntN(22) {
	default:
		checkValue(c.Get(k))
	case 8, 9, 10, 11, 12, 13:
		return c.Set(k, v)
	case 14:
		checkValue(c.Delete(k))
	case 15:
		got, ok := c.Peek(k)
		checkValue(got, ok)
	case 16:
		got, ok := c.Update(k, func(old int, ok bool) (int, lru.Action) {
			checkValue(old, ok)
			return v, lru.Action(v % 3)
		})
		checkValue(got, ok)
		return ok && lru.Action(v%3) == lru.Put
	case 17:
		if r.IntN(20) == 0 {
			for k2, v2 := range c.All() {
				if v2%1000 != k2 {
					t.Errorf("key %d has value %d", k2, v2)
				}
			}
		}
	case 18:
		if k2, v2, ok := c.Evict(); ok && v2%1000 != k2 {
			t.Errorf("key %d has value %d", k2, v2)
		}
	case 19:
		if r.IntN(50) == 0 {
			c.DeleteFunc(func(k2, _ int) bool { return k2%5 == k%5 })
		}
	case 20:
		if r.IntN(100) == 0 {
			c.Clear()
		}
	case 21:
		if r.IntN(20) == 0 {
			if err := c.Snapshot().Check(); err != nil {
				t.Error(err)
			}
		}
	}
	return false
}

// Nothing is evicted until the whole cache is full, no matter how unevenly keys are distributed
// across shards.
func TestShardsShareCapacity(t *testing.T) {
	testkit.NotUnderRace(t)
	for name, hash := range map[string]func(int) uint64{
		"one shard": func(int) uint64 { return 5 },
		"two":       func(k int) uint64 { return uint64(k & 1) },
		"all":       func(k int) uint64 { return uint64(k) },
	} {
		t.Run(name, func(t *testing.T) {
			c := must(lru.NewConcurrent[int, int](1000, lru.WithShards(16), lru.WithHasher(hash)))
			for k := range 1000 {
				c.Set(k, k)
			}
			require.Equal(t, 1000, c.Len())
			require.Zero(t, c.Stats().Evictions)
			for k := range 1000 {
				require.True(t, c.Contains(k))
			}
			for k := range 500 {
				c.Set(-k-1, k)
				require.True(t, c.Contains(-k-1), "Set must not be dropped")
			}
			require.Equal(t, 1000, c.Len())
			require.EqualValues(t, 500, c.Stats().Evictions)
			check(t, c)
		})
	}
}

// A shard that was empty when the cache became full still gets its share of the capacity.
func TestShardsRebalanceWithDemand(t *testing.T) {
	testkit.NotUnderRace(t)
	c := must(lru.NewConcurrent[int, int](4000, lru.WithShards(8), lru.WithPolicy(lru.LRU), lru.WithHasher(func(k int) uint64 {
		if k < 0 {
			return 1
		}
		return uint64(k)
	})))
	for k := range 4000 {
		c.Set(-k-1, k) // negative keys all map to one shard
	}
	hits, requests := 0, 0
	for round := range 40 {
		for k := range 3000 {
			if _, ok := c.Get(k); !ok {
				c.Set(k, k)
			} else if round == 39 {
				hits++
			}
			if round == 39 {
				requests++
			}
		}
	}
	assert.Greater(t, float64(hits)/float64(requests), 0.9, "the working set is only three quarters of the capacity")
	check(t, c)
}

// A heavy entry may need the combined capacity of all shards.
func TestHeavyEntryClaimsAllQuota(t *testing.T) {
	c := must(lru.NewConcurrent[int, int](1000, lru.WithShards(16), lru.WithWeigher(func(_, v int) uint32 { return uint32(v) })))
	for k := range 500 {
		require.True(t, c.Set(k, 2))
	}
	require.True(t, c.Set(1000, 1000))
	assert.Equal(t, 1, c.Len())
	assert.EqualValues(t, 1000, c.Weight())
	assert.False(t, c.Set(1000, 1001), "weight exceeds the capacity")
	assert.Zero(t, c.Len(), "a rejected Set must remove the old value")
	check(t, c)

	stop := watchSize(t, c)
	runParallel(4, func(g int, r *rand.Rand) {
		for range 300 {
			if k, w := r.IntN(100), 1+r.IntN(1000); !c.Set(k, w) {
				t.Errorf("weight %d was rejected", w)
			}
		}
	})
	stop()
	check(t, c)
}

func TestConcurrentUpdatesAreAtomic(t *testing.T) {
	c := must(lru.NewConcurrent[string, int](100))
	const goroutines, each = 8, 500
	runParallel(goroutines, func(int, *rand.Rand) {
		for range each {
			c.Update("n", func(old int, _ bool) (int, lru.Action) { return old + 1, lru.Put })
		}
	})
	n, _ := c.Get("n")
	assert.Equal(t, goroutines*each, n)

	// If the key is set while the update function is running, Update retries with the new value.
	calls := 0
	got, ok := c.Update("n", func(old int, _ bool) (int, lru.Action) {
		calls++
		if calls == 1 {
			c.Set("n", 10)
		}
		return old + 1, lru.Put
	})
	assert.True(t, ok)
	assert.Equal(t, 11, got)
	assert.Equal(t, 2, calls)

	// Update also retries if the entry is evicted.
	calls = 0
	got, _ = c.Update("n", func(old int, ok bool) (int, lru.Action) {
		calls++
		if calls == 1 {
			for c.Contains("n") {
				c.Evict()
			}
		}
		return old + 1, lru.Put
	})
	assert.Equal(t, 1, got)
	check(t, c)
}

func TestGetOrSetHasOneWinner(t *testing.T) {
	c := must(lru.NewConcurrent[int, int](1000))
	for k := range 100 {
		var winners atomic.Int32
		values := make([]int, 6)
		runParallel(6, func(g int, _ *rand.Rand) {
			v, loaded := c.GetOrSet(k, g+1)
			values[g] = v
			if !loaded {
				winners.Add(1)
			}
		})
		require.EqualValues(t, 1, winners.Load())
		require.Equal(t, slices.Min(values), slices.Max(values))
	}
	check(t, c)
}

// Iteration visits each entry at most once, and exactly once if the entry is present for the whole
// loop.
func TestConcurrentIteration(t *testing.T) {
	c := must(lru.NewConcurrent[int, int](1000, lru.WithShards(4)))
	for k := range 500 {
		c.Set(k, k)
	}
	forward, back := keysOf(c.All()), keysOf(c.Backward())
	slices.Reverse(back)
	assert.Equal(t, forward, back)
	slices.Sort(forward)
	assert.Equal(t, 500, len(slices.Compact(forward)))

	seen := map[int]int{}
	for k, v := range c.All() {
		require.Equal(t, k, v)
		seen[k]++
		c.Delete((k + 1) % 500)
		c.Get(k)
	}
	for k := range 500 {
		require.LessOrEqual(t, seen[k], 1)
		if c.Contains(k) {
			require.Equal(t, 1, seen[k])
		}
	}
	for range c.All() {
		break
	}
	deleted := c.DeleteFunc(func(k, _ int) bool { return k%2 == 0 })
	for k := range c.All() {
		require.Equal(t, 1, k%2)
	}
	assert.Positive(t, deleted)
	check(t, c)
}

// If an entry changes while the predicate is running, DeleteFunc calls the predicate again with the
// new value.
func TestDeleteFuncSeesChanges(t *testing.T) {
	c := must(lru.NewConcurrent[int, int](100, lru.WithShards(1), lru.WithPolicy(lru.LRU)))
	c.Set(1, 1)
	c.Set(2, 2)
	var shown []int
	n := c.DeleteFunc(func(k, v int) bool {
		shown = append(shown, v)
		if v == 1 {
			c.Set(1, 7)
		}
		return v < 3
	})
	assert.Equal(t, []int{1, 7, 2, 2}, shown)
	assert.Equal(t, 1, n)
	v, ok := c.Get(1)
	assert.True(t, ok)
	assert.Equal(t, 7, v)
	check(t, c)
}

func TestResizeUnderLoad(t *testing.T) {
	for _, p := range []lru.Policy{lru.LRU, lru.S3FIFO, lru.SIEVE} {
		c := must(lru.NewConcurrent[int, int](500, lru.WithPolicy(p), lru.WithShards(8)))
		done := make(chan struct{})
		go func() {
			defer close(done)
			r := rand.New(rand.NewPCG(1, 2))
			for range testkit.Cases(t, 100) {
				size := 1 + r.IntN(1000)
				if err := c.Resize(size); err != nil || c.Len() > size {
					t.Errorf("Len is %d after Resize(%d), error %v", c.Len(), size, err)
				}
			}
		}()
		runParallel(3, func(_ int, r *rand.Rand) {
			for range 5000 {
				k := r.IntN(2000)
				if _, ok := c.Get(k); !ok && !c.Set(k, k) {
					t.Error("Set was rejected")
				}
			}
		})
		<-done
		check(t, c)
		require.NoError(t, c.Resize(1))
		assert.LessOrEqual(t, c.Len(), 1)
		assert.True(t, c.Set(1, 1))
		assert.True(t, c.Contains(1))
		require.NoError(t, c.Resize(3000))
		for k := range 3000 {
			c.Set(k, k)
		}
		assert.Equal(t, 3000, c.Len())
		check(t, c)
	}
}

func TestNewConcurrentInvalidConfig(t *testing.T) {
	newErr := func(capacity int, opts ...lru.Option) error {
		_, err := lru.NewConcurrent[int, int](capacity, opts...)
		return err
	}
	for want, err := range map[string]error{
		"lru: capacity is 0, want at least 1":                                          newErr(0),
		"lru: capacity is -1, want at least 1":                                         newErr(-1),
		"lru: WithShards is 0, want a power of two, at most 65536":                     newErr(5, lru.WithShards(0)),
		"lru: WithShards is 12, want a power of two, at most 65536":                    newErr(5, lru.WithShards(12)),
		"lru: WithShards is 131072, want a power of two, at most 65536":                newErr(5, lru.WithShards(1<<17)),
		"lru: WithHasher function has type func(string) uint64, want func(int) uint64": newErr(5, lru.WithHasher(func(string) uint64 { return 0 })),
		"lru: WithShards is for NewConcurrent, not for New": func() error {
			_, err := lru.New[int, int](5, lru.WithShards(2))
			return err
		}(),
	} {
		assert.EqualError(t, err, want)
	}
	c := must(lru.NewConcurrent[int, int](3, lru.WithShards(16)))
	assert.EqualError(t, c.Resize(0), "lru: capacity is 0, want at least 1")
	for k := range 10 {
		assert.True(t, c.Set(k, k))
	}
	assert.Equal(t, 3, c.Len())
	check(t, c)
}

func TestZeroConcurrent(t *testing.T) {
	var c lru.Concurrent[string, int]
	_, ok := c.Get("a")
	_, hashed := c.GetHashed(1, "a")
	_, at := c.GetAt(time.Now(), "a")
	_, ttl := c.TTL("a")
	_, ttlAt := c.TTLAt(time.Now(), "a")
	_, peeked := c.Peek("a")
	_, deleted := c.Delete("a")
	_, _, evicted := c.Evict()
	_, bytes := lru.GetBytes(&c, []byte("a"))
	assert.False(t, ok)
	assert.False(t, hashed)
	assert.False(t, at)
	assert.False(t, ttl)
	assert.False(t, ttlAt)
	assert.False(t, peeked)
	assert.False(t, deleted)
	assert.False(t, evicted)
	assert.False(t, bytes)
	assert.False(t, c.Contains("a"))
	assert.Zero(t, c.Len()+c.Cap()+int(c.Weight())+c.DeleteFunc(func(string, int) bool { return true }))
	assert.Zero(t, c.DeleteExpired()+c.DeleteExpiredAt(time.Now()))
	assert.Zero(t, c.Hash("a"))
	assert.Zero(t, c.Stats())
	assert.Zero(t, c.Snapshot().Cap())
	assert.NoError(t, c.Close())
	for range c.All() {
		t.Fatal("zero Concurrent yielded an entry")
	}
	for range c.Backward() {
		t.Fatal("zero Concurrent yielded an entry")
	}
	c.Clear()
	_, err := c.WriteTo(nil)
	assert.EqualError(t, err, "lru: cannot encode a zero Concurrent; use NewConcurrent")
	for name, change := range map[string]func(){
		"Set":        func() { c.Set("a", 1) },
		"SetHashed":  func() { c.SetHashed(1, "a", 1) },
		"SetWithTTL": func() { c.SetWithTTL("a", 1, time.Hour) },
		"SetAt":      func() { c.SetAt(time.Now(), "a", 1, 0) },
		"GetOrSet":   func() { c.GetOrSet("a", 1) },
		"GetOrLoad":  func() { _, _ = c.GetOrLoad(t.Context(), "a", nil) },
		"Update":     func() { c.Update("a", func(int, bool) (int, lru.Action) { return 0, lru.Remove }) },
		"Resize":     func() { _ = c.Resize(3) },
	} {
		assert.PanicsWithValue(t, "lru: write method called on a zero Concurrent; use NewConcurrent", change, name)
	}
	check(t, &c)
}

// A full shard can evict a live entry while another shard still holds expired ones. The 10% of spare
// capacity that NewConcurrent recommends for sessions prevents that, even if they arrive in bursts.
func TestSpareCapacityForSessions(t *testing.T) {
	const live = 1000
	evicted := func(capacity int) (n uint64) {
		synctest.Test(t, func(t *testing.T) {
			c := must(lru.NewConcurrent[int, int](capacity, lru.WithPolicy(lru.LRU), lru.WithTTL(live*time.Second-time.Millisecond)))
			key := 0
			for _, burst := range []int{1, 10, 500, 1, live} {
				for range 2 * live / burst {
					for range burst {
						c.Set(key, key)
						key++
					}
					time.Sleep(time.Duration(burst) * time.Second)
				}
				time.Sleep(live * time.Second)
			}
			n = c.Stats().Evictions
		})
		return n
	}
	assert.Positive(t, evicted(live), "evictions without spare capacity")
	assert.Zero(t, evicted(live*11/10), "evictions with 10% to spare")
}
