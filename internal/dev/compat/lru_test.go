package compat

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"iter"
	"math"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/require"
)

func lruSubjects() []subject {
	type cache = lru.Cache[string, int]
	var list []subject
	for _, p := range []lru.Policy{lru.LRU, lru.FIFO, lru.LIFO, lru.MRU, lru.LFU, lru.Random, lru.SIEVE, lru.S3FIFO, lru.Adaptive} {
		n, query := 12, queryEvictions[*cache]
		if p == lru.Random || p == lru.Adaptive { // eviction order may differ between versions
			n, query = 10, queryCache
		}
		list = append(list, encodings(value("lru/"+p.String(), func() *cache {
			return withAccesses(must(lru.New[string, int](10, lru.WithPolicy(p))), n)
		}, zero, query))...)
	}
	return slices.Concat(list, []subject{backedCache()},
		encodings(
			value("lru/empty", func() *cache {
				return must(lru.New[string, int](3))
			}, zero, func(out *queryResults, c *cache) { queryEvictions(out, withAccesses(c, 5)) }),
			value("lru/into-a-smaller-one", func() *cache {
				return withAccesses(must(lru.New[string, int](10, lru.WithPolicy(lru.LFU))), 12)
			}, func() *cache { return must(lru.New[string, int](6)) }, queryEvictions),
			value("lru/weights", func() *cache {
				return withAccesses(newWeightedCache(lru.Pinned), 12)
			}, func() *cache { return newWeightedCache(0) }, queryEvictions),
			value("lru/lifetimes", func() *cache {
				return withTTLs(must(lru.New[string, int](10, lru.WithTTL(time.Hour))))
			}, zero, queryLifetimes),
			value("lru/sliding-lifetimes", func() *cache {
				return withTTLs(must(lru.New[string, int](10, lru.WithTTL(time.Hour), lru.WithSliding())))
			}, zero, queryLifetimes),
		),
		encodings(value("lru/concurrent", func() *lru.Concurrent[string, int] {
			return withAccesses(must(lru.NewConcurrent[string, int](10, lru.WithPolicy(lru.LRU), lru.WithShards(1))), 12)
		}, func() *lru.Concurrent[string, int] {
			return must(lru.NewConcurrent[string, int](10, lru.WithPolicy(lru.LRU), lru.WithShards(1)))
		}, queryEvictions)),
		encodings(value("lru/bool-float64", func() *lru.Cache[bool, float64] { return singleEntryCache(true, -0.5) }, zero, queryEntry)),
		encodings(value("lru/uint8-bytes", func() *lru.Cache[uint8, []byte] { return singleEntryCache(uint8(200), []byte("a\x00b")) }, zero, queryEntry)),
		encodings(value("lru/int32-string", func() *lru.Cache[int32, string] { return singleEntryCache(int32(-70_000), "größe") }, zero, queryEntry)),
		encodings(value("lru/uint-float32", func() *lru.Cache[uint, float32] { return singleEntryCache(uint(7), float32(0.1)) }, zero, queryEntry)),
		encodings(value("lru/encoding-themselves", func() *lru.Cache[netip.Addr, time.Time] {
			return singleEntryCache(netip.MustParseAddr("2001:db8::1"), start)
		}, zero, queryEntry)),
	)
}

func singleEntryCache[K comparable, V any](k K, v V) *lru.Cache[K, V] {
	c := must(lru.New[K, V](4))
	c.Set(k, v)
	return c
}

func queryEntry[K comparable, V any](out *queryResults, c *lru.Cache[K, V]) {
	for k, v := range c.All() {
		out.add("entry", fmt.Sprintf("%v is %q", k, fmt.Sprint(v)))
	}
}

// cache is the interface common to lru.Cache and lru.Concurrent.
type cache interface {
	Get(key string) (int, bool)
	Set(key string, value int) bool
	Peek(key string) (int, bool)
	Evict() (key string, value int, ok bool)
	All() iter.Seq2[string, int]
	Len() int
	Cap() int
	Weight() uint64
}

// withAccesses sets n keys, interleaved with reads so that the eviction policy has state to save.
func withAccesses[C cache](c C, n int) C {
	for i := range n {
		c.Set(key(i), i)
		if i%3 == 0 {
			for _, j := range []int{1, 3, 3, 5} {
				c.Get(key(j))
			}
		}
	}
	return c
}

func queryCache[C cache](out *queryResults, c C) {
	out.add("length, capacity, weight", c.Len(), c.Cap(), c.Weight())
	for k, v := range c.All() {
		out.add("entry", k, v)
	}
}

// queryEvictions extends queryCache. It also records which entries survive four more insertions,
// and the order in which Evict removes them.
func queryEvictions[C cache](out *queryResults, c C) {
	queryCache(out, c)
	c.Get(key(7))
	for i := 20; i < 24; i++ {
		c.Set(key(i), i)
	}
	for i := range 24 {
		if _, ok := c.Peek(key(i)); ok {
			out.add("there after four more", key(i))
		}
	}
	for {
		k, v, ok := c.Evict()
		if !ok {
			break
		}
		out.add("evicted", k, v)
	}
	out.add("length", c.Len())
}

// newWeightedCache returns a cache that uses each entry's value as its weight, and zeroWeight for the value 0. A
// saved pin must survive a weigher that returns 0, which is how the first releases pinned an entry.
func newWeightedCache(zeroWeight uint32) *lru.Cache[string, int] {
	return must(lru.New[string, int](30, lru.WithWeigher(func(_ string, v int) uint32 { return cmp.Or(uint32(v), zeroWeight) })))
}

// withTTLs adds entries with TTLs of one hour, two hours, forever and one minute. It then sleeps
// for 30 minutes so that the last one expires.
func withTTLs(c *lru.Cache[string, int]) *lru.Cache[string, int] {
	c.Set(key(1), 1)
	c.SetWithTTL(key(2), 2, 2*time.Hour)
	c.SetWithTTL(key(3), 3, math.MaxInt64)
	c.SetWithTTL(key(4), 4, time.Minute)
	time.Sleep(30 * time.Minute)
	return c
}

func queryLifetimes(out *queryResults, c *lru.Cache[string, int]) {
	for range 5 {
		for i := range 5 {
			left, ok := c.TTL(key(i))
			out.add(time.Since(start).String()+" later", key(i), ok, left)
		}
		_, ok := c.Get(key(1))
		out.add("hit", key(1), ok)
		time.Sleep(25 * time.Minute)
	}
	out.add("expired", c.DeleteExpired())
	queryCache(out, c)
}

// backedCache returns the subject for an lru.Backed with entries of different ages.
func backedCache() subject {
	cache := func() *lru.Backed[string, int] {
		length := lru.ReadOnly(func(_ context.Context, k string) (int, error) { return len(k), nil })
		return must(lru.NewBacked(10, length, lru.Backing[string]{}, lru.WithTTL(time.Hour), lru.WithPolicy(lru.LRU), lru.WithShards(1)))
	}
	return subject{
		name: "lru/backed",
		write: func(t *testing.T) []byte {
			c := cache()
			for _, k := range []string{"a", "bb", "größe"} {
				must(c.Get(t.Context(), k))
				time.Sleep(10 * time.Minute)
			}
			var encoded bytes.Buffer
			must(c.WriteTo(&encoded))
			require.NoError(t, c.Close(t.Context()))
			return encoded.Bytes()
		},
		query: func(t *testing.T, encoded []byte, out *queryResults) {
			c := cache()
			must(c.ReadFrom(bytes.NewReader(encoded)))
			for _, k := range []string{"a", "bb", "größe", "none"} {
				v, ok := c.Peek(k)
				left, _ := c.TTL(k)
				out.add(k, ok, v, left)
			}
			require.NoError(t, c.Close(t.Context()))
		},
	}
}
