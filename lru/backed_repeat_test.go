package lru_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/assert"
)

// newFailingStore returns a fakeStore that contains keys 1 and 2 and whose writes return the result
// of fail.
func newFailingStore(t *testing.T, fail func(context.Context) error) *fakeStore {
	s := newFakeStore(t, map[int]int{1: 10, 2: 20})
	s.beforeCall = func(ctx context.Context, op string, _ int) error {
		if op == "load" {
			return nil
		}
		return fail(ctx)
	}
	return s
}

func failWrite(context.Context) error { return errDown }

// invalidationTimes keeps key 1 loaded for 15 seconds and returns the times at which it was
// invalidated.
func invalidationTimes(t *testing.T, c *lru.Backed[int, int]) (times []time.Duration) {
	const step = 50 * time.Millisecond
	for elapsed := step; elapsed < 15*time.Second; elapsed += step {
		_, err := c.Get(bg, 1)
		assert.NoError(t, err)
		synctest.Sleep(step)
		if _, ok := c.Peek(1); !ok {
			times = append(times, elapsed)
		}
	}
	return times
}

var threeRepetitions = []time.Duration{100 * time.Millisecond, time.Second, 10 * time.Second}

// The caches are deliberately left open, so synctest also verifies that repetitions leave no
// goroutine blocked.
func TestFailedWriteRepeatsInvalidation(t *testing.T) {
	for name, fail := range map[string]func(context.Context) error{
		"an error": failWrite,
		"a timeout": func(ctx context.Context) error {
			<-ctx.Done()
			return ctx.Err()
		},
		"a panic": func(context.Context) error { panic("lost the connection") },
	} {
		for _, mode := range []lru.WriteMode{lru.WriteThrough, lru.WriteAround} {
			for _, deletes := range []bool{false, true} {
				t.Run(fmt.Sprint(name, "/", mode, "/", deletes), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						c := newBacked(t, 10, newFailingStore(t, fail), lru.Backing[int]{Writes: mode})
						func() {
							defer func() { _ = recover() }()
							if deletes {
								assert.Error(t, c.Delete(bg, 1))
							} else {
								assert.Error(t, c.Set(bg, 1, 11))
							}
						}()
						synctest.Wait()
						assert.Equal(t, threeRepetitions, invalidationTimes(t, c))
					})
				})
			}
		}
	}
}

func TestRepetitionsAfterLateSaveFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFailingStore(t, func(context.Context) error {
			time.Sleep(time.Minute)
			return errDown
		})
		c := newBacked(t, 10, s, lru.Backing[int]{SaveTimeout: time.Second})
		assert.ErrorIs(t, c.Set(bg, 1, 11), lru.ErrTimeout)
		synctest.Sleep(59 * time.Second)
		assert.Equal(t, threeRepetitions, invalidationTimes(t, c))
	})
}

func TestFailuresWithoutRepetitions(t *testing.T) {
	for name, write := range map[string]func(*testing.T) *lru.Backed[int, int]{
		"ErrNotFound": func(t *testing.T) *lru.Backed[int, int] {
			c := newBacked(t, 10, newFailingStore(t, func(context.Context) error { return lru.ErrNotFound }), lru.Backing[int]{})
			assert.ErrorIs(t, c.Set(bg, 1, 11), lru.ErrNotFound)
			assert.NoError(t, c.Delete(bg, 1))
			return c
		},
		"ReadOnly": func(t *testing.T) *lru.Backed[int, int] {
			c := newBacked(t, 10, lru.ReadOnly(newFailingStore(t, failWrite).Load), lru.Backing[int]{})
			assert.ErrorIs(t, c.Set(bg, 1, 11), lru.ErrReadOnly)
			return c
		},
		"a write that leaves the queue": func(t *testing.T) *lru.Backed[int, int] {
			s := newFakeStore(t, nil)
			s.latency = time.Second
			c := newBacked(t, 10, s, lru.Backing[int]{})
			go func() { assert.NoError(t, c.Set(bg, 1, 11)) }()
			synctest.Wait()
			assert.Error(t, c.Set(timeoutCtx(t, time.Millisecond), 1, 12))
			return c
		},
		"WriteBehind": func(t *testing.T) *lru.Backed[int, int] {
			c := newBacked(t, 10, newFailingStore(t, failWrite), lru.Backing[int]{Writes: lru.WriteBehind})
			t.Cleanup(func() { assert.Error(t, c.Close(timeoutCtx(t, 0))) })
			assert.NoError(t, c.Set(bg, 1, 11))
			assert.Error(t, c.Flush(bg))
			return c
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := write(t)
				assert.Empty(t, invalidationTimes(t, c))
				assert.Equal(t, 1, c.Len())
			})
		})
	}
}

func TestStalledCommitBecomesVisible(t *testing.T) {
	for stall, visible := range map[time.Duration]time.Duration{900 * time.Millisecond: time.Second, 3 * time.Second: 10 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			c := newBacked(t, 10, slowCommitStore{newFakeStore(t, map[int]int{1: 10}), stall}, lru.Backing[int]{})
			assert.Error(t, c.Set(timeoutCtx(t, time.Millisecond), 1, 11))
			time.Sleep(stall - 2*time.Millisecond)
			assertGet(t, c, 1, 10)
			time.Sleep(visible - stall + 3*time.Millisecond)
			assertGet(t, c, 1, 11)
		})
	}
}

func TestRepetitionKeepsStaleFallback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFailingStore(t, failWrite)
		c := newBacked(t, 10, s, lru.Backing[int]{StaleIfError: time.Hour}, lru.WithTTL(time.Hour))
		assert.Error(t, c.Set(bg, 1, 11))
		assertGet(t, c, 1, 10)
		s.beforeCall = func(context.Context, string, int) error { return errDown }
		time.Sleep(time.Minute)
		assertGet(t, c, 1, 10)
		assert.EqualValues(t, 1, c.Stats().StaleAnswers)
	})
}

// Close must invalidate keys with pending repetitions, or a snapshot taken afterward could carry an
// outdated value into the next process.
func TestCloseRunsFinalRepetition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newBacked(t, 10, newFailingStore(t, failWrite), lru.Backing[int]{})
		assert.Error(t, c.Set(bg, 1, 11))
		assertGet(t, c, 1, 10)
		assertGet(t, c, 2, 20)
		start := time.Now()
		assertClose(t, c)
		assert.Zero(t, time.Since(start))
		_, ok := c.Peek(1)
		assert.False(t, ok)
		assert.Equal(t, 1, c.Len())
	})
}

func TestRepetitionWithMisbehavingCallback(t *testing.T) {
	for _, how := range []testkit.Misbehavior{testkit.Hangs, testkit.Panics} {
		synctest.Test(t, func(t *testing.T) {
			var errs errorRecorder
			misbehave := testkit.Misbehave(t, how, nil)
			onEvict := lru.WithOnEvict(func(int, int, lru.Reason) { _ = misbehave() })
			c := newBacked(t, 10, newFailingStore(t, failWrite), lru.Backing[int]{OnError: errs.onError}, onEvict)
			for key := 1; key <= 2; key++ {
				assert.Error(t, c.Set(bg, key, 0))
				assertGet(t, c, key, 10*key)
			}
			time.Sleep(101 * time.Millisecond)
			assert.Zero(t, c.Len(), "%v", how)
			assertClose(t, c)
			assert.Len(t, errs.all(), 2, "%v", how)
		})
	}
}
