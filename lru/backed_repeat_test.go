package lru_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/testkit"
	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/assert"
)

// refusing returns a fakeStore with the keys 1 and 2, whose writes end with the result of fail.
func refusing(t *testing.T, fail func(context.Context) error) *fakeStore {
	s := newFakeStore(t, map[int]int{1: 10, 2: 20})
	s.meddle = func(ctx context.Context, op string, _ int) error {
		if op == "load" {
			return nil
		}
		return fail(ctx)
	}
	return s
}

func refuse(context.Context) error { return errDown }

// drops caches key 1, and returns the times at which it is gone during the next 15 seconds.
func drops(t *testing.T, c *lru.Backed[int, int]) (times []time.Duration) {
	const step = 50 * time.Millisecond
	for passed := step; passed < 15*time.Second; passed += step {
		_, err := c.Get(bg, 1)
		assert.NoError(t, err)
		time.Sleep(step)
		synctest.Wait()
		if _, ok := c.Peek(1); !ok {
			times = append(times, passed)
		}
	}
	return times
}

var threeRepetitions = []time.Duration{100 * time.Millisecond, time.Second, 10 * time.Second}

// None of these caches is closed, so each bubble also shows that no goroutine is left waiting.
func TestAFailedWriteIsInvalidatedThreeTimesMore(t *testing.T) {
	for name, fail := range map[string]func(context.Context) error{
		"an error": refuse,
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
						c := newBacked(t, 10, refusing(t, fail), lru.Backing[int]{Writes: mode})
						func() {
							defer func() { _ = recover() }()
							_, err := c.Update(bg, 1, func(int, bool) (int, bool) { return 11, !deletes })
							assert.Error(t, err)
						}()
						synctest.Wait()
						assert.Equal(t, threeRepetitions, drops(t, c))
					})
				})
			}
		}
	}
}

func TestASaveThatFailsLongAfterItsTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := refusing(t, func(context.Context) error {
			time.Sleep(time.Minute)
			return errDown
		})
		c := newBacked(t, 10, s, lru.Backing[int]{SaveTimeout: time.Second})
		assert.ErrorIs(t, c.Set(bg, 1, 11), lru.ErrTimeout)
		time.Sleep(59 * time.Second)
		synctest.Wait()
		assert.Equal(t, threeRepetitions, drops(t, c))
	})
}

func TestFailuresWithoutRepetitions(t *testing.T) {
	for name, write := range map[string]func(*testing.T) *lru.Backed[int, int]{
		"ErrNotFound": func(t *testing.T) *lru.Backed[int, int] {
			c := newBacked(t, 10, refusing(t, func(context.Context) error { return lru.ErrNotFound }), lru.Backing[int]{})
			assert.ErrorIs(t, c.Set(bg, 1, 11), lru.ErrNotFound)
			assert.NoError(t, c.Delete(bg, 1))
			return c
		},
		"ReadOnly": func(t *testing.T) *lru.Backed[int, int] {
			c := newBacked(t, 10, lru.ReadOnly(refusing(t, refuse).Load), lru.Backing[int]{})
			assert.ErrorIs(t, c.Set(bg, 1, 11), lru.ErrReadOnly)
			return c
		},
		"a write that leaves the queue": func(t *testing.T) *lru.Backed[int, int] {
			s := newFakeStore(t, nil)
			s.takes = time.Second
			c := newBacked(t, 10, s, lru.Backing[int]{})
			go func() { assert.NoError(t, c.Set(bg, 1, 11)) }()
			synctest.Wait()
			assert.Error(t, c.Set(within(t, time.Millisecond), 1, 12))
			return c
		},
		"WriteBehind": func(t *testing.T) *lru.Backed[int, int] {
			c := newBacked(t, 10, refusing(t, refuse), lru.Backing[int]{Writes: lru.WriteBehind})
			t.Cleanup(func() { assert.Error(t, c.Close(within(t, 0))) })
			assert.NoError(t, c.Set(bg, 1, 11))
			assert.Error(t, c.Flush(bg))
			return c
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := write(t)
				assert.Empty(t, drops(t, c))
				assert.Equal(t, 1, c.Len())
			})
		})
	}
}

func TestACommitThatStalls(t *testing.T) {
	for stall, visible := range map[time.Duration]time.Duration{900 * time.Millisecond: time.Second, 3 * time.Second: 10 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			c := newBacked(t, 10, committing{newFakeStore(t, map[int]int{1: 10}), stall}, lru.Backing[int]{})
			assert.Error(t, c.Set(within(t, time.Millisecond), 1, 11))
			time.Sleep(stall - 2*time.Millisecond)
			wants(t, c, 1, 10)
			time.Sleep(visible - stall + 3*time.Millisecond)
			wants(t, c, 1, 11)
		})
	}
}

func TestARepetitionKeepsTheStaleValue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := refusing(t, refuse)
		c := newBacked(t, 10, s, lru.Backing[int]{StaleIfError: time.Hour}, lru.WithTTL(time.Hour))
		assert.Error(t, c.Set(bg, 1, 11))
		wants(t, c, 1, 10)
		s.meddle = func(context.Context, string, int) error { return errDown }
		time.Sleep(time.Minute)
		wants(t, c, 1, 10)
		assert.EqualValues(t, 1, c.Stats().StaleAnswers)
	})
}

// A snapshot after Close must not carry the old value into the next process.
func TestCloseMakesTheLastRepetition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newBacked(t, 10, refusing(t, refuse), lru.Backing[int]{})
		assert.Error(t, c.Set(bg, 1, 11))
		wants(t, c, 1, 10)
		wants(t, c, 2, 20)
		begun := time.Now()
		closes(t, c)
		assert.Zero(t, time.Since(begun))
		_, ok := c.Peek(1)
		assert.False(t, ok)
		assert.Equal(t, 1, c.Len())
	})
}

func TestAnEvictionCallbackMisbehavesInARepetition(t *testing.T) {
	for _, how := range []testkit.Misbehavior{testkit.Hangs, testkit.Panics} {
		synctest.Test(t, func(t *testing.T) {
			var errs reported
			misbehave := testkit.Misbehave(t, how, nil)
			onEvict := lru.WithOnEvict(func(int, int, lru.Reason) { _ = misbehave() })
			c := newBacked(t, 10, refusing(t, refuse), lru.Backing[int]{OnError: errs.onError}, onEvict)
			for key := 1; key <= 2; key++ {
				assert.Error(t, c.Set(bg, key, 0))
				wants(t, c, key, 10*key)
			}
			time.Sleep(101 * time.Millisecond)
			assert.Zero(t, c.Len(), "%v", how)
			closes(t, c)
			assert.Len(t, errs.all(), 2, "%v", how)
		})
	}
}
