package lru_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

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
