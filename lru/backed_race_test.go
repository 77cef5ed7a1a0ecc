package lru_test

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Once GetMany has waited for its first key, the other keys' stale values are already due. Starting
// timers for them crashes the race detector in a synctest bubble, so run this test with -race.
func TestConcurrentGetManyWithStaleValuesDue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeStore(t, nil)
		c := newBacked(t, 1000, fakeBatchStore{s}, lru.Backing[int]{StaleIfError: time.Hour, StaleAfter: time.Second}, lru.WithTTL(time.Minute))
		var keys []int
		for key := range 200 {
			require.NoError(t, c.Set(bg, key, key))
			keys = append(keys, key)
		}
		s.latency = 2 * time.Second

		for range 10 {
			time.Sleep(2 * time.Minute)
			start := time.Now()
			var group sync.WaitGroup
			for range 16 {
				group.Go(func() {
					got, err := c.GetMany(bg, keys)
					assert.NoError(t, err)
					assert.Len(t, got, len(keys))
				})
			}
			group.Wait()
			assert.Equal(t, time.Second, time.Since(start))
		}
		time.Sleep(s.latency)
		assertClose(t, c)
	})
}
