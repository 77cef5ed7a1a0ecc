package lru_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/testkit"
	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/assert"
)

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
			return c.Update(key, func(old int, ok bool) (int, bool) { return old + 1, ok })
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
