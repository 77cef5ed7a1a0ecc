package lru_test

import (
	"context"
	"runtime"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/testkit"
	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// trackedStore loads tracked values, and discards what it is given. These tests need the real clock,
// because a synctest bubble has its own timers.
type trackedStore struct {
	testkit.Values
	latency time.Duration
}

func (s *trackedStore) Load(ctx context.Context, _ string) (string, error) {
	return s.NewString(), s.wait(ctx)
}
func (s *trackedStore) Save(ctx context.Context, _, _ string) error { return s.wait(ctx) }
func (s *trackedStore) Delete(context.Context, string) error        { return errDown }

// wait sets its own timeout, as a database client would.
func (s *trackedStore) wait(ctx context.Context) error {
	_, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	time.Sleep(s.latency)
	return nil
}

// A storeUse passes one tracked value per key through a Backed cache.
type storeUse struct {
	backing lru.Backing[string]
	call    func(c *lru.Backed[string, string], s *trackedStore, key string) error
}

func getTwice(c *lru.Backed[string, string], _ *trackedStore, key string) error {
	must(c.Get(bg, key))
	time.Sleep(2 * time.Millisecond)
	_, err := c.Get(bg, key)
	return err
}

func setTracked(c *lru.Backed[string, string], s *trackedStore, key string) error {
	return c.Set(bg, key, s.NewString())
}

var storeUses = map[string]storeUse{
	"load":          {lru.Backing[string]{}, getTwice},
	"refresh":       {lru.Backing[string]{RefreshAhead: time.Millisecond}, getTwice},
	"write-through": {lru.Backing[string]{}, setTracked},
	"write-behind":  {lru.Backing[string]{Writes: lru.WriteBehind, FlushInterval: time.Minute}, setTracked},
}

// run returns a closed cache that has been used for eight keys.
func (u storeUse) run(t *testing.T, s *trackedStore) *lru.Backed[string, string] {
	c := must(lru.NewBacked[string, string](100, s, u.backing))
	var calls sync.WaitGroup
	for i := range 8 {
		calls.Go(func() { assert.NoError(t, u.call(c, s, strconv.Itoa(i))) })
	}
	calls.Wait()
	if u.backing.Writes != lru.WriteBehind {
		require.Error(t, c.Delete(bg, "other")) // schedules repeated invalidations
	}
	require.NoError(t, c.Close(bg))
	return c
}

func TestStoppedTimersReleaseValues(t *testing.T) {
	for name, use := range storeUses {
		t.Run(name, func(t *testing.T) {
			testkit.BusyTimers(t)
			s := &trackedStore{latency: 120 * time.Millisecond} // long enough for a call to get a timer
			c := use.run(t, s)
			require.Equal(t, 8, c.InvalidateFunc(func(string) bool { return true }))
			assert.Zero(t, s.Reachable())
			runtime.KeepAlive(c)
		})
	}
}

func TestDroppedCacheIsCollected(t *testing.T) {
	for name, use := range storeUses {
		t.Run(name, func(t *testing.T) {
			testkit.BusyTimers(t)
			s := new(trackedStore)
			use.run(t, s)
			assert.Zero(t, s.Reachable())
		})
	}
	t.Run("Concurrent", func(t *testing.T) {
		testkit.BusyTimers(t)
		s := new(trackedStore)
		c := must(lru.NewConcurrent[string, string](8, lru.WithTTL(time.Hour), lru.WithOnEvict(func(string, string, lru.Reason) {})))
		for i := range 20 {
			must(c.GetOrLoad(bg, strconv.Itoa(i), s.Load))
			c.Set(strconv.Itoa(-i), s.NewString())
		}
		assert.Zero(t, s.Reachable())
	})
}
