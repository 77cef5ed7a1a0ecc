package migration

import (
	"context"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/distkit/distkit/lru"
	"github.com/distkit/distkit/lru/redislru"
	rediscache "github.com/go-redis/cache/v9"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// cachePair is one process with both libraries.
type cachePair struct {
	client *redis.Client
	theirs *rediscache.Cache
	ours   *redislru.Shared[string, []int]
}

func newCachePair(t *testing.T, server *miniredis.Miniredis) cachePair {
	client := redis.NewClient(&redis.Options{Addr: server.Addr()})
	t.Cleanup(func() { client.Close() })
	ours := must(redislru.NewShared[string, []int](client, "lists", 100, time.Hour, redislru.WithTimeout(time.Minute)))
	t.Cleanup(func() { assert.NoError(t, ours.Close(context.Background())) })
	return cachePair{client, rediscache.New(&rediscache.Options{Redis: client, LocalCache: rediscache.NewTinyLFU(100, time.Hour)}), ours}
}

func (p cachePair) setTheirs(t *testing.T, n int) {
	require.NoError(t, p.theirs.Set(&rediscache.Item{Key: "key", Value: []int{n}}))
}

func (p cachePair) getTheirs(t *testing.T) (list []int) {
	require.NoError(t, p.theirs.Get(t.Context(), "key", &list))
	return list
}

func TestGoRedisCache(t *testing.T) {
	rows{
		"New with LocalCache": func(t *testing.T) {
			server := miniredis.RunT(t)
			writer, reader := newCachePair(t, server), newCachePair(t, server)
			writer.setTheirs(t, 1)
			assert.ErrorIs(t, second(reader.ours.Get(t.Context(), "key")), lru.ErrNotFound)
			for _, n := range []int{1, 2} {
				writer.setTheirs(t, n)
				require.NoError(t, writer.ours.Set(t.Context(), "key", []int{n}))
				assert.Eventually(t, func() bool { return must(reader.ours.Get(t.Context(), "key"))[0] == n }, time.Minute, time.Millisecond)
				assert.Equal(t, []int{1}, reader.getTheirs(t))
			}
		},
		"Get, ErrCacheMiss": func(t *testing.T) {
			p := newCachePair(t, miniredis.RunT(t))
			assert.ErrorIs(t, p.theirs.Get(t.Context(), "key", new([]int)), rediscache.ErrCacheMiss)
			assert.ErrorIs(t, second(p.ours.Get(t.Context(), "key")), lru.ErrNotFound)

			p.setTheirs(t, 1)
			require.NoError(t, p.ours.Set(t.Context(), "key", []int{1}))
			assert.NotSame(t, &p.getTheirs(t)[0], &p.getTheirs(t)[0])
			ours := func() *int { return &must(p.ours.Get(t.Context(), "key"))[0] }
			assert.Eventually(t, func() bool { // the write's own invalidation can drop the first copy
				first := ours()
				return ours() == first
			}, time.Minute, time.Millisecond)
		},
		"Once": func(t *testing.T) {
			server := miniredis.RunT(t)
			var theirLoads, ourLoads int
			for range 2 {
				p := newCachePair(t, server)
				require.NoError(t, p.theirs.Once(&rediscache.Item{Key: "key", Value: new([]int), Do: func(*rediscache.Item) (any, error) {
					theirLoads++
					return []int{1}, nil
				}}))
				store := lru.ReadOnly(func(context.Context, string) ([]int, error) {
					ourLoads++
					return []int{1}, nil
				})
				ours := must(redislru.New(p.client, "rows", 100, store, redislru.WithSecondLevel(time.Hour), redislru.WithTimeout(time.Minute), redislru.WithMaxStaleness(time.Hour)))
				assert.Equal(t, []int{1}, must(ours.Get(t.Context(), "key")))
				require.NoError(t, ours.Close(t.Context())) // waits until the value is in Redis
			}
			assert.Equal(t, 1, theirLoads)
			assert.Equal(t, 1, ourLoads)
		},
	}.run(t, "lru/migration.md", "go-redis/cache")
}
