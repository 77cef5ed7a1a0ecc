package lru_test

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/assert"
)

// putIf returns Put if cond is true, and otherwise Keep.
func putIf(cond bool) lru.Action {
	if cond {
		return lru.Put
	}
	return lru.Keep
}

func returning(value int, action lru.Action) func(int, bool) (int, lru.Action) {
	return func(int, bool) (int, lru.Action) { return value, action }
}

func TestActions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for name, c := range timedCaches(t, lru.WithTTL(time.Hour)) {
			c.set(1, 10, 0)
			time.Sleep(time.Minute)
			c.update(1, returning(11, lru.Keep))
			c.update(2, returning(11, lru.Keep))
			left, _ := c.ttl(1)
			assert.Equal(t, 59*time.Minute, left, name)
			assert.False(t, c.get(2), name)

			c.update(1, func(old int, _ bool) (int, lru.Action) {
				assert.Equal(t, 10, old, name)
				return old, lru.Put
			})
			left, _ = c.ttl(1)
			assert.Equal(t, time.Hour, left, name)

			assert.PanicsWithValue(t, "lru: Update function returned Action 3, want Keep, Put or Remove", func() { c.update(1, returning(11, 3)) }, name)
			assert.True(t, c.get(1), name)
			c.update(1, returning(11, lru.Remove))
			assert.False(t, c.get(1), name)
		}
	})
}

func TestKeepSavesNothing(t *testing.T) {
	s := newFakeStore(t, map[int]int{1: 10})
	c := newBacked(t, 10, s, lru.Backing[int]{Writes: lru.WriteBehind})
	assert.Equal(t, 10, must(c.Update(bg, 1, returning(11, lru.Keep))))
	assert.Zero(t, must(c.Update(bg, 2, returning(11, lru.Keep))))
	assertClose(t, c)
	assert.Equal(t, []string{"load [1]", "load [2]"}, s.calls())
}

// Each function runs once, alone among those for its key, while other keys proceed.
func TestUpdatesTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for name, c := range timedCaches(t) {
			start := time.Now()
			var group sync.WaitGroup
			var calls atomic.Int64
			for i := range 20 {
				group.Go(func() {
					c.update(i%2, func(old int, _ bool) (int, lru.Action) {
						calls.Add(1)
						time.Sleep(time.Second)
						return old + 1, lru.Put
					})
				})
			}
			group.Wait()
			assert.Equal(t, 10*time.Second, time.Since(start), name)
			assert.EqualValues(t, 20, calls.Load(), name)
			c.update(0, func(old int, _ bool) (int, lru.Action) {
				assert.Equal(t, 10, old, name)
				return 0, lru.Keep
			})
		}
	})
}
