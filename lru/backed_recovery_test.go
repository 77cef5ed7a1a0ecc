package lru_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/sleep"
	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Hot keys need more refreshes than the workers can do. A second outage interrupts the recovery from
// the first, and afterward no value may stay frozen.
func TestRefreshRecoversUnderLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		second := func() int { return int(time.Since(start) / time.Second) }
		var refreshing atomic.Bool
		var mu sync.Mutex
		var running, peak int
		count := func(delta int) {
			mu.Lock()
			defer mu.Unlock()
			running += delta
			peak = max(peak, running)
		}
		store := lru.ReadOnly(func(context.Context, int) (int, error) {
			if !refreshing.Load() {
				return 0, nil
			}
			count(1)
			defer count(-1)
			time.Sleep(500 * time.Millisecond)
			if s := second(); s >= 10 && s < 13 || s >= 20 && s < 23 {
				return 0, errDown
			}
			return second(), nil
		})
		c := newBacked(t, 1000, store, lru.Backing[int]{RefreshAhead: time.Second})
		oldest := 0
		for second() < 80 {
			oldest = second()
			for key := range 200 {
				loadedAt, err := c.Get(t.Context(), key)
				require.NoError(t, err)
				oldest = min(oldest, loadedAt)
			}
			refreshing.Store(true)
			time.Sleep(time.Second)
		}
		assertClose(t, c)
		assert.Less(t, second()-oldest, 12, "age of the stalest value, in seconds")
		assert.Equal(t, 16, peak)
	})
}

// Each hung load holds a database connection, so a busy cache retries locked rows one at a time. A
// row that failed quickly must not wait for them.
func TestRefreshBesideLockedRows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const keys, lockedRows = 200, 20
		var version, hung, failures atomic.Int64
		var locked atomic.Bool
		store := lru.ReadOnly(func(ctx context.Context, key int) (int, error) {
			if version.Load() == 0 {
				return 0, nil
			}
			if key < lockedRows && locked.Load() {
				hung.Add(1)
				defer hung.Add(-1)
				sleep.For(ctx, 20*time.Second)
				return 0, errDown
			}
			time.Sleep(500 * time.Millisecond)
			if failures.Add(-1) >= 0 {
				return 0, errDown
			}
			return int(version.Load()), nil
		})
		c := newBacked(t, 1000, store, lru.Backing[int]{RefreshAhead: time.Second})
		// read reads all keys once per second, and returns the number that were outdated in the end.
		read := func(seconds int) (outdated int) {
			for range seconds {
				time.Sleep(time.Second)
				outdated = 0
				for key := range keys {
					if must(c.Get(t.Context(), key)) < int(version.Load()) {
						outdated++
					}
				}
			}
			return outdated
		}

		read(1)
		locked.Store(true)
		version.Add(1)
		read(40)
		failures.Store(30)
		version.Add(1)
		assert.Equal(t, lockedRows, read(15))
		assert.EqualValues(t, 1, hung.Load())
		locked.Store(false)
		assert.Zero(t, read(40))
		assertClose(t, c)
	})
}
