package lru_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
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

var (
	bg      = context.Background()
	errDown = errors.New("the store is down")
)

func timeoutCtx(t testing.TB, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(bg, d)
	t.Cleanup(cancel)
	return ctx
}

// Multiple writes to a key within one flush interval result in a single save of the last value.
func TestWriteBehindCoalesces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeStore(t, map[int]int{9: 9})
		c := newBacked(t, 100, s, lru.Backing[int]{Writes: lru.WriteBehind, FlushInterval: time.Second})
		for i := range 10 {
			require.NoError(t, c.Set(bg, 1, i))
			time.Sleep(90 * time.Millisecond)
		}
		require.NoError(t, c.Delete(bg, 9))
		assertGet(t, c, 1, 9)
		assertGet(t, c, 9, -1)
		assert.Empty(t, s.calls(), "want no saves or loads before the interval ends")
		assert.EqualValues(t, 2, c.Stats().Dirty)
		synctest.Sleep(100 * time.Millisecond)
		assert.ElementsMatch(t, []string{"save [1]", "delete [9]"}, s.calls())
		v, _ := s.get(1)
		assert.Equal(t, 9, v)
		_, ok := s.get(9)
		assert.False(t, ok, "the delete should be flushed along with the first due key")
		assert.Zero(t, c.Stats().Dirty)
		assertClose(t, c)
		assert.Empty(t, s.calls())
	})
}

// If the store keeps up, a crash loses at most one flush interval of writes. The test simulates a
// crash by never closing the cache.
func TestCrashLosesOneInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeStore(t, nil)
		c := newBacked(t, 1000, s, lru.Backing[int]{Writes: lru.WriteBehind, FlushInterval: 50 * time.Millisecond})
		written := map[int]time.Time{}
		for i := range 200 {
			require.NoError(t, c.Set(bg, i, i))
			written[i] = time.Now()
			synctest.Sleep(7 * time.Millisecond)
			for key, at := range written {
				if _, ok := s.get(key); !ok && time.Since(at) >= 50*time.Millisecond {
					t.Fatalf("key %d is %v old and not saved", key, time.Since(at))
				}
			}
		}
		time.Sleep(time.Second) // let the last saves finish before the bubble exits
	})
}

// After a burst that outruns a healthy store, a crash also loses keys that are older than the flush
// interval and still queued. Only DirtyLimit bounds the loss.
func TestCrashAfterWriteBurst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const interval, dirtyLimit, maxSaves = time.Second, 1000, 4
		s := newFakeStore(t, nil)
		s.latency = 20 * time.Millisecond // 200 saves per second
		c := newBacked(t, 10_000, s, lru.Backing[int]{Writes: lru.WriteBehind, FlushInterval: interval, DirtyLimit: dirtyLimit, MaxSaves: maxSaves})
		var written []time.Time // indexed by key
		write := func(perSecond int, d time.Duration) {
			for start := time.Now(); time.Since(start) < d; {
				require.NoError(t, c.Set(bg, len(written), 1))
				written = append(written, time.Now())
				time.Sleep(time.Second / time.Duration(perSecond))
			}
			synctest.Wait()
		}
		unsaved := func(minAge time.Duration) (n int) {
			for key, at := range written {
				if _, ok := s.get(key); !ok && time.Since(at) >= minAge {
					n++
				}
			}
			return n
		}

		write(20, 3*time.Second)
		assert.LessOrEqual(t, unsaved(interval), maxSaves, "old unsaved keys before the burst")
		write(1000, 3*time.Second)
		assert.Greater(t, unsaved(interval), dirtyLimit/2, "old unsaved keys after the burst")
		assert.LessOrEqual(t, unsaved(0), dirtyLimit, "all unsaved keys after the burst")
		assert.Zero(t, c.Stats().SaveErrors)
		assertClose(t, c)
	})
}

func TestDirtyLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeStore(t, nil)
		s.latency = 30 * time.Second
		c := newBacked(t, 1000, s, lru.Backing[int]{Writes: lru.WriteBehind, DirtyLimit: 4})
		for i := range 4 {
			require.NoError(t, c.Set(bg, i, i))
		}
		require.NoError(t, c.Set(bg, 3, 33), "rewriting a dirty key needs no additional space")
		start := time.Now()
		err := c.Set(timeoutCtx(t, time.Second), 5, 5)
		assert.ErrorIs(t, err, lru.ErrFull)
		assert.ErrorIs(t, err, context.DeadlineExceeded)
		assert.EqualError(t, err, "lru: too many unsaved keys (DirtyLimit is 4): context deadline exceeded")
		assert.Equal(t, time.Second, time.Since(start))
		assert.ErrorIs(t, c.Delete(timeoutCtx(t, time.Second), 5), lru.ErrFull)
		_, ok := c.Peek(5)
		assert.False(t, ok, "the rejected writes must have no effect")

		// Blocked writes resume as saves free up space.
		var mu sync.Mutex
		var order []int
		var done sync.WaitGroup
		for i := 10; i < 16; i++ {
			done.Go(func() {
				assert.NoError(t, c.Set(bg, i, i))
				mu.Lock()
				defer mu.Unlock()
				order = append(order, i)
			})
			synctest.Wait()
		}
		served := func() int {
			mu.Lock()
			defer mu.Unlock()
			return len(order)
		}
		assert.Zero(t, served())
		synctest.Sleep(time.Minute)
		assert.GreaterOrEqual(t, served(), 3, "saving should start at half of DirtyLimit")
		done.Wait()
		assert.ElementsMatch(t, []int{10, 11, 12, 13, 14, 15}, order)
		assertClose(t, c)
		for i := range 4 {
			v, _ := s.get(i)
			assert.Equal(t, []int{0, 1, 2, 33}[i], v)
		}
	})
}

// While the Store is failing, keys stay dirty, each error is reported to OnError, and retries back
// off exponentially.
func TestWriteBehindRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeStore(t, nil)
		down := true
		s.beforeCall = func(context.Context, string, int) error {
			if down {
				return errDown
			}
			return nil
		}
		reports := 0
		c := newBacked(t, 1000, s, lru.Backing[int]{Writes: lru.WriteBehind, FlushInterval: time.Second, OnError: func(key int, err error) {
			assert.Equal(t, 1, key)
			assert.Equal(t, errDown, err)
			reports++
		}})
		require.NoError(t, c.Set(bg, 1, 1))
		var attempts []time.Duration
		start := time.Now()
		for range 200 {
			synctest.Sleep(50 * time.Millisecond)
			for range s.calls() {
				attempts = append(attempts, time.Since(start))
			}
		}
		ms := time.Millisecond
		assert.Equal(t, []time.Duration{1000 * ms, 1100 * ms, 1300 * ms, 1700 * ms, 2500 * ms, 4100 * ms, 7300 * ms}, attempts)
		assert.Equal(t, len(attempts), reports)
		assert.EqualValues(t, reports, c.Stats().SaveErrors)
		assert.EqualValues(t, 1, c.Stats().Dirty)
		assertGet(t, c, 1, 1)

		err := c.Flush(bg)
		assert.ErrorIs(t, err, errDown)
		assert.EqualError(t, err, "lru: unsaved keys: 1: the store is down")
		down = false
		require.NoError(t, c.Flush(bg))
		assert.Zero(t, c.Stats().Dirty)
		v, _ := s.get(1)
		assert.Equal(t, 1, v)
		assertClose(t, c)
	})
}

// Failed batches are split until the key that the Store rejects is isolated, so all other keys are
// saved.
func TestWriteBehindIsolatesFailingKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeStore(t, nil)
		s.beforeCall = func(_ context.Context, op string, key int) error {
			if key == 77 && op != "load" {
				return errDown
			}
			return nil
		}
		c := newBacked(t, 1000, fakeBatchStore{s}, lru.Backing[int]{Writes: lru.WriteBehind})
		for i := range 400 {
			require.NoError(t, c.Set(bg, i, i))
		}
		synctest.Sleep(time.Minute)
		for i := range 400 {
			_, ok := s.get(i)
			assert.Equal(t, i != 77, ok, "key %d", i)
		}
		assert.EqualValues(t, 1, c.Stats().Dirty)

		err := c.Close(timeoutCtx(t, time.Second))
		assert.EqualError(t, err, "lru: unsaved keys: 1: context deadline exceeded: the store is down")
	})
}

// A large flush is split into bounded batches that are saved concurrently.
func TestFlushBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeStore(t, nil)
		s.latency = time.Second
		c := newBacked(t, 10_000, fakeBatchStore{s}, lru.Backing[int]{Writes: lru.WriteBehind, FlushInterval: time.Second})
		for i := range 4000 {
			require.NoError(t, c.Set(bg, i, i))
		}
		start := time.Now()
		require.NoError(t, c.Flush(bg))
		assert.Equal(t, 2*time.Second, time.Since(start), "16 batches on 8 workers")
		assert.Equal(t, 16, s.count("saveall"))
		assertClose(t, c)
	})
}

// A hung save does not delay saves of other keys.
func TestWriteBehindHungSave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeStore(t, nil)
		s.beforeCall = func(ctx context.Context, op string, key int) error {
			if key == 1 {
				<-ctx.Done()
				return ctx.Err()
			}
			return nil
		}
		c := newBacked(t, 100, s, lru.Backing[int]{Writes: lru.WriteBehind, FlushInterval: time.Second})
		require.NoError(t, c.Set(bg, 1, 1))
		time.Sleep(2 * time.Second)
		for i := 2; i < 50; i++ {
			require.NoError(t, c.Set(bg, i, i))
		}
		require.NoError(t, c.Set(bg, 1, 11))
		synctest.Sleep(time.Second)
		for i := 2; i < 50; i++ {
			_, ok := s.get(i)
			assert.True(t, ok)
		}
		err := c.Flush(timeoutCtx(t, time.Second))
		assert.EqualError(t, err, "lru: unsaved keys: 1: context deadline exceeded")

		err = c.Close(timeoutCtx(t, time.Second))
		assert.ErrorIs(t, err, context.DeadlineExceeded)
		synctest.Wait()
		v, ok := c.Peek(1)
		assert.True(t, ok)
		assert.Equal(t, 11, v)
		assert.EqualValues(t, 1, c.Stats().Dirty)

		s.beforeCall = nil
		assertClose(t, c) // a second Close retries the save
		v, _ = s.get(1)
		assert.Equal(t, 11, v)
		assert.Zero(t, c.Stats().Dirty)
	})
}

func TestCloseReportsUnsavedKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeStore(t, nil)
		s.beforeCall = func(context.Context, string, int) error { return errDown }
		left := map[int]error{}
		var mu sync.Mutex
		c := newBacked(t, 100, s, lru.Backing[int]{Writes: lru.WriteBehind, FlushInterval: time.Hour, OnError: func(key int, err error) {
			mu.Lock()
			defer mu.Unlock()
			left[key] = err
		}})
		for i := range 3 {
			require.NoError(t, c.Set(bg, i, i))
		}
		err := c.Close(timeoutCtx(t, 10*time.Second))
		assert.EqualError(t, err, "lru: unsaved keys: 3: context deadline exceeded: the store is down")
		synctest.Wait()
		assert.Len(t, left, 3)
		for _, err := range left {
			assert.EqualError(t, err, "context deadline exceeded: the store is down")
		}
		assert.Greater(t, s.count("save"), 12, "each key should be retried several times")
		s.calls()
		time.Sleep(time.Hour)
		assert.Empty(t, s.calls(), "no saves after Close has returned")

		for _, err := range []error{c.Set(bg, 1, 1), c.Delete(bg, 1), c.Flush(bg)} {
			assert.Equal(t, lru.ErrClosed, err)
		}
		_, err = c.Get(bg, 1)
		assert.Equal(t, lru.ErrClosed, err)
		_, err = c.GetMany(bg, []int{1})
		assert.Equal(t, lru.ErrClosed, err)
		s.beforeCall = nil
		assertClose(t, c)
		assert.Len(t, s.values, 3)
		assertClose(t, c)
	})
}

// A write that is blocked on DirtyLimit returns ErrClosed when the cache is closed.
func TestCloseWakesWaitingWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeStore(t, nil)
		s.latency = time.Second
		c := newBacked(t, 100, s, lru.Backing[int]{Writes: lru.WriteBehind, DirtyLimit: 1})
		require.NoError(t, c.Set(bg, 1, 1))
		var group sync.WaitGroup
		group.Go(func() { assert.Equal(t, lru.ErrClosed, c.Set(bg, 2, 2)) })
		synctest.Wait()
		assertClose(t, c)
		group.Wait()
		assert.Equal(t, map[int]int{1: 1}, s.values)
	})
}

// A panic or Goexit in a background save is reported and retried like an error.
func TestWriteBehindSavePanicAndGoexit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeStore(t, nil)
		var errs []string
		saves := 0
		s.beforeCall = func(_ context.Context, op string, key int) error {
			saves++
			switch saves {
			case 1:
				panic("oh")
			case 2:
				runtime.Goexit()
			}
			return nil
		}
		c := newBacked(t, 100, s, lru.Backing[int]{Writes: lru.WriteBehind, OnError: func(key int, err error) { errs = append(errs, err.Error()) }})
		require.NoError(t, c.Set(bg, 1, 1))
		synctest.Sleep(time.Minute)
		require.Len(t, errs, 2)
		assert.Contains(t, errs[0], "lru: save panicked or exited: oh\n\ngoroutine ")
		assert.Contains(t, errs[1], "lru: save panicked or exited: runtime.Goexit was called\n\ngoroutine ")
		assert.Equal(t, map[int]int{1: 1}, s.values)
		assertClose(t, c)
	})
}

// A key's values reach the Store in order, even if the Store is slow. A continuously written key is
// saved about once per flush interval.
func TestWriteBehindOrderPerKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeStore(t, nil)
		s.latency = 30 * time.Millisecond
		c := newBacked(t, 100, s, lru.Backing[int]{Writes: lru.WriteBehind, FlushInterval: 100 * time.Millisecond})
		last := -1
		for i := range 1000 {
			require.NoError(t, c.Set(bg, 1, i))
			time.Sleep(time.Millisecond)
			if v, ok := s.get(1); ok {
				require.GreaterOrEqual(t, v, last)
				require.LessOrEqual(t, i-v, 131, "lag must not exceed one interval plus one save")
				last = v
			}
		}
		assert.LessOrEqual(t, s.count("save"), 10)
		assertClose(t, c)
		v, _ := s.get(1)
		assert.Equal(t, 999, v)
	})
}

func TestFlushDuringSave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeStore(t, nil)
		s.latency = time.Second
		c := newBacked(t, 100, s, lru.Backing[int]{Writes: lru.WriteBehind, FlushInterval: time.Hour})
		require.NoError(t, c.Flush(bg), "Flush with no dirty keys")
		require.NoError(t, c.Set(bg, 1, 1))
		var group sync.WaitGroup
		group.Go(func() { assert.NoError(t, c.Flush(bg)) })
		synctest.Wait()
		require.NoError(t, c.Set(bg, 1, 2))
		start := time.Now()
		require.NoError(t, c.Flush(bg))
		assert.Equal(t, 2*time.Second, time.Since(start), "Flush should wait for the in-flight save, then save the new value")
		v, _ := s.get(1)
		assert.Equal(t, 2, v)
		group.Wait()
		assertClose(t, c)
	})
}

// When Close times out, a concurrent Flush must return, even if it is waiting on keys whose saves
// have not started.
func TestFlushReturnsWhenCloseTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeStore(t, nil)
		s.beforeCall = func(ctx context.Context, _ string, _ int) error {
			<-ctx.Done()
			return ctx.Err()
		}
		c := newBacked(t, 100, s, lru.Backing[int]{Writes: lru.WriteBehind, FlushInterval: time.Hour})
		for i := range 20 {
			require.NoError(t, c.Set(bg, i, i))
		}
		flushed := make(chan error, 1)
		go func() { flushed <- c.Flush(bg) }()
		synctest.Wait()
		assert.ErrorIs(t, c.Close(timeoutCtx(t, time.Second)), context.DeadlineExceeded)
		synctest.Wait()
		select {
		case err := <-flushed:
			assert.EqualError(t, err, "lru: unsaved keys: 20: lru: cache is closed")
			assert.ErrorIs(t, err, lru.ErrClosed)
		default:
			t.Error("Flush is still blocked")
		}
		s.beforeCall = nil
		assertClose(t, c)
		assert.Len(t, s.values, 20)
	})
}

// Hung saves delay other saves by at most the save timeout.
func TestHungSavesDoNotStarveOtherKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r errorRecorder
		s := newFakeStore(t, nil)
		s.allowOverlap = true
		c := newBacked(t, 100, s, lru.Backing[int]{Writes: lru.WriteBehind, OnError: r.onError})
		hang := testkit.Misbehave(t, testkit.Hangs, nil)
		s.beforeCall = func(_ context.Context, op string, key int) error {
			if key < 8 {
				return hang()
			}
			return nil
		}
		for key := range 8 {
			require.NoError(t, c.Set(bg, key, key))
		}
		time.Sleep(2 * time.Second)
		for key := 8; key < 1000; key++ {
			require.NoError(t, c.Set(timeoutCtx(t, 2*time.Minute), key, key))
		}
		time.Sleep(2 * time.Minute)
		for key := 8; key < 1000; key++ {
			_, ok := s.get(key)
			require.True(t, ok, "key %d", key)
		}
		assert.GreaterOrEqual(t, c.Stats().SaveErrors, uint64(8))
		assert.GreaterOrEqual(t, len(r.all()), 8)
		_ = c.Close(timeoutCtx(t, time.Second))
	})
}

// stuckStore blocks saves of keys below 200 until release is closed.
type stuckStore struct {
	lru.Store[int, int]
	release chan struct{}
	saved   atomic.Bool // whether key 200 has been saved
}

func (s *stuckStore) Save(_ context.Context, key, _ int) error {
	if key < 200 {
		<-s.release
	}
	s.saved.Store(key == 200)
	return nil
}

// Even a large number of hung saves delays the save of a healthy key only briefly.
func TestManyHungSaves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &stuckStore{release: make(chan struct{})}
		c := newBacked(t, 1000, s, lru.Backing[int]{Writes: lru.WriteBehind})
		for key := range 201 {
			require.NoError(t, c.Set(bg, key, key))
		}
		start := time.Now()
		for !s.saved.Load() {
			time.Sleep(time.Second)
		}
		assert.Less(t, time.Since(start), 30*time.Second)
		close(s.release)
		assertClose(t, c)
	})
}

// newSlowRowCache returns a write-behind cache with a one-second SaveTimeout. Its store takes 20 ms
// per written row and ignores cancellation. The counter holds the number of rows written.
func newSlowRowCache(t *testing.T) (*lru.Backed[int, int], *fakeStore, *atomic.Int64) {
	rows := new(atomic.Int64)
	s := newFakeStore(t, nil)
	s.allowOverlap = true
	s.beforeCall = func(context.Context, string, int) error {
		rows.Add(1)
		time.Sleep(20 * time.Millisecond)
		return nil
	}
	return newBacked(t, 1000, fakeBatchStore{s}, lru.Backing[int]{Writes: lru.WriteBehind, SaveTimeout: time.Second}), s, rows
}

// A batch starts neither its remaining deletions nor its SaveAll after the timeout.
func TestTimedOutBatchStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s, _ := newSlowRowCache(t)
		for key := range 250 {
			require.NoError(t, c.Delete(bg, key))
		}
		require.NoError(t, c.Set(bg, 250, 1))
		require.ErrorIs(t, c.Flush(bg), lru.ErrTimeout)
		time.Sleep(3 * time.Second) // the retries finish, but 250 deletions in a row would not
		require.NoError(t, c.Set(bg, 249, 7))
		require.NoError(t, c.Set(bg, 250, 8))
		assertClose(t, c)
		time.Sleep(time.Minute)
		assert.Equal(t, map[int]int{249: 7, 250: 8}, s.values)
	})
}

func TestDeletesShareBatchDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s, _ := newSlowRowCache(t)
		var left []time.Duration
		s.latency = 100 * time.Millisecond
		s.beforeCall = func(ctx context.Context, _ string, _ int) error {
			deadline, _ := ctx.Deadline()
			left = append(left, time.Until(deadline))
			return nil
		}
		require.NoError(t, c.Delete(bg, 1))
		require.NoError(t, c.Delete(bg, 2))
		assertClose(t, c)
		assert.Equal(t, []time.Duration{900 * time.Millisecond, 800 * time.Millisecond}, left)
	})
}

// A timed-out batch is retried once, and saved a third time only if the late call fails.
func TestLateBatchSaveCount(t *testing.T) {
	for name, test := range map[string]struct {
		keys, saves int
		fails       bool
	}{
		"succeeds":                 {250, 2, false},
		"fails after the retries":  {250, 3, true},
		"fails during the retries": {100, 3, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, s, rows := newSlowRowCache(t)
			writeRow := s.beforeCall
			s.beforeCall = func(ctx context.Context, op string, key int) error {
				if test.fails && ctx.Err() != nil {
					time.Sleep(time.Duration(test.keys)*20*time.Millisecond - time.Second)
					return ctx.Err()
				}
				return writeRow(ctx, op, key)
			}
			for key := range test.keys {
				require.NoError(t, c.Set(bg, key, key))
			}
			time.Sleep(10 * time.Minute)
			assert.Greater(t, int(rows.Load()), (test.saves-1)*test.keys, name)
			assert.LessOrEqual(t, int(rows.Load()), test.saves*test.keys, name)
			assert.Zero(t, c.Stats().Dirty, name)
			assertClose(t, c)
			time.Sleep(time.Minute)
		})
	}
}

func TestGetBeforeLateSaveReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s, _ := newSlowRowCache(t)
		var started atomic.Bool
		s.beforeCall = func(context.Context, string, int) error {
			if !started.Swap(true) {
				time.Sleep(time.Minute)
			}
			return nil
		}
		require.NoError(t, c.Set(bg, 1, 1))
		require.ErrorIs(t, c.Flush(bg), lru.ErrTimeout)
		require.NoError(t, c.Set(bg, 1, 2))
		require.NoError(t, c.Flush(bg))

		s.put(1, 1) // the first save commits
		c.Invalidate(1)
		assertGet(t, c, 1, 1)
		time.Sleep(2 * time.Minute)
		assertGet(t, c, 1, 2)
		assertClose(t, c)
	})
}

// The flush timer must not fire in a loop if an outage pause ends while all workers are busy.
// Such a loop would stop virtual time, and Close would never return.
func TestOutagePauseWithBusyWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeStore(t, nil)
		s.latency = 1100 * time.Millisecond
		s.beforeCall = func(context.Context, string, int) error { return errDown }
		c := newBacked(t, 100, s, lru.Backing[int]{Writes: lru.WriteBehind})
		for key := range 16 {
			require.NoError(t, c.Set(bg, key, key))
		}
		assert.ErrorIs(t, c.Close(timeoutCtx(t, 3*time.Second)), errDown)
	})
}

// This follows "Transactions and replicas" in docs/lru/database.md, with one write being saved and
// another pending when the transaction is due.
func TestTransactionWithWriteBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeStore(t, map[int]int{1: 0})
		s.latency = time.Second
		c := newBacked(t, 10, s, lru.Backing[int]{Writes: lru.WriteBehind, FlushInterval: time.Second})
		addToRow(t, c, 1, 1)
		time.Sleep(1500 * time.Millisecond)
		addToRow(t, c, 1, 10)

		require.NoError(t, c.Flush(bg))
		row, _ := s.get(1)
		s.put(1, row+100) // the transaction
		c.Invalidate(1)

		addToRow(t, c, 1, 1000)
		assertClose(t, c)
		assert.Equal(t, map[int]int{1: 1111}, s.values)
	})
}

// A write-behind save sees the context values of the last write, even though that context has been
// canceled.
func TestWriteBehindKeepsContextValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var seen eventRecorder
		var calls []string
		s := newFakeStore(t, nil)
		s.beforeCall = func(ctx context.Context, op string, _ int) error {
			calls = append(calls, fmt.Sprint(op, " ", ctx.Value(traceKey{})))
			assert.Equal(t, "lru call context", fmt.Sprint(ctx), "fmt must not read the fields")
			return ctx.Err()
		}
		c := newBacked(t, 100, fakeBatchStore{s}, lru.Backing[int]{Writes: lru.WriteBehind}, lru.WithObserver(seen.observe))
		write := func(parent string, key int) {
			ctx, done := traced(parent)
			defer done()
			if key < 0 {
				require.NoError(t, c.Delete(ctx, key))
			} else {
				require.NoError(t, c.Set(ctx, key, 0))
			}
		}
		write("a", 1)
		write("b", 1)
		require.NoError(t, c.Flush(bg))
		write("c", 2)
		write("d", -1)
		write("c", 3)
		assertClose(t, c)
		assert.Equal(t, []string{"save b", "delete d", "saveall c", "saveall c"}, calls)
		assert.Equal(t, []string{"b {Save 1 0s <nil> true}", "<nil> {SaveAll 3 0s <nil> true}"}, seen.take())
	})
}
