package lru_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/sleep"
	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/assert"
)

// cancelModes maps each context error to a function that returns a context that fails with that
// error after the given duration.
var cancelModes = map[error]func(*testing.T, time.Duration) context.Context{
	context.DeadlineExceeded: func(t *testing.T, d time.Duration) context.Context { return timeoutCtx(t, d) },
	context.Canceled: func(t *testing.T, d time.Duration) context.Context {
		ctx, cancel := context.WithCancel(timeoutCtx(t, time.Hour))
		time.AfterFunc(d, cancel)
		return ctx
	},
}

// slowCommitStore simulates a database whose writes commit after a delay. As with pgx, a write
// returns as soon as its context is done, but the commit still completes.
type slowCommitStore struct {
	*fakeStore
	flush time.Duration
}

func (c slowCommitStore) commit(ctx context.Context, write func() error) error {
	done := make(chan error, 1)
	time.AfterFunc(c.flush, func() { done <- write() })
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (c slowCommitStore) Save(ctx context.Context, key, value int) error {
	return c.commit(ctx, func() error { return c.fakeStore.Save(bg, key, value) })
}

func (c slowCommitStore) Delete(ctx context.Context, key int) error {
	return c.commit(ctx, func() error { return c.fakeStore.Delete(bg, key) })
}

func TestWriteCanceledDuringCommit(t *testing.T) {
	const timeout = 10 * time.Millisecond
	writes := map[int]func(context.Context, *lru.Backed[int, int]) error{
		11: func(ctx context.Context, c *lru.Backed[int, int]) error { return c.Set(ctx, 1, 11) },
		-1: func(ctx context.Context, c *lru.Backed[int, int]) error { return c.Delete(ctx, 1) },
	}
	for wantErr, newCtx := range cancelModes {
		for _, mode := range []lru.WriteMode{lru.WriteThrough, lru.WriteAround} {
			for want, write := range writes {
				t.Run(fmt.Sprint(wantErr, "/", mode, "/", want), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						s := slowCommitStore{newFakeStore(t, map[int]int{1: 10}), 50 * time.Millisecond}
						c := newBacked(t, 10, s, lru.Backing[int]{Writes: mode})
						start := time.Now()
						assert.Equal(t, wantErr, write(newCtx(t, timeout), c))
						assert.Equal(t, timeout, time.Since(start), "the caller must not wait for the commit")

						assertGet(t, c, 1, 10)
						time.Sleep(101 * time.Millisecond)
						assertGet(t, c, 1, want)
					})
				})
			}
		}
	}
}

func TestSaveInheritsCancellation(t *testing.T) {
	for wantErr, newCtx := range cancelModes {
		for _, timeout := range []time.Duration{time.Second, 0} {
			synctest.Test(t, func(t *testing.T) {
				var event lru.Event
				s := newFakeStore(t, nil)
				s.latency = time.Hour
				c := newBacked(t, 10, s, lru.Backing[int]{}, lru.WithObserver(func(_ context.Context, e lru.Event) { event = e }))
				ctx := newCtx(t, timeout)
				synctest.Wait()
				assert.Equal(t, wantErr, c.Set(ctx, 1, 11))
				assertClose(t, c)
				assert.Equal(t, lru.Event{Method: "Save", Keys: 1, Duration: timeout, Err: wantErr}, event)
			})
		}
	}
}

// The first write is canceled while it waits for a connection, and the client's next write goes
// through another server. The canceled write must not land afterward.
func TestCanceledWriteDoesNotOverwriteLaterWrite(t *testing.T) {
	for _, newCtx := range cancelModes {
		synctest.Test(t, func(t *testing.T) {
			s := newFakeStore(t, nil)
			s.latency = 300 * time.Millisecond
			busy := newBacked(t, 10, s, lru.Backing[int]{})
			assert.Error(t, busy.Set(newCtx(t, 50*time.Millisecond), 1, 11))
			s.put(1, 12)
			time.Sleep(time.Minute)
			assertGet(t, busy, 1, 12)
		})
	}
}

func TestBulkWriteStopsOnCancel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeStore(t, nil)
		pool := make(chan struct{}, 4)
		var started atomic.Int64
		s.beforeCall = func(ctx context.Context, _ string, _ int) error {
			select {
			case pool <- struct{}{}:
			case <-ctx.Done():
				return ctx.Err()
			}
			started.Add(1)
			time.Sleep(2 * time.Millisecond)
			<-pool
			return nil
		}
		c := newBacked(t, 10, s, lru.Backing[int]{})
		ctx := cancelModes[context.Canceled](t, 41*time.Millisecond)
		var job sync.WaitGroup
		for key := range 1000 {
			job.Go(func() { _ = c.Set(ctx, key, 1) })
		}
		job.Wait()
		assertClose(t, c)
		assert.EqualValues(t, 21*cap(pool), started.Load())
	})
}

func TestSetRetryAfterHungSave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeStore(t, nil)
		s.beforeCall = func(ctx context.Context, _ string, _ int) error {
			if s.count("save") == 1 {
				<-ctx.Done()
			}
			return ctx.Err()
		}
		c := newBacked(t, 10, s, lru.Backing[int]{})
		assert.Error(t, c.Set(timeoutCtx(t, 200*time.Millisecond), 1, 11))
		assert.NoError(t, c.Set(timeoutCtx(t, 200*time.Millisecond), 1, 11))
	})
}

// The Store simulates a FIFO connection pool at 90% utilization. After a stall, saves whose callers
// have left must not keep the queueing delay above the callers' deadline.
func TestWritesRecoverFromStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rate = 180
		pool := make(chan struct{}, 4)
		resumes := time.Now().Add(time.Second)
		s := newFakeStore(t, nil)
		s.beforeCall = func(ctx context.Context, _ string, _ int) error {
			select {
			case pool <- struct{}{}:
				defer func() { <-pool }()
			case <-ctx.Done():
				return ctx.Err()
			}
			if !sleep.For(ctx, time.Until(resumes)) {
				return ctx.Err()
			}
			time.Sleep(20 * time.Millisecond)
			return nil
		}
		c := newBacked(t, 10, s, lru.Backing[int]{})

		var lastFailure atomic.Int64
		for key := range 10 * rate {
			go func() {
				if c.Set(timeoutCtx(t, 250*time.Millisecond), key, 1) != nil {
					lastFailure.Store(int64(time.Since(resumes)))
				}
			}()
			time.Sleep(time.Second / rate)
		}
		assertClose(t, c)
		assert.Less(t, time.Duration(lastFailure.Load()), time.Second)
	})
}

func TestManyWritesCanceledDuringCommit(t *testing.T) {
	const callers, flush = 60, 20 * time.Millisecond
	for _, newCtx := range cancelModes {
		synctest.Test(t, func(t *testing.T) {
			s := slowCommitStore{newFakeStore(t, nil), flush}
			c := newBacked(t, 1000, s, lru.Backing[int]{})
			for key := range 2 * callers {
				time.Sleep(time.Millisecond)
				s.put(key, 10)
				go func() {
					assert.Error(t, c.Set(newCtx(t, flush/2), key, 11))
					_, _ = c.Get(bg, key) // either value is valid while the write is in flight
				}()
			}
			time.Sleep(200 * time.Millisecond)
			for key := range 2 * callers {
				assertGet(t, c, key, 11)
			}
		})
	}
}

// Readers must not starve when every write misses its deadline and the next write is either already
// queued or starts before a load can finish.
func TestReadsBypassWritesAfterFailure(t *testing.T) {
	const timeout, loadTime = 200 * time.Millisecond, 300 * time.Millisecond
	for _, load := range []struct {
		writers int
		pause   time.Duration
	}{{20, 0}, {1, 0}, {1, loadTime / 2}} {
		synctest.Test(t, func(t *testing.T) {
			s := newFakeStore(t, map[int]int{1: 10})
			s.beforeCall = func(ctx context.Context, op string, _ int) error {
				sleep.For(ctx, map[string]time.Duration{"load": loadTime, "save": time.Hour}[op])
				return ctx.Err()
			}
			c := newBacked(t, 10, s, lru.Backing[int]{})
			var group sync.WaitGroup
			for range load.writers {
				group.Go(func() {
					for range 50 {
						assert.Error(t, c.Set(timeoutCtx(t, timeout), 1, 11))
						time.Sleep(load.pause)
					}
				})
				time.Sleep(timeout / 20)
			}
			for range 20 {
				value, err := c.Get(timeoutCtx(t, 2*(timeout+loadTime)), 1)
				assert.NoError(t, err)
				assert.Equal(t, 10, value)
			}
			group.Wait()
		})
	}
}

// The Store simulates a locked row: every write blocks until its deadline, but loads succeed. A
// successful load between writes must not make readers wait for the next write.
func TestReadsBypassWritesToLockedRow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const timeout = 500 * time.Millisecond
		s := newFakeStore(t, map[int]int{1: 10})
		s.beforeCall = func(ctx context.Context, op string, _ int) error {
			sleep.For(ctx, map[string]time.Duration{"load": 25 * time.Millisecond, "save": time.Hour}[op])
			return ctx.Err()
		}
		c := newBacked(t, 10, s, lru.Backing[int]{})
		assert.Error(t, c.Set(timeoutCtx(t, timeout), 1, 11))
		var group sync.WaitGroup
		group.Go(func() {
			for range 10 {
				time.Sleep(timeout / 2)
				assert.Error(t, c.Set(timeoutCtx(t, timeout), 1, 11))
			}
		})
		for range 700 {
			_, err := c.Get(timeoutCtx(t, timeout/2), 1)
			assert.NoError(t, err)
			time.Sleep(10 * time.Millisecond)
		}
		group.Wait()
	})
}

func TestReadsWaitForWritesAfterRecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeStore(t, map[int]int{1: 10})
		s.latency = 10 * time.Millisecond
		c := newBacked(t, 10, s, lru.Backing[int]{Writes: lru.WriteAround})
		assert.Error(t, c.Set(timeoutCtx(t, time.Millisecond), 1, 11))
		assert.NoError(t, c.Set(bg, 1, 12))
		go func() { assert.NoError(t, c.Set(bg, 1, 13)) }()
		synctest.Wait()
		assertGet(t, c, 1, 13)
		assert.Zero(t, s.count("load"))
	})
}

// slowResponseStore reads a row immediately but takes a second to return it.
type slowResponseStore struct{ slowCommitStore }

func (s slowResponseStore) Load(ctx context.Context, key int) (int, error) {
	defer time.Sleep(time.Second)
	return s.slowCommitStore.Load(ctx, key)
}

func TestLoadOverlappingWriteIsNotCached(t *testing.T) {
	for _, mode := range []lru.WriteMode{lru.WriteThrough, lru.WriteAround} {
		synctest.Test(t, func(t *testing.T) {
			s := newFakeStore(t, map[int]int{1: 10})
			s.latency = 20 * time.Millisecond
			c := newBacked(t, 10, slowResponseStore{slowCommitStore{s, 30 * time.Millisecond}}, lru.Backing[int]{Writes: mode})
			assert.Error(t, c.Set(timeoutCtx(t, time.Millisecond), 1, 10))
			time.Sleep(2 * time.Second) // let the one-second repetition pass so that it cannot mask a bug

			go assertGet(t, c, 1, 11) // the successful Set overtakes this load
			synctest.Wait()
			assert.NoError(t, c.Set(bg, 1, 11))
			go assertGet(t, c, 1, 11) // must not join the earlier load
			time.Sleep(2 * time.Second)
			assertGet(t, c, 1, 11)
		})
	}
}

// The older of two loads reads the row last, after a write has committed but before it has
// returned. Once a reader has seen the new value, later reads must not return the old one.
func TestMonotonicReadsDuringWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeStore(t, map[int]int{1: 10})
		s.beforeCall = func(_ context.Context, op string, _ int) error {
			switch {
			case op == "save" && s.count(op) == 1:
				return errDown
			case op == "save":
				time.Sleep(100 * time.Millisecond)
				s.put(1, 11)
				time.Sleep(500 * time.Millisecond)
			case s.count(op) == 1:
				time.Sleep(300 * time.Millisecond)
			default:
				time.Sleep(20 * time.Millisecond)
			}
			return nil
		}
		c := newBacked(t, 10, s, lru.Backing[int]{})
		assert.Error(t, c.Set(bg, 1, 11))
		var group sync.WaitGroup
		group.Go(func() {
			time.Sleep(150 * time.Millisecond) // by now the first repetition has invalidated the older load
			assertGet(t, c, 1, 10)
		})
		group.Go(func() {
			time.Sleep(160 * time.Millisecond) // both loads are in flight
			assert.NoError(t, c.Set(bg, 1, 11))
		})
		assertGet(t, c, 1, 11)
		assertGet(t, c, 1, 11)
		group.Wait()
	})
}

// A Save that ignores cancellation completes after its caller has left, and the next write to the
// key waits for it.
func TestSaveIgnoringCancellation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeStore(t, map[int]int{1: 10})
		s.beforeCall = func(context.Context, string, int) error {
			time.Sleep(time.Second)
			return nil
		}
		c := newBacked(t, 10, s, lru.Backing[int]{})
		start := time.Now()
		assert.ErrorIs(t, c.Set(timeoutCtx(t, 200*time.Millisecond), 1, 11), context.DeadlineExceeded)
		assert.Equal(t, 300*time.Millisecond, time.Since(start))
		assert.NoError(t, c.Set(bg, 1, 12))
		assert.Equal(t, 2*time.Second, time.Since(start))
		assertGet(t, c, 1, 12)
	})
}
