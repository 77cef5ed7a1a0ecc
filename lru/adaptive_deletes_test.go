package lru_test

import (
	"context"
	"math/rand/v2"
	"sync/atomic"
	"testing"

	"github.com/distkit/distkit/internal/testkit"
	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/assert"
)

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
			c.Update(key, func(old int, ok bool) (int, bool) { return old, ok })
		},
	} {
		replay := func(c cache[int, int]) lru.Stats {
			r := rand.New(rand.NewPCG(1, 2))
			for range 100_000 {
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
