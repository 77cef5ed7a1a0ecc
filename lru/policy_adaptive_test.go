package lru_test

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/assert"
)

// readThroughHitRatio replays keys against a new cache, setting each key on a miss, and returns the
// hit ratio.
func readThroughHitRatio(p lru.Policy, capacity int, keys []uint64) float64 {
	c := must(lru.New[uint64, uint64](capacity, lru.WithPolicy(p), lru.WithStats()))
	lru.Seed(c, randomSeed)
	for _, k := range keys {
		c.GetOrSet(k, k)
	}
	return c.Stats().HitRatio()
}

// The workloads cover a stable hot set, a shifting hot set, a loop too long for LRU, and short
// reuse distances.
func TestAdaptiveAcrossWorkloads(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	const capacity, n = 200, 40_000
	zipf := testkit.Zipf(1, 0.9, 4000)
	workloads := map[string]func(i uint64) uint64{
		"popular":  func(uint64) uint64 { return zipf() },
		"shifting": func(i uint64) uint64 { return zipf() + i/5000*500 },
		"loop":     func(i uint64) uint64 { return i % 250 },
		"recent":   func(i uint64) uint64 { return i - i%3*60 },
	}
	for name, workload := range workloads {
		keys := make([]uint64, n)
		for i := range keys {
			keys[i] = workload(uint64(i))
		}
		ratio := readThroughHitRatio(lru.Adaptive, capacity, keys)
		assert.Greater(t, ratio, readThroughHitRatio(lru.LRU, capacity, keys)-0.01, name)
		if name == "loop" {
			assert.Greater(t, ratio, 0.5)
		}
		if name == "popular" {
			assert.Greater(t, ratio, readThroughHitRatio(lru.LRU, capacity, keys)+0.05)
		}
	}
}

// The hit ratios that HitRatioAt estimates for other capacities should be close to those of real
// caches with those capacities.
func TestHitRatioAtOtherSizes(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	const capacity, n = 2000, 60_000
	zipf := testkit.Zipf(3, 0.8, 20_000)
	keys := make([]uint64, n)
	for i := range keys {
		keys[i] = zipf()
	}
	c := must(lru.New[uint64, uint64](capacity, lru.WithPolicy(lru.Adaptive), lru.WithStats()))
	lru.Seed(c, randomSeed)
	_, ok := c.Stats().HitRatioAt(1)
	assert.False(t, ok, "no estimate before the first request")
	for _, k := range keys {
		c.GetOrSet(k, k)
	}
	s := c.Stats()
	last := 0.0
	for _, size := range []float64{0.25, 0.5, 1, 1.5, 2, 4} {
		got, ok := s.HitRatioAt(size)
		assert.True(t, ok)
		assert.InDelta(t, readThroughHitRatio(lru.Adaptive, int(capacity*size), keys), got, 0.1, "%v times the size", size)
		assert.Greater(t, got, last)
		last = got
	}
	once, _ := s.HitRatioAt(1)
	assert.Equal(t, s.HitRatio(), once)
	twice, _ := s.HitRatioAt(2)
	assert.InDelta(t, twice, float64(s.Hits+s.GhostHits)/n, 0.1)
	for _, size := range []float64{0, 0.2, 4.1, -1, math.NaN(), math.Inf(1)} {
		_, ok := s.HitRatioAt(size)
		assert.False(t, ok, size)
	}
	_, ok = lru.Stats{Hits: 1}.HitRatioAt(1)
	assert.False(t, ok)
}

// A machine with many CPUs has many small shards. The sample must not grow with the shard count,
// and unsampled shards must still switch to the mode that suits a loop.
func TestManyShardsShareOneSample(t *testing.T) {
	const capacity, keys, rounds = 8192, 12_000, 10
	c := must(lru.NewConcurrent[uint64, uint64](capacity, lru.WithShards(64), lru.WithStats()))
	var before lru.Stats
	for range rounds {
		before = c.Stats()
		for k := range uint64(keys) {
			c.GetOrSet(k, k)
		}
	}
	s := c.Stats()
	assert.Less(t, s.Sampled, uint64(rounds*keys/10))
	assert.Greater(t, s.Hits-before.Hits, uint64(capacity*3/4), "hits on a loop, where LRU would get none")
	assert.InEpsilon(t, keys, s.Hits+s.GhostHits-before.Hits-before.GhostHits, 0.25, "a cache of twice the size would hold every key")
}

// Scaling all weights should not change the hit ratio, even though heavy entries never fill the
// window exactly.
func TestAdaptiveWithWeights(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	const entries = 230
	loop := make([]uint64, 20_000)
	for i := range loop {
		loop[i] = uint64(i % 300)
	}
	want := hitRatioOf(must(lru.NewConcurrent[uint64, uint64](entries, lru.WithShards(1))), loop)
	assert.Greater(t, want, 0.6)
	for _, weight := range []uint32{1, 7, 1000} {
		c := must(lru.NewConcurrent[uint64, uint64](entries*int(weight), lru.WithShards(1), constantWeight(weight)))
		assert.InDelta(t, want, hitRatioOf(c, loop), 0.03, "weight %d", weight)
	}
}

// Entry sizes are log-normal with a median of 4 kB, similar to the recorded workloads in bench/lru.
func TestAdaptiveWithMixedWeights(t *testing.T) {
	testkit.NotUnderRace(t)
	testkit.SkipIfShortOrInstrumented(t)
	const keys = 20_000
	loop := make([]uint64, 100_000)
	popular := make([]uint64, len(loop))
	zipf := testkit.Zipf(1, 0.8, keys)
	for i := range loop {
		loop[i] = uint64(i % 2000)
		popular[i] = zipf()
	}

	for _, sigma := range testkit.Size(t, []float64{2}, []float64{1, 2}) {
		r := rand.New(rand.NewPCG(1, 2))
		sizes := make([]uint32, keys+1)
		half := 0 // half the loop's total weight
		for key := range sizes {
			sizes[key] = 1 + uint32(4000*math.Exp(sigma*r.NormFloat64()))
			if key < 2000 {
				half += int(sizes[key] / 2)
			}
		}
		hitRatio := func(requests []uint64, opts ...lru.Option) float64 {
			weigher := lru.WithWeigher(func(key, _ uint64) uint32 { return sizes[key] })
			return hitRatioOf(must(lru.NewConcurrent[uint64, uint64](half, append(opts, weigher)...)), requests)
		}

		baseline := hitRatio(popular, lru.WithShards(1), lru.WithPolicy(lru.LRU))
		for _, shards := range []int{1, 8} {
			assert.Greater(t, hitRatio(loop, lru.WithShards(shards)), 0.3, "a loop, sigma %v, %d shards", sigma, shards)
			assert.Greater(t, hitRatio(popular, lru.WithShards(shards)), baseline+0.04, "popular keys, sigma %v, %d shards", sigma, shards)
		}
		assert.Greater(t, hitRatio(popular, lru.WithPolicy(lru.LRU)), baseline-0.02, "sharded LRU should stay close to a single shard, sigma %v", sigma)
	}
}

// hitRatioAmongDeletes sets a key after every second Zipf read, and later deletes it and looks it
// up. By then, a cache with a small window has usually evicted the key. It returns the hit ratio for
// the second half of the Zipf reads.
func hitRatioAmongDeletes(read func(key int) bool, set, remove, lookUp func(key int)) float64 {
	const requests, lag = 100_000, 100
	rank := testkit.Zipf(1, 0.9, 50_000)
	hits := 0
	for i := range requests {
		if read(int(rank())) && i >= requests/2 {
			hits++
		}
		if key := 1e6 + i/2; i%2 == 0 {
			set(key + lag)
			remove(key)
			lookUp(key)
		}
	}
	return float64(hits) / (requests / 2)
}

// A deleted key would miss in any mode, so looking it up must not favor a larger window.
func TestAdaptiveIgnoresDeletedKeys(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	for _, c := range seededAdaptiveCaches(randomSeed, 1000) {
		read := func(key int) bool {
			_, ok := c.GetOrSet(key, 0)
			return ok
		}
		set := func(key int) { c.Set(key, 0) }
		remove := func(key int) { c.Delete(key) }
		lookUp := func(key int) { c.Get(key) }
		assert.Greater(t, hitRatioAmongDeletes(read, set, remove, lookUp), 0.45, "%T", c)
	}
}

// rowStore has a row for every key below one million, and counts their loads.
type rowStore struct{ loads atomic.Int64 }

func (s *rowStore) Load(_ context.Context, key int) (int, error) {
	if key >= 1e6 {
		return 0, lru.ErrNotFound
	}
	s.loads.Add(1)
	return 0, nil
}

func (*rowStore) Save(context.Context, int, int) error { return nil }
func (*rowStore) Delete(context.Context, int) error    { return nil }

func TestBackedIgnoresDeletedKeys(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	testkit.SkipUnlessLong(t, "the policy needs 100,000 requests to adapt")
	for name, remove := range map[string]func(b *lru.Backed[int, int], key int){
		"Delete":     func(b *lru.Backed[int, int], key int) { assert.NoError(t, b.Delete(t.Context(), key)) },
		"Invalidate": func(b *lru.Backed[int, int], key int) { b.Invalidate(key) },
	} {
		store := new(rowStore)
		b := newBacked(t, 1000, store, lru.Backing[int]{})
		read := func(key int) bool {
			loads := store.loads.Load()
			must(b.Get(t.Context(), key))
			return store.loads.Load() == loads
		}
		set := func(key int) { assert.NoError(t, b.Set(t.Context(), key, 0)) }
		lookUp := func(key int) { _, _ = b.Get(t.Context(), key) }
		assert.Greater(t, hitRatioAmongDeletes(read, set, func(key int) { remove(b, key) }, lookUp), 0.45, name)
	}
}

// A larger cache would also lose a deleted key, but it would keep one that Update leaves absent.
func TestHitRatioAtWithAbsentKeys(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	for name, write := range map[string]func(c cache[int, int], key int){
		"Delete": func(c cache[int, int], key int) { c.Delete(key) },
		"Update": func(c cache[int, int], key int) {
			c.Update(key, func(old int, ok bool) (int, lru.Action) { return old, putIf(ok) })
		},
	} {
		replay := func(c cache[int, int]) lru.Stats {
			r := rand.New(rand.NewPCG(1, 2))
			for range testkit.Size(t, 40_000, 100_000) {
				c.GetOrSet(r.IntN(2000), 0)
				if r.IntN(2) == 0 {
					write(c, r.IntN(2000))
				}
			}
			return c.Stats()
		}
		larger := seededAdaptiveCaches(randomSeed, 2000, lru.WithStats())
		for k, c := range seededAdaptiveCaches(randomSeed, 500, lru.WithStats()) {
			estimate, _ := replay(c).HitRatioAt(4)
			assert.InDelta(t, replay(larger[k]).HitRatio(), estimate, 0.1, "%s, %T", name, c)
		}
	}
}

// seededAdaptiveCaches returns a Cache and a Concurrent that use the Adaptive policy.
func seededAdaptiveCaches(seed uint64, capacity int, opts ...lru.Option) []cache[int, int] {
	caches := []cache[int, int]{
		must(lru.New[int, int](capacity, append(opts, lru.WithPolicy(lru.Adaptive))...)),
		must(lru.NewConcurrent[int, int](capacity, opts...)),
	}
	for _, c := range caches {
		c.Seed(seed)
	}
	return caches
}

// A long loop selects the 1% window. Each key is then written first and read later, and a miss is
// never refilled, so the failed lookups are the only evidence that the window is too small.
func TestAdaptiveWriteThenRead(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	const entries = 1000 // in much smaller shards, random rebalancing loses new keys too
	get := cache[int, int].Get
	for name, tc := range map[string]struct {
		read       func(c cache[int, int], key int) (int, bool)
		opts       []lru.Option
		meanWeight int
	}{
		"Get":     {read: get},
		"stats":   {read: get, opts: []lru.Option{lru.WithStats()}},
		"TTL":     {read: get, opts: []lru.Option{lru.WithTTL(time.Hour)}},
		"sliding": {read: get, opts: []lru.Option{lru.WithTTL(time.Hour), lru.WithSliding()}},
		"weights": {read: get, meanWeight: 10, opts: []lru.Option{
			lru.WithWeigher(func(key, _ int) uint32 { return 9 + uint32(key)%3 }),
		}},
		"GetAt": {read: func(c cache[int, int], key int) (int, bool) { return c.GetAt(time.Now(), key) }},
		"Update": {read: func(c cache[int, int], key int) (int, bool) {
			return c.Update(key, func(old int, ok bool) (int, lru.Action) { return old + 1, putIf(ok) })
		}},
		"unknown keys": {read: func(c cache[int, int], key int) (int, bool) {
			for i := range 10 {
				c.Get(1<<30 + 10*key + i)
			}
			return c.Get(key)
		}},
	} {
		for _, c := range seededAdaptiveCaches(randomSeed, entries*max(1, tc.meanWeight), tc.opts...) {
			for i := range 20 * entries {
				c.GetOrSet(-1-i%(2*entries), 0)
			}
			lag := entries / 10
			misses := make([]int, 10) // by round
			for key := range len(misses) * entries {
				c.Set(key+lag, 0)
				if _, ok := tc.read(c, key); !ok {
					misses[key/entries]++
				}
			}
			label := fmt.Sprintf("%s, %T, misses by round %v", name, c, misses)
			assert.Greater(t, misses[0], entries/4, "the loop should have shrunk the window: %s", label)
			assert.Less(t, misses[len(misses)-1], entries/10, label)
			assert.NoError(t, c.Check(), label)
		}
	}
}

// Lookups of keys that never existed must not hide hits from the policy, or affect it in any other
// way. The cache has one shard, which makes it deterministic.
func TestAdaptiveIgnoresUnknownKeys(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	hitsWith := func(unknownPerRequest int) (hits int) {
		c := must(lru.NewConcurrent[int, int](100))
		c.Seed(randomSeed)
		rank := testkit.Zipf(1, 0.9, 2000)
		for range 5000 {
			for i := range unknownPerRequest {
				c.Get(-1 - i)
			}
			if _, ok := c.GetOrSet(int(rank()), 0); ok {
				hits++
			}
		}
		return hits
	}
	assert.InEpsilon(t, hitsWith(0), hitsWith(200), 0.01)
}

// The first phase fills the protected list under the 1% window, and the second grows the window to
// 25%. Probation must get its share back, or it cannot hold a loop that is longer than the window.
func TestAdaptiveLoopAfterWindowGrows(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	const capacity, loop = 120, 40
	for seed := range testkit.Seeds(t, uint64(20)) {
		for _, c := range seededAdaptiveCaches(seed, capacity) {
			rank := testkit.Zipf(seed, 0.9, 20*capacity)
			for range 40 * capacity {
				c.GetOrSet(int(rank()), 0)
			}
			for i := range 20 * capacity / 3 {
				c.GetOrSet(int(rank()), 0)
				c.GetOrSet(1e6+i, 0)
				c.GetOrSet(1e6+i-5, 0)
			}
			for i := range 100 * loop {
				c.GetOrSet(2e6+i%loop, 0)
			}

			hits := 0
			for i := range loop {
				if _, ok := c.GetOrSet(2e6+i, 0); ok {
					hits++
				}
			}
			assert.Equal(t, loop, hits, "%T", c)
		}
	}
}

// syntheticWorkloads returns workloads of n requests each that distinguish the policies. LRU is the
// best policy for some of them.
func syntheticWorkloads(n int) map[string][]uint64 {
	requests := func(key func(i uint64) uint64) []uint64 {
		keys := make([]uint64, n)
		for i := range keys {
			keys[i] = key(uint64(i))
		}
		return keys
	}
	rank := testkit.Zipf(1, 1, 20_000)
	flat := testkit.Zipf(2, 0.7, 20_000)
	rng := rand.New(rand.NewPCG(3, 4))
	span := uint64(n)
	reuseSoon := func(i uint64) uint64 { // two new keys, then a repeat of the first
		if i%3 == 2 {
			i -= 2
		}
		return 1<<32 + i
	}
	workloads := map[string][]uint64{
		"popular":        requests(func(uint64) uint64 { return rank() }),
		"hardly popular": requests(func(uint64) uint64 { return flat() }),
		"loop":           requests(func(i uint64) uint64 { return i % 700 }),
		"used soon":      requests(reuseSoon),
		"scans": requests(func(i uint64) uint64 {
			if i%2000 < 700 {
				return 1<<32 + i
			}
			return rank()
		}),
		"shifting": requests(func(i uint64) uint64 { return rank() + i*20/span*300 }),
		"used soon, then loop": requests(func(i uint64) uint64 {
			if i < span/2 {
				return reuseSoon(i)
			}
			return i % 700
		}),
		"popular, loop, used soon, popular": requests(func(i uint64) uint64 {
			switch i * 4 / span {
			case 1:
				return 1<<40 + i%250
			case 2:
				return reuseSoon(i)
			}
			return rank() + i*2/span
		}),
	}
	recent := make([]uint64, 0, n) // log-normal reuse distances
	for i := range span {
		key := i
		if back := int(math.Exp(5+2*rng.NormFloat64())) + 1; back <= len(recent) && rng.IntN(5) > 0 {
			key = recent[len(recent)-back]
		}
		recent = append(recent, key)
	}
	workloads["used lately"] = recent
	return workloads
}

// Adaptive must be a safe default for unknown workloads, so its hit ratio may never fall more than
// one percentage point below LRU's.
func TestAdaptiveRegretAgainstLRU(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	n, capacities := testkit.Size(t, 20_000, 60_000), testkit.Size(t, []int{100}, []int{20, 100, 500, 2000})
	if testkit.Slow() { // the test is single-threaded, so -race has nothing to find
		n, capacities = 5000, []int{20, 100}
	}
	for name, keys := range syntheticWorkloads(n) {
		for _, capacity := range capacities {
			got := readThroughHitRatio(lru.Adaptive, capacity, keys)
			baseline := readThroughHitRatio(lru.LRU, capacity, keys)
			t.Logf("%s, %d entries: %.2f %%, LRU %.2f %%", name, capacity, 100*got, 100*baseline)
			assert.GreaterOrEqual(t, got, baseline-0.01, "%s, %d entries", name, capacity)
		}
	}
}
