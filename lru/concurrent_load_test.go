package lru_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var errStore = errors.New("store is down")

// blockingLoader is a loader that blocks until the test sends it a result or its context is done.
type blockingLoader struct {
	loads atomic.Int32
	ctx   context.Context
	end   chan func() (int, error)
}

func newBlockingLoader() *blockingLoader { return &blockingLoader{end: make(chan func() (int, error))} }

func (h *blockingLoader) load(ctx context.Context, _ string) (int, error) {
	h.loads.Add(1)
	h.ctx = ctx
	select {
	case f := <-h.end:
		return f()
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

func returns(v int, err error) func() (int, error) { return func() (int, error) { return v, err } }

// loadResult is the outcome of a GetOrLoad call, including a panic or Goexit.
type loadResult struct {
	value    int
	err      error
	panicked any
	exited   bool
}

// goGetOrLoad calls GetOrLoad in a new goroutine and returns a channel that receives the outcome.
func goGetOrLoad(ctx context.Context, c *lru.Concurrent[string, int], key string, load func(context.Context, string) (int, error)) <-chan loadResult {
	out := make(chan loadResult, 1)
	go func() {
		a := loadResult{exited: true}
		defer func() {
			if p, ok := recover().(*lru.PanicError); ok && bytes.Contains(p.Stack, []byte("lru_test")) {
				a.panicked, a.exited = p.Value, false
			}
			out <- a
		}()
		a.value, a.err = c.GetOrLoad(ctx, key, load)
		a.exited = false
	}()
	return out
}

func TestGetOrLoadSharesLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := must(lru.NewConcurrent[string, int](100, lru.WithStats()))
		h := newBlockingLoader()
		var results []<-chan loadResult
		for range 1000 {
			results = append(results, goGetOrLoad(t.Context(), c, "a", h.load))
		}
		synctest.Wait()
		time.Sleep(time.Second)
		h.end <- returns(7, nil)
		for _, a := range results {
			require.Equal(t, loadResult{value: 7}, <-a)
		}
		assert.EqualValues(t, 1, h.loads.Load())
		v, err := c.GetOrLoad(t.Context(), "a", nil)
		assert.True(t, v == 7 && err == nil, "a hit does not load")
		s := c.Stats()
		assert.EqualValues(t, 1, s.Loads)
		assert.Zero(t, s.LoadErrors)
		assert.Equal(t, time.Second, s.LoadTime)
		assert.EqualValues(t, 1000, s.Misses)
		assert.EqualValues(t, 1, s.Hits)
		check(t, c)
	})
}

func TestLoadErrorIsSharedButNotCached(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := must(lru.NewConcurrent[string, int](100))
		h := newBlockingLoader()
		first := goGetOrLoad(t.Context(), c, "a", h.load)
		second := goGetOrLoad(t.Context(), c, "a", h.load)
		synctest.Wait()
		h.end <- returns(3, errStore)
		assert.Equal(t, loadResult{3, errStore, nil, false}, <-first)
		assert.Equal(t, loadResult{3, errStore, nil, false}, <-second)
		assert.False(t, c.Contains("a"))
		third := goGetOrLoad(t.Context(), c, "a", h.load)
		h.end <- returns(4, nil)
		assert.Equal(t, loadResult{value: 4}, <-third)
		assert.EqualValues(t, 2, h.loads.Load())
		assert.EqualValues(t, 1, c.Stats().LoadErrors)
		check(t, c)
	})
}

// If the key is set or deleted during a load, the loaded value is outdated and is not
// cached.
func TestChangesInvalidateLoads(t *testing.T) {
	changes := map[string]func(c *lru.Concurrent[string, int]){
		"Set":        func(c *lru.Concurrent[string, int]) { c.Set("a", 1) },
		"SetWithTTL": func(c *lru.Concurrent[string, int]) { c.SetWithTTL("a", 1, -1) },
		"refused":    func(c *lru.Concurrent[string, int]) { c.Set("a", 1000) },
		"GetOrSet":   func(c *lru.Concurrent[string, int]) { c.GetOrSet("a", 1) },
		"Delete":     func(c *lru.Concurrent[string, int]) { c.Delete("a") },
		"Clear":      func(c *lru.Concurrent[string, int]) { c.Clear() },
		"DeleteFunc": func(c *lru.Concurrent[string, int]) {
			c.DeleteFunc(func(key string, _ int) bool { return key == "a" })
		},
		"Update": func(c *lru.Concurrent[string, int]) {
			c.Update("a", func(int, bool) (int, lru.Action) { return 1, lru.Put })
		},
		"Set and Delete": func(c *lru.Concurrent[string, int]) {
			c.Set("a", 1)
			c.Delete("a")
		},
		"Set and DeleteFunc": func(c *lru.Concurrent[string, int]) {
			c.Set("a", 1)
			c.DeleteFunc(func(string, int) bool { return true })
		},
	}
	for name, change := range changes {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := must(lru.NewConcurrent[string, int](100, lru.WithWeigher(func(_ string, v int) uint32 { return uint32(v) })))
				h := newBlockingLoader()
				before := goGetOrLoad(t.Context(), c, "a", h.load)
				synctest.Wait()
				change(c)
				want, held := c.Peek("a")
				if !held { // a later caller must not get the outdated value
					later := newBlockingLoader()
					after := goGetOrLoad(t.Context(), c, "a", later.load)
					synctest.Wait()
					later.end <- returns(2, nil)
					assert.Equal(t, loadResult{value: 2}, <-after)
					want = 2
				}
				h.end <- returns(9, nil)
				assert.Equal(t, loadResult{value: 9}, <-before)
				got, ok := c.Get("a")
				assert.True(t, ok)
				assert.Equal(t, want, got, "the outdated load must not be cached")
				check(t, c)
			})
		})
	}
}

// After a database write and DeleteFunc, no read may return the old value, in any shard.
func TestDeleteFuncWithSlowLoads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := must(lru.NewConcurrent[string, int](1000, lru.WithShards(4)))
		var row, invalidated, stale atomic.Int64
		load := func(context.Context, string) (int, error) {
			defer time.Sleep(2 * time.Second)
			return int(row.Load()), nil
		}
		var readers sync.WaitGroup
		for reader := range 20 {
			readers.Go(func() {
				time.Sleep(time.Duration(reader) * 700 * time.Millisecond)
				for range 100 {
					oldest := invalidated.Load()
					if int64(must(c.GetOrLoad(t.Context(), fmt.Sprint(reader), load))) < oldest {
						stale.Add(1)
					}
					time.Sleep(time.Second)
				}
			})
		}
		for range 10 {
			time.Sleep(10 * time.Second)
			version := row.Add(1)
			c.DeleteFunc(func(string, int) bool { return true })
			invalidated.Store(version)
		}
		readers.Wait()
		assert.Zero(t, stale.Load(), "stale reads")
		check(t, c)
	})
}

// DeleteFunc discards loads, but must not make an Update of another key start over.
func TestDeleteFuncDuringUpdate(t *testing.T) {
	c := must(lru.NewConcurrent[string, int](100))
	calls := 0
	c.Update("a", func(int, bool) (int, lru.Action) {
		if calls++; calls == 1 {
			c.DeleteFunc(func(string, int) bool { return false })
		}
		return 1, lru.Put
	})
	assert.Equal(t, 1, calls)
}

// This is the sweep that DeleteFunc's comment recommends. It keeps loads, and entries that no longer match.
func TestSweepWithUpdate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := must(lru.NewConcurrent[string, int](100))
		c.Set("swept", -1)
		c.Set("changed", -1)
		h := newBlockingLoader()
		loaded := goGetOrLoad(t.Context(), c, "loading", h.load)
		synctest.Wait()

		matches := func(value int) bool { return value < 0 }
		for key, value := range c.All() {
			if !matches(value) {
				continue
			}
			if key == "changed" {
				c.Set(key, 1)
			}
			c.Update(key, func(value int, ok bool) (int, lru.Action) {
				if ok && matches(value) {
					return value, lru.Remove
				}
				return value, lru.Keep
			})
		}
		h.end <- returns(2, nil)
		<-loaded
		assert.Equal(t, map[string]int{"changed": 1, "loading": 2}, maps.Collect(c.All()))
	})
}

func TestLoadUnaffectedByOtherKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := must(lru.NewConcurrent[string, int](3, lru.WithShards(1)))
		h := newBlockingLoader()
		a := goGetOrLoad(t.Context(), c, "a", h.load)
		synctest.Wait()
		for k := range 10 {
			c.Set(fmt.Sprint(k), k)
		}
		c.Delete("9")
		h.end <- returns(5, nil)
		assert.Equal(t, loadResult{value: 5}, <-a)
		assert.True(t, c.Contains("a"))
		check(t, c)
	})
}

func TestGetOrLoadCanceledWaiters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := must(lru.NewConcurrent[string, int](100))
		h := newBlockingLoader()
		type name struct{}
		first, leave := context.WithCancel(context.WithValue(t.Context(), name{}, "ann"))
		second, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		a := goGetOrLoad(first, c, "a", h.load)
		synctest.Wait()
		b := goGetOrLoad(second, c, "a", h.load)
		synctest.Wait()
		leave()
		assert.Equal(t, loadResult{err: context.Canceled}, <-a)
		synctest.Wait()
		require.NoError(t, h.ctx.Err(), "the load still has a waiter")
		assert.Equal(t, "ann", h.ctx.Value(name{}))
		_, hasDeadline := h.ctx.Deadline()
		assert.False(t, hasDeadline, "neither the default timeout nor a caller's deadline should be visible")

		ctx := h.ctx
		time.Sleep(30 * time.Second)
		assert.Equal(t, loadResult{err: context.DeadlineExceeded}, <-b)
		synctest.Wait()
		assert.Error(t, ctx.Err(), "the load should be canceled after the last waiter leaves")

		// The next caller starts a new load instead of joining the canceled one.
		d := goGetOrLoad(t.Context(), c, "a", h.load)
		h.end <- returns(6, nil)
		assert.Equal(t, loadResult{value: 6}, <-d)

		_, err := c.GetOrLoad(first, "b", h.load)
		assert.ErrorIs(t, err, context.Canceled, "a canceled caller must not start a load")
		v, err := c.GetOrLoad(first, "a", h.load)
		assert.True(t, v == 6 && err == nil, "a hit should succeed even with a canceled context")
		assert.EqualValues(t, 2, h.loads.Load())
		check(t, c)
	})
}

// If a load ignores its context and returns after all callers have left, its result is
// discarded.
func TestAbandonedLoadsAreDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := must(lru.NewConcurrent[string, int](100))
		end := make(chan int)
		ctx, leave := context.WithCancel(t.Context())
		a := goGetOrLoad(ctx, c, "a", func(context.Context, string) (int, error) { return <-end, nil })
		synctest.Wait()
		leave()
		assert.ErrorIs(t, (<-a).err, context.Canceled)
		b := goGetOrLoad(t.Context(), c, "a", func(context.Context, string) (int, error) { return 2, nil })
		assert.Equal(t, loadResult{value: 2}, <-b)
		end <- 1
		synctest.Wait()
		v, _ := c.Get("a")
		assert.Equal(t, 2, v)
		check(t, c)
	})
}

func TestGetOrLoadPanicAndGoexit(t *testing.T) {
	for name, test := range map[string]struct {
		throw   func()
		starter loadResult
		wraps   error
		text    string
	}{
		"panic": {func() { panic("no such user") }, loadResult{panicked: "no such user"}, nil, "lru: load panicked or exited: no such user"},
		"error": {func() { panic(errStore) }, loadResult{panicked: errStore}, errStore, "lru: load panicked or exited: store is down"},
		"exit":  {runtime.Goexit, loadResult{exited: true}, nil, "lru: load panicked or exited: runtime.Goexit was called"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := must(lru.NewConcurrent[string, int](100))
				h := newBlockingLoader()
				starter := goGetOrLoad(t.Context(), c, "a", h.load)
				synctest.Wait()
				waiter := goGetOrLoad(t.Context(), c, "a", h.load)
				synctest.Wait()
				h.end <- func() (int, error) {
					test.throw()
					return 1, nil
				}
				assert.Equal(t, test.starter, <-starter)
				w := <-waiter
				assert.ErrorIs(t, w.err, lru.ErrLoadPanic)
				assert.EqualError(t, w.err, test.text)
				if test.wraps != nil {
					assert.ErrorIs(t, w.err, test.wraps)
				}
				assert.Nil(t, w.panicked)
				assert.False(t, c.Contains("a"))
				assert.EqualValues(t, 1, c.Stats().LoadErrors)
				assert.NoError(t, c.Close(), "Close should have no loads to wait for")
				check(t, c)
			})
		})
	}
}

// A panic in a weigher or eviction callback that runs after the load propagates to the caller.
func TestUserPanicAfterLoad(t *testing.T) {
	load := func(context.Context, string) (int, error) { return 5, nil }
	c := must(lru.NewConcurrent[string, int](100, lru.WithWeigher(func(string, int) uint32 { panic("weigher") })))
	assert.Equal(t, loadResult{panicked: "weigher"}, <-goGetOrLoad(t.Context(), c, "a", load))
	assert.NoError(t, c.Close())
	assert.Zero(t, c.Len())
	check(t, c)

	c = must(lru.NewConcurrent[string, int](1, lru.WithOnEvict(func(string, int, lru.Reason) { panic("callback") })))
	c.Set("b", 1)
	assert.Equal(t, loadResult{panicked: "callback"}, <-goGetOrLoad(t.Context(), c, "a", load))
	assert.True(t, c.Contains("a"), "the value is cached before the callback runs")
	assert.NoError(t, c.Close())
	check(t, c)
}

func TestCloseWaitsForLoads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := must(lru.NewConcurrent[string, int](100))
		h := newBlockingLoader()
		a := goGetOrLoad(t.Context(), c, "a", h.load)
		synctest.Wait()
		var closed sync.WaitGroup
		var ended atomic.Int32
		for range 2 {
			closed.Go(func() {
				assert.NoError(t, c.Close())
				ended.Add(1)
			})
		}
		synctest.Wait()
		assert.Zero(t, ended.Load())
		joined := goGetOrLoad(t.Context(), c, "a", h.load)
		_, err := c.GetOrLoad(t.Context(), "b", h.load)
		assert.ErrorIs(t, err, lru.ErrClosed)
		synctest.Wait()
		h.end <- returns(1, nil)
		closed.Wait()
		assert.Equal(t, loadResult{value: 1}, <-a)
		assert.Equal(t, loadResult{value: 1}, <-joined)
		v, err := c.GetOrLoad(t.Context(), "a", h.load)
		assert.True(t, v == 1 && err == nil, "hits should still succeed after Close")
		assert.True(t, c.Set("b", 2))
		assert.NoError(t, c.Close())
		check(t, c)
	})
}

func TestLoadsUnderStress(t *testing.T) {
	var evictions atomic.Int64
	c := must(lru.NewConcurrent[int, int](50, lru.WithShards(4), lru.WithOnEvict(func(int, int, lru.Reason) { evictions.Add(1) })))
	var versions [100]atomic.Int64 // the store's value for each key, which only increases
	runParallel(4, func(_ int, r *rand.Rand) {
		for range 2000 {
			k := r.IntN(100)
			switch r.IntN(8) {
			case 0: // write to the store, then invalidate the cached value
				versions[k].Add(1)
				c.Delete(k)
			case 1:
				ctx, cancel := context.WithCancel(t.Context())
				cancel()
				if _, err := c.GetOrLoad(ctx, k, nil); err != nil && !errors.Is(err, context.Canceled) {
					t.Error(err)
				}
			default:
				v, err := c.GetOrLoad(t.Context(), k, func(context.Context, int) (int, error) {
					v := int(versions[k].Load())
					runtime.Gosched()
					return v, nil
				})
				if err != nil || int64(v) > versions[k].Load() {
					t.Error(v, err)
				}
			}
		}
	})
	// Every write to the store was followed by a Delete, so no stale values may remain.
	for k := range 100 {
		if v, ok := c.Get(k); ok {
			assert.EqualValues(t, versions[k].Load(), v, "key %d", k)
		}
	}
	assert.Positive(t, evictions.Load())
	check(t, c)
}

// Load objects are recycled. Recycling must never give a caller another key's result, or change a
// context that an earlier loader has retained.
func TestReusedLoadsStaySeparate(t *testing.T) {
	type ctxKey struct{}
	kept := make(chan func(), 64)
	load := func(ctx context.Context, key int) (int, error) {
		select {
		case kept <- func() { assert.Equal(t, key, ctx.Value(ctxKey{})) }:
		default:
			select {
			case verify := <-kept:
				verify()
			default:
			}
		}
		if key%2 == 0 {
			runtime.Gosched() // let other goroutines join the load or modify its key
		}
		if key%5 == 0 {
			return 0, errStore
		}
		return key, nil
	}
	same := func(key int) func(int, bool) (int, lru.Action) {
		return func(int, bool) (int, lru.Action) { return key, lru.Put }
	}
	c := must(lru.NewConcurrent[int, int](4, lru.WithShards(2)))
	b := newBacked(t, 4, loadingStore{newFakeStore(t, nil), load}, lru.Backing[int]{Writes: lru.WriteBehind, FlushInterval: time.Millisecond}, lru.WithShards(2))
	gets := []func(context.Context, int) (int, error){
		func(ctx context.Context, key int) (int, error) { return c.GetOrLoad(ctx, key, load) },
		b.Get,
		func(ctx context.Context, key int) (int, error) {
			return b.Update(context.WithoutCancel(ctx), key, same(key))
		},
	}
	runParallel(8, func(_ int, r *rand.Rand) {
		for range 2000 {
			key := 1 + r.IntN(16)
			ctx, cancel := context.WithCancel(context.WithValue(t.Context(), ctxKey{}, key))
			switch r.IntN(8) {
			case 0:
				c.Delete(key)
				b.Invalidate(key)
			case 1:
				c.Update(key, func(old int, ok bool) (int, lru.Action) {
					runtime.Gosched()
					return same(key)(old, ok)
				})
			case 2:
				go cancel()
			}
			switch v, err := gets[r.IntN(len(gets))](ctx, key); {
			case err == nil:
				assert.Equal(t, key, v)
			case err != ctx.Err():
				assert.True(t, err == errStore && key%5 == 0, "key %d: %v", key, err)
			}
			cancel()
		}
	})
	check(t, c)
}
