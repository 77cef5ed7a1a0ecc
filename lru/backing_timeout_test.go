package lru_test

import (
	"context"
	"errors"
	"runtime"
	"runtime/debug"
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

// A hung load is abandoned after LoadTimeout, and its late result is discarded. The timeout uses
// virtual time inside a synctest bubble and real time outside it, even for the same cache.
func TestLoadTimeoutInRealAndVirtualTime(t *testing.T) {
	const timeout = 300 * time.Millisecond
	hang := make(chan struct{})
	s := loadingStore{newFakeStore(t, nil), func(_ context.Context, key int) (int, error) {
		switch key {
		case -1:
			<-hang
		case -2:
			time.Sleep(time.Hour)
		}
		return key, nil
	}}
	c := newBacked(t, 100, s, lru.Backing[int]{LoadTimeout: timeout}, lru.WithTTL(0))
	timesOut := func(key int) {
		assertGet(t, c, 1, 1)
		c.Invalidate(1)
		start := time.Now()
		_, err := c.Get(bg, key)
		require.ErrorIs(t, err, lru.ErrTimeout)
		assert.GreaterOrEqual(t, time.Since(start), timeout)
		require.NoError(t, c.Set(bg, key, 8))
	}
	timesOut(-1)
	close(hang)
	synctest.Test(t, func(t *testing.T) {
		timesOut(-2)
		synctest.Sleep(time.Hour)
		assertGet(t, c, -2, 8)
	})
	require.NoError(t, c.Close(bg))
	v, ok := c.Peek(-1)
	assert.True(t, ok)
	assert.Equal(t, 8, v)
}

// A timeout error includes the name of the function and the duration.
func TestTimeouts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeStore(t, nil)
		hang := testkit.Misbehave(t, testkit.Hangs, nil)
		s.beforeCall = func(context.Context, string, int) error { return hang() }
		b := newBacked(t, 100, fakeBatchStore{s}, lru.Backing[int]{LoadTimeout: 2 * time.Second, SaveTimeout: 3 * time.Second})
		c := must(lru.NewConcurrent[int, int](100, lru.WithLoadTimeout(4*time.Second)))
		for want, call := range map[string]func() error{
			"lru: Load timed out after 2s": func() error {
				_, err := b.Get(bg, 1)
				return err
			},
			"lru: LoadAll timed out after 2s": func() error {
				_, err := b.GetMany(bg, []int{1, 2})
				return err
			},
			"lru: Save timed out after 3s":   func() error { return b.Set(bg, 3, 1) },
			"lru: Delete timed out after 3s": func() error { return b.Delete(bg, 4) },
			"lru: load timed out after 4s": func() error {
				_, err := c.GetOrLoad(bg, 1, func(context.Context, int) (int, error) { return 0, hang() })
				return err
			},
		} {
			start := time.Now()
			err := call()
			assert.EqualError(t, err, want)
			assert.ErrorIs(t, err, lru.ErrTimeout)
			assert.ErrorIs(t, err, context.DeadlineExceeded)
			assert.Contains(t, want, time.Since(start).String())
		}
		stats := b.Stats()
		assert.Equal(t, []uint64{4, 3, 2}, []uint64{stats.Timeouts, stats.LoadErrors, stats.SaveErrors})
		stats = c.Stats()
		assert.Equal(t, []uint64{1, 1}, []uint64{stats.Timeouts, stats.LoadErrors})
		assertClose(t, b)
	})
	for _, f := range []func() error{
		func() error {
			_, err := lru.NewConcurrent[int, int](1, lru.WithLoadTimeout(0))
			return err
		},
		func() error {
			_, err := lru.New[int, int](1, lru.WithLoadTimeout(1))
			return err
		},
		func() error {
			_, err := lru.NewBacked(1, newFakeStore(t, nil), lru.Backing[int]{}, lru.WithLoadTimeout(1))
			return err
		},
	} {
		assert.ErrorContains(t, f(), "WithLoadTimeout")
	}
}

// A steady stream of callers with overlapping deadlines must not keep a hung load alive
// indefinitely.
func TestHotKeyRecoversFromHungLoad(t *testing.T) {
	for name, start := range map[string]func(t *testing.T, load func() (int, error)) func(context.Context) (int, error){
		"GetOrLoad": func(_ *testing.T, load func() (int, error)) func(context.Context) (int, error) {
			c := must(lru.NewConcurrent[int, int](100))
			return func(ctx context.Context) (int, error) {
				return c.GetOrLoad(ctx, 1, func(context.Context, int) (int, error) { return load() })
			}
		},
		"Backed": func(t *testing.T, load func() (int, error)) func(context.Context) (int, error) {
			s := newFakeStore(t, map[int]int{1: 10})
			s.beforeCall = func(context.Context, string, int) error {
				_, err := load()
				return err
			}
			c := newBacked(t, 100, s, lru.Backing[int]{}, lru.WithTTL(0))
			return func(ctx context.Context) (int, error) { return c.Get(ctx, 1) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var loads atomic.Int64
				hang := testkit.Misbehave(t, testkit.Hangs, nil)
				get := start(t, func() (int, error) {
					if loads.Add(1) == 1 {
						return 0, hang()
					}
					return 10, nil
				})
				var group sync.WaitGroup
				for range 7200 {
					time.Sleep(time.Second / 2)
					group.Go(func() { _, _ = get(timeoutCtx(t, time.Second)) })
				}
				group.Wait()
				v, err := get(timeoutCtx(t, time.Second))
				assert.NoError(t, err)
				assert.Equal(t, 10, v)
				assert.EqualValues(t, 2, loads.Load())
			})
		})
	}
}

// If the eviction callback calls runtime.Goexit (as t.FailNow does) after a Set times out, the
// goroutine that called Set must exit rather than block forever.
func TestCallbackGoexitAfterTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeStore(t, map[int]int{1: 10})
		c := newBacked(t, 100, s, lru.Backing[int]{}, lru.WithOnEvict(func(int, int, lru.Reason) { runtime.Goexit() }))
		assertGet(t, c, 1, 10)
		hangNext(t, s, "save", 1)
		start, ended := time.Now(), make(chan time.Duration, 1)
		go func() {
			defer func() { ended <- time.Since(start) }()
			_ = c.Set(bg, 1, 11)
		}()
		time.Sleep(time.Hour)
		select {
		case took := <-ended:
			assert.Equal(t, time.Minute, took)
		default:
			t.Error("Set is still blocked")
		}
		assertClose(t, c)
	})
}

// If a Store call times out after all of its callers have left, the error is reported to OnError.
func TestTimeoutWithoutWaiters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r errorRecorder
		s := newFakeStore(t, nil)
		hang := testkit.Misbehave(t, testkit.Hangs, nil)
		s.beforeCall = func(context.Context, string, int) error { return hang() }
		c := newBacked(t, 100, s, lru.Backing[int]{OnError: r.onError})
		_, err := c.Get(timeoutCtx(t, time.Second), 1)
		assert.ErrorIs(t, err, context.DeadlineExceeded)
		assert.ErrorIs(t, c.Set(timeoutCtx(t, time.Second), 2, 1), context.DeadlineExceeded)
		assert.Empty(t, r.all())
		time.Sleep(time.Hour)
		require.Len(t, r.all(), 2)
		for _, err := range r.all() {
			assert.ErrorIs(t, err, lru.ErrTimeout)
		}
		assertClose(t, c)
	})
}

// An explicit timeout appears as the context's deadline and cause, so that it propagates to a
// database or gRPC server and shows up in logs.
func TestTimeoutSetsContextDeadline(t *testing.T) {
	const timeout = 10 * time.Second
	for name, call := range map[string]func(*testing.T, *fakeStore) (lru.Stats, error){
		"GetOrLoad": func(t *testing.T, s *fakeStore) (lru.Stats, error) {
			c := must(lru.NewConcurrent[int, int](10, lru.WithLoadTimeout(timeout)))
			_, err := c.GetOrLoad(timeoutCtx(t, time.Hour), 1, s.Load)
			return c.Stats(), err
		},
		"Get": func(t *testing.T, s *fakeStore) (lru.Stats, error) {
			c := newBacked(t, 10, s, lru.Backing[int]{LoadTimeout: timeout})
			_, err := c.Get(bg, 1)
			return c.Stats(), err
		},
		"Set": func(t *testing.T, s *fakeStore) (lru.Stats, error) {
			c := newBacked(t, 10, s, lru.Backing[int]{SaveTimeout: timeout})
			err := c.Set(timeoutCtx(t, time.Hour), 1, 1)
			return c.Stats(), err
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newFakeStore(t, nil)
				s.beforeCall = func(ctx context.Context, _ string, _ int) error {
					deadline, _ := ctx.Deadline()
					assert.Equal(t, timeout, time.Until(deadline))
					query, cancel := context.WithCancel(ctx)
					defer cancel()
					<-query.Done()
					assert.Equal(t, context.DeadlineExceeded, query.Err())
					assert.Equal(t, context.DeadlineExceeded, context.Cause(ctx))
					return query.Err()
				}

				// The store returns at the exact moment of the timeout, which still counts as
				// timing out.
				stats, err := call(t, s)
				assert.ErrorIs(t, err, lru.ErrTimeout)
				assert.EqualValues(t, 1, stats.Timeouts)
			})
		})
	}
}

// A load may be shared by several callers, so it does not inherit the first caller's deadline.
func TestLoadIgnoresCallerDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		left := func(ctx context.Context, _ int) (int, error) {
			if deadline, ok := ctx.Deadline(); ok {
				return int(time.Until(deadline).Seconds()), nil
			}
			return -1, nil
		}
		for timeout, seconds := range map[time.Duration]int{time.Minute: 60, lru.NoTimeout: -1} {
			c := must(lru.NewConcurrent[int, int](10, lru.WithLoadTimeout(timeout)))
			assert.Equal(t, seconds, must(c.GetOrLoad(timeoutCtx(t, time.Second), 1, left)))
		}
	})
}

// The default timeout must not appear as a deadline, because many clients apply their own timeout
// only when the context has none.
func TestDefaultTimeoutSetsNoDeadline(t *testing.T) {
	for name, call := range map[string]func(*testing.T, *fakeStore) error{
		"GetOrLoad": func(t *testing.T, s *fakeStore) error {
			_, err := must(lru.NewConcurrent[int, int](10)).GetOrLoad(timeoutCtx(t, time.Hour), 1, s.Load)
			return err
		},
		"Get": func(t *testing.T, s *fakeStore) error {
			_, err := newBacked(t, 10, s, lru.Backing[int]{SaveTimeout: time.Second}).Get(timeoutCtx(t, time.Hour), 1)
			return err
		},
		"GetMany": func(t *testing.T, s *fakeStore) error {
			_, err := newBacked(t, 10, fakeBatchStore{s}, lru.Backing[int]{}).GetMany(bg, []int{1, 2})
			return err
		},
		"Set": func(t *testing.T, s *fakeStore) error {
			return newBacked(t, 10, s, lru.Backing[int]{LoadTimeout: time.Second}).Set(bg, 1, 1)
		},
		"Flush": func(t *testing.T, s *fakeStore) error {
			c := newBacked(t, 10, s, lru.Backing[int]{Writes: lru.WriteBehind})
			defer c.Close(timeoutCtx(t, 0))
			assert.NoError(t, c.Set(timeoutCtx(t, time.Hour), 1, 1))
			return c.Flush(bg)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				ended := make(chan error, 1)
				s := newFakeStore(t, nil)
				s.allowOverlap = true // Close retries the save that timed out
				s.beforeCall = func(ctx context.Context, _ string, _ int) error {
					isRetry := time.Since(start) > 0
					_, hasDeadline := ctx.Deadline()
					assert.False(t, hasDeadline)
					query, cancel := context.WithTimeout(ctx, time.Hour)
					defer cancel()
					<-query.Done()
					if !isRetry {
						assert.Equal(t, time.Minute, time.Since(start))
						ended <- query.Err()
					}
					return query.Err()
				}
				assert.ErrorIs(t, call(t, s), lru.ErrTimeout)
				assert.Equal(t, context.DeadlineExceeded, <-ended)
			})
		})
	}
}

func TestSaveInheritsCallerDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var left time.Duration
		s := newFakeStore(t, nil)
		s.beforeCall = func(ctx context.Context, _ string, _ int) error {
			deadline, _ := ctx.Deadline()
			left = time.Until(deadline)
			return nil
		}
		c := newBacked(t, 10, s, lru.Backing[int]{})
		for _, timeout := range []time.Duration{time.Second, time.Hour} {
			assert.NoError(t, c.Set(timeoutCtx(t, timeout), 1, 1))
			assert.Equal(t, timeout, left)
		}
	})
}

// noTimeoutCaches returns a Concurrent and a Backed that both use load with NoTimeout, adapted to
// common get, set and close functions.
func noTimeoutCaches(t *testing.T, load func(context.Context, int) (int, error)) map[string]struct {
	get   func(context.Context, int) (int, error)
	set   func(key, value int)
	close func() error
} {
	type cache = struct {
		get   func(context.Context, int) (int, error)
		set   func(key, value int)
		close func() error
	}
	c := must(lru.NewConcurrent[int, int](100, lru.WithLoadTimeout(lru.NoTimeout)))
	s := newFakeStore(t, nil)
	b := newBacked(t, 100, loadingStore{s, load}, lru.Backing[int]{LoadTimeout: lru.NoTimeout})
	return map[string]cache{
		"Concurrent": {
			func(ctx context.Context, key int) (int, error) { return c.GetOrLoad(ctx, key, load) },
			func(key, value int) { c.Set(key, value) }, c.Close,
		},
		"Backed": {b.Get, func(key, value int) { assert.NoError(t, b.Set(bg, key, value)) }, func() error { return b.Close(bg) }},
	}
}

type loadingStore struct {
	*fakeStore
	load func(context.Context, int) (int, error)
}

func (s loadingStore) Load(ctx context.Context, key int) (int, error) { return s.load(ctx, key) }

// With NoTimeout, a load runs on the caller's goroutine if the caller's context cannot be canceled,
// and on a separate goroutine otherwise.
func TestNoTimeoutLoadRunsInline(t *testing.T) {
	var stack string
	for name, c := range noTimeoutCaches(t, func(context.Context, int) (int, error) {
		stack = string(debug.Stack())
		return 7, nil
	}) {
		v, err := c.get(bg, 1)
		require.NoError(t, err, name)
		assert.Equal(t, 7, v, name)
		assert.Contains(t, stack, "TestNoTimeoutLoadRunsInline", name)

		v, err = c.get(timeoutCtx(t, time.Hour), 2)
		require.NoError(t, err, name)
		assert.Equal(t, 7, v, name)
		assert.NotContains(t, stack, "TestNoTimeoutLoadRunsInline(0", name)
		assert.NoError(t, c.close(), name)
	}
}

// With NoTimeout, other callers can still join a load and leave when their contexts are done. A Set
// during the load takes precedence, and Close waits for the load.
func TestNoTimeoutLoadsAreShared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for name, c := range noTimeoutCaches(t, func(context.Context, int) (int, error) {
			time.Sleep(time.Hour)
			return 7, nil
		}) {
			var group sync.WaitGroup
			for key := range 2 {
				group.Go(func() {
					v, err := c.get(bg, key)
					assert.NoError(t, err, name)
					if key == 1 && name == "Backed" { // in a Backed, waiters get the written value
						assert.Equal(t, 8, v)
					} else {
						assert.Equal(t, 7, v, name)
					}
				})
			}
			synctest.Wait()
			_, err := c.get(timeoutCtx(t, time.Second), 0)
			assert.ErrorIs(t, err, context.DeadlineExceeded, name)
			group.Go(func() {
				v, err := c.get(timeoutCtx(t, 2*time.Hour), 0)
				assert.NoError(t, err, name)
				assert.Equal(t, 7, v, name)
			})
			c.set(1, 8)
			v, err := c.get(bg, 1)
			assert.NoError(t, err, name)
			assert.Equal(t, 8, v, name)
			synctest.Wait()
			start := time.Now()
			assert.NoError(t, c.close(), name)
			assert.Greater(t, time.Since(start), 59*time.Minute, name)
			group.Wait()
		}
	})
}

// With NoTimeout, a panic in the loader propagates to the caller, and the key can be loaded again
// afterward.
func TestNoTimeoutLoadsPanic(t *testing.T) {
	errBroken := errors.New("broken")
	for name, c := range noTimeoutCaches(t, func(_ context.Context, key int) (int, error) {
		if key < 0 {
			panic(errBroken)
		}
		return key, nil
	}) {
		for range 2 {
			func() {
				defer func() {
					p, _ := recover().(*lru.PanicError)
					require.NotNil(t, p, name)
					assert.ErrorIs(t, p, errBroken, name)
				}()
				_, _ = c.get(bg, -1)
			}()
		}
		v, err := c.get(bg, 3)
		assert.NoError(t, err, name)
		assert.Equal(t, 3, v, name)
		assert.NoError(t, c.close(), name)
	}
}

// hookedBatchStore is a fakeBatchStore that calls a hook before each LoadAll.
type hookedBatchStore struct {
	fakeBatchStore
	before func()
}

func (s hookedBatchStore) LoadAll(ctx context.Context, keys []int) (map[int]int, error) {
	s.before()
	return s.fakeBatchStore.LoadAll(ctx, keys)
}

func TestNoTimeoutBatchRunsInline(t *testing.T) {
	var stack string
	broken := false
	s := hookedBatchStore{fakeBatchStore{newFakeStore(t, map[int]int{1: 10, 2: 20})}, func() {
		stack = string(debug.Stack())
		if broken {
			panic("broken")
		}
	}}
	b := newBacked(t, 100, s, lru.Backing[int]{LoadTimeout: lru.NoTimeout})
	broken = true
	assert.Panics(t, func() { _, _ = b.GetMany(bg, []int{1, 2}) })
	broken = false
	assert.Equal(t, map[int]int{1: 10, 2: 20}, must(b.GetMany(bg, []int{1, 2, 1, 3})))
	assert.Contains(t, stack, "GetMany")
	assert.Empty(t, must(b.GetMany(timeoutCtx(t, time.Hour), []int{4, 5})))
	assert.NotContains(t, stack, "GetMany")
	assert.NoError(t, b.Close(bg))
}

// Even with NoTimeout, GetMany falls back to stale values instead of waiting for a slow batch.
func TestNoTimeoutBatchesServeStaleValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := hookedBatchStore{fakeBatchStore{newFakeStore(t, map[int]int{1: 10, 2: 20})}, func() { time.Sleep(time.Hour) }}
		b := newBacked(t, 100, s, lru.Backing[int]{LoadTimeout: lru.NoTimeout, StaleIfError: 24 * time.Hour}, lru.WithTTL(time.Minute))
		assertGet(t, b, 1, 10)
		assertGet(t, b, 2, 20)
		time.Sleep(2 * time.Minute)
		start := time.Now()
		assert.Equal(t, map[int]int{1: 10, 2: 20}, must(b.GetMany(bg, []int{1, 2})))
		assert.Less(t, time.Since(start), time.Minute)
		assert.NoError(t, b.Close(bg))
	})
}
