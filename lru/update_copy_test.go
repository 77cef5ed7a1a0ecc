package lru_test

import (
	"context"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// anyStore holds values of any type, so that one instantiation of Backed covers all of them.
type anyStore struct {
	lru.Store[string, any]
	rows sync.Map
}

func (s *anyStore) Load(_ context.Context, key string) (any, error) {
	if value, ok := s.rows.Load(key); ok {
		return value, nil
	}
	return nil, lru.ErrNotFound
}

func (s *anyStore) Save(_ context.Context, key string, value any) error {
	s.rows.Store(key, value)
	return nil
}

// The functions in ExampleConcurrent_Update must not lose or repeat an item.
func TestUpdateWithCopies(t *testing.T) {
	t.Run("slice", func(t *testing.T) {
		testConcurrentUpdates(t, appendItem, func(list []string) []string { return list })
	})
	t.Run("map", func(t *testing.T) {
		testConcurrentUpdates(t, countItem, func(counts map[string]int) (items []string) {
			for item, n := range counts {
				items = append(items, slices.Repeat([]string{item}, n)...)
			}
			return items
		})
	})
	t.Run("pointer", func(t *testing.T) {
		add := func(item string) func(*order, bool) (*order, bool) { return orderItem(item, 1) }
		testConcurrentUpdates(t, add, func(o *order) []string {
			assert.Len(t, o.Items, o.Total)
			return o.Items
		})
	})
}

// testConcurrentUpdates adds 100 items to one value from ten goroutines, with a Concurrent and with a
// Backed in each write mode.
func testConcurrentUpdates[V any](t *testing.T, add func(item string) func(V, bool) (V, bool), itemsOf func(V) []string) {
	var items []string
	for i := range 100 {
		items = append(items, strconv.Itoa(i))
	}
	addAll := func(update func(f func(V, bool) (V, bool))) {
		var wg sync.WaitGroup
		for part := range slices.Chunk(items, 10) {
			wg.Go(func() {
				for _, item := range part {
					update(func(old V, ok bool) (V, bool) {
						defer runtime.Gosched() // make the calls overlap
						return add(item)(old, ok)
					})
				}
			})
		}
		wg.Wait()
	}

	c := must(lru.NewConcurrent[string, V](10))
	addAll(func(f func(V, bool) (V, bool)) { c.Update("k", f) })
	value, ok := c.Get("k")
	require.True(t, ok)
	assert.ElementsMatch(t, items, itemsOf(value), "Concurrent")

	for _, mode := range writeModes {
		s := new(anyStore)
		b := must(lru.NewBacked(10, s, lru.Backing[string]{Writes: mode}))
		addAll(func(f func(V, bool) (V, bool)) {
			_, err := b.Update(bg, "k", func(old any, ok bool) (any, bool) {
				typed, _ := old.(V)
				return f(typed, ok)
			})
			assert.NoError(t, err)
		})
		require.NoError(t, b.Close(bg))
		assert.ElementsMatch(t, items, itemsOf(must(s.Load(bg, "k")).(V)), "%v", mode)
	}
}
