package lru_test

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/testkit"
	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// GetMany loads all keys that nobody is loading yet in one call, and waits for the loads
// of the others.
func TestGetManySharesLoads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeStore(t, map[int]int{1: 10, 2: 20, 3: 30, 4: 40, 5: 50})
		s.takes = time.Second
		c := newBacked(t, 100, fakeBatchStore{s}, lru.Backing[int]{Writes: lru.WriteBehind, FlushInterval: time.Hour})
		wants(t, c, 1, 10)
		require.NoError(t, c.Set(bg, 6, 60))
		require.NoError(t, c.Delete(bg, 5))
		c.Invalidate(6)
		s.calls()
		var group sync.WaitGroup
		group.Go(func() { wants(t, c, 2, 20) })
		synctest.Wait()
		group.Go(func() {
			got, err := c.GetMany(bg, []int{1, 2, 3, 4, 5, 6, 7, 3})
			assert.NoError(t, err)
			assert.Equal(t, map[int]int{1: 10, 2: 20, 3: 30, 4: 40, 6: 60}, got)
		})
		synctest.Wait()
		group.Go(func() { wants(t, c, 3, 30) })
		group.Go(func() { wants(t, c, 7, -1) })
		group.Go(func() {
			got, err := c.GetMany(bg, []int{4, 7})
			assert.NoError(t, err)
			assert.Equal(t, map[int]int{4: 40}, got)
		})
		group.Wait()
		assert.Equal(t, []string{"load [2]", "loadall [3 4 7]"}, s.calls())
		got, err := c.GetMany(bg, nil)
		assert.NoError(t, err)
		assert.Empty(t, got)
		closes(t, c)
	})
}

// Many stores load in batches but do not save so, or the other way round.
func TestEachBatchMethodIsUsedWithoutTheOther(t *testing.T) {
	type loader interface {
		lru.Store[int, int]
		LoadAll(context.Context, []int) (map[int]int, error)
	}
	type saver interface {
		lru.Store[int, int]
		SaveAll(context.Context, map[int]int) error
	}
	s := newFakeStore(t, map[int]int{1: 10, 2: 20})
	c := newBacked(t, 100, struct{ loader }{fakeBatchStore{s}}, lru.Backing[int]{})
	got, err := c.GetMany(bg, []int{1, 2})
	require.NoError(t, err)
	assert.Equal(t, map[int]int{1: 10, 2: 20}, got)
	assert.Equal(t, []string{"loadall [1 2]"}, s.calls())
	closes(t, c)

	c = newBacked(t, 100, struct{ saver }{fakeBatchStore{s}}, lru.Backing[int]{Writes: lru.WriteBehind, FlushInterval: time.Hour})
	require.NoError(t, c.Set(bg, 1, 11))
	require.NoError(t, c.Set(bg, 2, 21))
	closes(t, c)
	assert.Regexp(t, `^\[saveall \[(1 2|2 1)]]$`, s.calls())
}

// Without LoadAll, GetMany runs a limited number of loads at a time.
func TestGetManyByLoads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeStore(t, nil)
		var at, maxLoads atomic.Int64
		s.meddle = func(context.Context, string, int) error {
			maxLoads.Store(max(maxLoads.Load(), at.Add(1)))
			time.Sleep(time.Second)
			at.Add(-1)
			return nil
		}
		var keys []int
		for i := range 100 {
			keys = append(keys, i)
			s.put(i, i)
		}
		c := newBacked(t, 100, s, lru.Backing[int]{})
		begun := time.Now()
		got, err := c.GetMany(bg, keys)
		assert.NoError(t, err)
		assert.Len(t, got, 100)
		assert.Equal(t, 7*time.Second, time.Since(begun))
		assert.EqualValues(t, 16, maxLoads.Load())
		assert.EqualValues(t, 100, c.Stats().Loads)
		closes(t, c)
	})
}

func TestGetManyFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeStore(t, map[int]int{1: 10, 2: 20})
		s.meddle = func(_ context.Context, _ string, key int) error {
			switch key {
			case 3:
				return errDown
			case 4:
				runtime.Goexit()
			case 5:
				panic("oh")
			}
			return nil
		}
		c := newBacked(t, 100, s, lru.Backing[int]{})
		got, err := c.GetMany(bg, []int{1, 3, 2})
		assert.Equal(t, errDown, err)
		assert.Equal(t, map[int]int{1: 10, 2: 20}, got, "what can be got is")
		assert.Panics(t, func() { _, _ = c.GetMany(bg, []int{1, 5, 2}) })
		closes(t, c)

		c = newBacked(t, 100, fakeBatchStore{s}, lru.Backing[int]{})
		wants(t, c, 1, 10)
		got, err = c.GetMany(bg, []int{1, 3, 2})
		assert.Equal(t, errDown, err)
		assert.Equal(t, map[int]int{1: 10, 2: 20}, got, "the halves are loaded again")
		assert.Panics(t, func() { _, _ = c.GetMany(bg, []int{1, 5, 2}) })
		var group sync.WaitGroup
		group.Go(func() {
			_, _ = c.GetMany(bg, []int{4, 2})
			t.Error("the Store ended the goroutine")
		})
		group.Wait()
		wants(t, c, 2, 20)
		closes(t, c)
	})
}

// When the caller of GetMany gives up, its loads are canceled as soon as nobody else
// waits for one of them.
func TestGetManyGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeStore(t, map[int]int{1: 10, 2: 20, 3: 30})
		wants3 := 20 * time.Second
		s.meddle = func(ctx context.Context, _ string, key int) error {
			select {
			case <-ctx.Done():
				return ctx.Err()
			case <-time.After(wants3):
				return nil
			}
		}
		c := newBacked(t, 100, fakeBatchStore{s}, lru.Backing[int]{})
		wants3 = 0
		wants(t, c, 3, 30)
		wants3 = 20 * time.Second
		begun := time.Now()
		var group sync.WaitGroup
		group.Go(func() {
			got, err := c.GetMany(within(t, time.Second), []int{1, 2, 3})
			assert.Equal(t, context.DeadlineExceeded, err)
			assert.Equal(t, map[int]int{3: 30}, got)
			assert.Equal(t, time.Second, time.Since(begun))
		})
		synctest.Wait()
		group.Go(func() {
			_, err := c.Get(within(t, 2*time.Second), 2)
			assert.Equal(t, context.DeadlineExceeded, err)
		})
		group.Wait()
		synctest.Wait()
		assert.EqualValues(t, 3, c.Stats().Loads, "the loads have ended")
		assert.Equal(t, 2*time.Second, time.Since(begun))

		// The loads continue as long as somebody waits for one of them.
		group.Go(func() {
			_, err := c.GetMany(within(t, time.Second), []int{1, 2})
			assert.True(t, errors.Is(err, context.DeadlineExceeded))
		})
		synctest.Wait()
		wants(t, c, 2, 20)
		group.Wait()
		closes(t, c)
	})
}

// If a write of one key fails while a batch is loaded, this key is loaded again.
func TestGetManyOvertaken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeStore(t, map[int]int{1: 10, 2: 20})
		s.takes = time.Second
		c := newBacked(t, 100, fakeBatchStore{s}, lru.Backing[int]{})
		var group sync.WaitGroup
		group.Go(func() {
			got, err := c.GetMany(bg, []int{1, 2})
			assert.NoError(t, err)
			assert.Equal(t, map[int]int{1: 11, 2: 20}, got)
		})
		time.Sleep(time.Second / 2)
		s.lose = func(string, int) error { return errDown }
		assert.Equal(t, errDown, c.Set(bg, 1, 12))
		s.put(1, 11)
		group.Wait()
		wants(t, c, 1, 11)
		closes(t, c)
	})
}

// While the Store hangs, GetMany waits once for all stale values, not once for each Load.
func TestGetManyServesStaleValuesWhileTheStoreHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeStore(t, nil)
		var keys []int
		for i := range 1000 {
			keys = append(keys, i)
			s.put(i, i)
		}
		c := newBacked(t, 1000, s, lru.Backing[int]{StaleIfError: time.Hour, StaleAfter: time.Second, LoadTimeout: time.Minute}, lru.WithTTL(time.Minute))
		want, err := c.GetMany(bg, keys)
		require.NoError(t, err)
		require.Len(t, want, 1000)
		time.Sleep(2 * time.Minute)
		for i := range keys {
			s.put(i, -i)
		}
		hangs(t, s, "load", 32)
		begun := time.Now()
		got, err := c.GetMany(bg, keys)
		assert.NoError(t, err)
		assert.Equal(t, want, got)
		assert.Equal(t, time.Second, time.Since(begun))

		time.Sleep(2 * time.Minute)
		got, err = c.GetMany(bg, keys)
		assert.NoError(t, err)
		for i := range keys {
			assert.Equal(t, -i, got[i], "the values are loaded in the background")
		}
		closes(t, c)
	})
}

// One key on which the Store hangs does not make GetMany return other stale values.
func TestGetManyWaitsForTheOtherKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeStore(t, nil)
		var keys []int
		for i := range 100 {
			keys = append(keys, i)
			s.put(i, i)
		}
		c := newBacked(t, 1000, s, lru.Backing[int]{StaleIfError: time.Hour, StaleAfter: time.Second}, lru.WithTTL(time.Minute))
		_, err := c.GetMany(bg, keys)
		require.NoError(t, err)
		time.Sleep(2 * time.Minute)
		hang := testkit.Misbehave(t, testkit.Hangs, nil)
		s.meddle = func(_ context.Context, _ string, key int) error {
			if key == 7 {
				return hang()
			}
			time.Sleep(time.Second / 10)
			return nil
		}
		for i := range keys {
			s.put(i, -i)
		}
		begun := time.Now()
		got, err := c.GetMany(bg, keys)
		assert.NoError(t, err)
		assert.Equal(t, time.Second, time.Since(begun))
		for i := range keys {
			want := -i
			if i == 7 {
				want = i
			}
			assert.Equal(t, want, got[i])
		}
		closes(t, c)
	})
}

// One row that LoadAll cannot read does not hold back the others, and a Store that is down gets
// only three calls.
func TestGetManyFindsTheUnreadableRow(t *testing.T) {
	values, keys := map[int]int{}, []int{}
	for i := range 100 {
		values[i] = i
		keys = append(keys, i)
	}
	s := newFakeStore(t, values)
	down := false
	s.meddle = func(_ context.Context, _ string, key int) error {
		if down || key == 37 {
			return errDown
		}
		return nil
	}
	c := newBacked(t, 100, fakeBatchStore{s}, lru.Backing[int]{})
	got, err := c.GetMany(bg, keys)
	assert.Equal(t, errDown, err)
	delete(values, 37)
	assert.Equal(t, values, got)

	c.Clear()
	s.calls()
	down = true
	got, err = c.GetMany(bg, keys)
	assert.Equal(t, errDown, err)
	assert.Empty(t, got)
	assert.Len(t, s.calls(), 3)
	closes(t, c)
}

// Callers of keys that came with one LoadAll get their values although the callbacks of all
// evictions hang.
func TestHungCallbacksDoNotDelayABatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeStore(t, nil)
		hang := testkit.Misbehave(t, testkit.Hangs, nil)
		c := newBacked(t, 20, fakeBatchStore{s}, lru.Backing[int]{}, lru.WithShards(1),
			lru.WithOnEvict(func(int, int, lru.Reason) { _ = hang() }))
		var keys []int
		for key := range 30 {
			s.put(key, key)
			if key < 20 {
				wants(t, c, key, key)
			} else {
				keys = append(keys, key)
			}
		}
		s.takes = time.Second
		begun := time.Now()
		var group sync.WaitGroup
		group.Go(func() {
			got, err := c.GetMany(bg, keys)
			assert.NoError(t, err)
			assert.Len(t, got, len(keys))
		})
		synctest.Wait()
		for _, key := range keys {
			group.Go(func() {
				wants(t, c, key, key)
				assert.Equal(t, time.Second, time.Since(begun), "key %d", key)
			})
		}
		group.Wait()
		assert.Equal(t, 1, s.count("loadall"))
		closes(t, c)
	})
}

// When a LoadAll fails, the callers wait for a slow OnError only briefly, however many keys
// it gets.
func TestSlowOnErrorDoesNotDelayABatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r reported
		s := newFakeStore(t, nil)
		c := newBacked(t, 100, fakeBatchStore{s}, lru.Backing[int]{StaleIfError: time.Hour, OnError: func(key int, err error) {
			time.Sleep(50 * time.Millisecond)
			r.onError(key, err)
		}}, lru.WithTTL(time.Minute))
		var keys []int
		for key := range 40 {
			s.put(key, key)
			keys = append(keys, key)
		}
		must(c.GetMany(bg, keys))
		time.Sleep(time.Minute)
		s.meddle = func(context.Context, string, int) error { return errDown }
		begun := time.Now()
		got, err := c.GetMany(bg, keys)
		assert.NoError(t, err)
		assert.Len(t, got, len(keys))
		assert.LessOrEqual(t, time.Since(begun), 100*time.Millisecond)
		time.Sleep(time.Minute)
		assert.Len(t, r.all(), len(keys))
		closes(t, c)
	})
}

// GetMany waits StaleAfter once, and not for each key whose load hangs. A key that was loaded
// in this time has the new value.
func TestGetManyWaitsOnceForStaleValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeStore(t, nil)
		c := newBacked(t, 100, fakeBatchStore{s}, lru.Backing[int]{StaleIfError: time.Hour, StaleAfter: time.Second}, lru.WithTTL(time.Minute))
		want := map[int]int{}
		var keys []int
		for key := range 41 {
			s.put(key, key)
			want[key] = key
			keys = append(keys, key)
		}
		must(c.GetMany(bg, keys))
		time.Sleep(time.Minute)
		hang := testkit.Misbehave(t, testkit.Hangs, nil)
		s.meddle = func(_ context.Context, _ string, key int) error {
			if key < 40 {
				return hang()
			}
			time.Sleep(time.Second / 2)
			return nil
		}
		s.put(40, 41)
		want[40] = 41
		go func() { _, _ = c.Get(bg, 40) }()
		synctest.Wait()
		begun := time.Now()
		got, err := c.GetMany(bg, keys)
		assert.NoError(t, err)
		assert.Equal(t, want, got)
		assert.Equal(t, time.Second, time.Since(begun))
		_ = c.Close(within(t, time.Second))
	})
}
