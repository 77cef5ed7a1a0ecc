package lru_test

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/testkit"
	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/assert"
)

// changing returns a function for UpdateStoreMany that reports keys and then calls f.
func changing[K comparable](f func(context.Context) error, keys ...K) func(context.Context, func(...K)) error {
	return func(ctx context.Context, willChange func(...K)) error {
		willChange(keys...)
		return f(ctx)
	}
}

func TestFailedUpdateStoreMany(t *testing.T) {
	exit := func(context.Context) error {
		runtime.Goexit()
		return nil
	}
	for _, f := range []func(context.Context) error{failWrite, mustNotRun, exit} {
		synctest.Test(t, func(t *testing.T) {
			c := newBacked(t, 10, newFakeStore(t, map[int]int{1: 10, 2: 20, 3: 30}), lru.Backing[int]{})
			must(c.GetMany(bg, []int{1, 2, 3}))
			go func() {
				defer func() { _ = recover() }()
				assert.Same(t, errDown, c.UpdateStoreMany(bg, changing(f, 2, 1)))
			}()
			synctest.Wait()
			assert.Equal(t, 1, c.Len())
			assert.Equal(t, threeRepetitions, invalidationTimes(t, c))
			must(c.Update(bg, 3, func(n int, ok bool) (int, bool) { return n, ok }))
			assertClose(t, c)
		})
	}
}

func TestUpdateStoreManyFromOtherGoroutines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newBacked(t, 10, newFakeStore(t, map[int]int{0: 0, 1: 10, 2: 20}), lru.Backing[int]{})
		must(c.GetMany(bg, []int{0, 1, 2}))
		var late func(...int)
		assert.NoError(t, c.UpdateStoreMany(bg, func(_ context.Context, willChange func(...int)) error {
			var group sync.WaitGroup
			for key := range 100 {
				group.Go(func() { willChange(key) })
			}
			group.Wait()
			late = willChange
			return nil
		}))
		assert.Zero(t, c.Len())
		assert.Empty(t, invalidationTimes(t, c))
		late(1)
		assert.Equal(t, threeRepetitions, invalidationTimes(t, c))
	})
}

// Each callback runs after all keys are gone, may call Update, and survives the others' panics.
func TestUpdateStoreManyEvictionCallbacks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeStore(t, map[int]int{1: 10, 2: 20})
		var c *lru.Backed[int, int]
		c = newBacked(t, 10, s, lru.Backing[int]{Writes: lru.WriteAround}, lru.WithOnEvict(func(key, _ int, _ lru.Reason) {
			assert.Zero(t, c.Len())
			must(c.Update(timeoutCtx(t, time.Second), -key, func(int, bool) (int, bool) { return 1, true }))
			panic("in the callback")
		}))
		must(c.GetMany(bg, []int{1, 2}))
		assert.Panics(t, func() { _ = c.UpdateStoreMany(bg, changing(incrementRow(s, 1), 1, 2)) })
		assert.Equal(t, 2, s.count("save"))
		assertClose(t, c)
	})
}

func TestUpdateStoreManyExcludesUpdate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeStore(t, map[int]int{1: 10})
		c := newBacked(t, 10, s, lru.Backing[int]{})
		update := func(ctx context.Context) error {
			_, err := c.Update(ctx, 1, func(n int, _ bool) (int, bool) { return n + 1, true })
			return err
		}
		assert.ErrorIs(t, c.UpdateStoreMany(timeoutCtx(t, time.Second), changing[int](update)), context.DeadlineExceeded)

		s.latency = time.Hour
		go func() { assert.ErrorIs(t, update(bg), lru.ErrClosed) }()
		synctest.Wait()
		assert.ErrorIs(t, c.UpdateStoreMany(timeoutCtx(t, time.Second), changing[int](mustNotRun)), context.DeadlineExceeded)
		time.AfterFunc(time.Second, func() { _ = c.Close(timeoutCtx(t, 0)) })
		assert.ErrorIs(t, c.UpdateStoreMany(bg, changing[int](mustNotRun)), lru.ErrClosed, "Close gave up during the wait")
		time.Sleep(time.Second)
	})
}

func TestUpdateStoreManyWithWriteBehind(t *testing.T) {
	c := newBacked(t, 10, newFakeStore(t, nil), lru.Backing[int]{Writes: lru.WriteBehind})
	assert.ErrorContains(t, c.UpdateStoreMany(bg, changing[int](mustNotRun)), "WriteBehind")
	assertClose(t, c)
}

func TestUpdateStoreManyWithoutKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newBacked(t, 10, newFakeStore(t, map[int]int{0: 0, 1: 10}), lru.Backing[int]{})
		must(c.GetMany(bg, []int{0, 1}))
		assert.Same(t, errDown, c.UpdateStoreMany(bg, changing[int](failWrite)))
		time.Sleep(time.Minute)
		assert.Equal(t, 2, c.Len())
	})
}

// The caller may reuse a key's memory as soon as willChange returns.
func TestUpdateStoreManyCopiesKeys(t *testing.T) {
	testkit.TestReusedBuffers(t, "before f returns", func(t *testing.T, b *testkit.Buffers) any {
		load := func(context.Context, string) (int, error) { return 1, nil }
		c := must(lru.NewBacked(10, lru.ReadOnly(load), lru.Backing[string]{}))
		must(c.Get(bg, "ann"))
		assert.NoError(t, c.UpdateStoreMany(bg, func(_ context.Context, willChange func(...string)) error {
			willChange(testkit.BufferOf(b, b.String("ann"), b.String("ann"))...)
			b.Reuse()
			return nil
		}))
		return c.Len()
	})
}

// A sold-out item gets 100 rejected writes and 400 reads per second, and a load takes 200 ms.
func TestRejectedWritesToHotKey(t *testing.T) {
	countLoads := func(write func(*lru.Backed[int, int]) error) int64 {
		var loads atomic.Int64
		synctest.Test(t, func(t *testing.T) {
			c := newBacked(t, 10, lru.ReadOnly(func(context.Context, int) (int, error) {
				loads.Add(1)
				time.Sleep(200 * time.Millisecond)
				return 0, nil
			}), lru.Backing[int]{})
			var readers sync.WaitGroup
			for i := range 400 {
				readers.Go(func() { assertGet(t, c, 1, 0) })
				if i%4 == 0 {
					assert.Same(t, errDown, write(c))
				}
				time.Sleep(time.Second / 400)
			}
			readers.Wait()
			assertClose(t, c)
		})
		return loads.Load()
	}
	assert.Greater(t, countLoads(func(c *lru.Backed[int, int]) error { return c.UpdateStore(bg, 1, failWrite) }), int64(70))
	assert.EqualValues(t, 1, countLoads(func(c *lru.Backed[int, int]) error { return c.UpdateStoreMany(bg, changing[int](failWrite)) }))
}
