package migration

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/lru"
	gocache "github.com/patrickmn/go-cache"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// These tests follow the recipe for go-cache's Add and Increment in docs/lru/migration.md.

func addOne(old int, ok bool) (int, lru.Action) {
	if !ok {
		return 0, lru.Keep
	}
	return old + 1, lru.Put
}

// A busy counter must count every increment and expire when go-cache's does.
func TestGoCacheCounter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		theirs, ours := gocache.New(time.Minute, 0), newCache(10, lru.WithTTL(time.Minute))
		for range 10 {
			var callers sync.WaitGroup
			for range 50 {
				callers.Go(func() {
					_ = theirs.Add("1", 0, gocache.DefaultExpiration) // fails if the counter exists
					assert.NoError(t, theirs.Increment("1", 1))

					if _, exists := ours.GetOrSet(1, 0); !exists {
						ours.Renew(1, time.Minute)
					}
					ours.Update(1, addOne)
				})
			}
			callers.Wait()
			require.Equal(t, first(theirs.Get("1")), first(ours.Get(1)))
			time.Sleep(25 * time.Second)
		}
	})
}

// Another caller can be in the middle of an increment when the counter's creator calls Renew.
func TestGoCacheCounterRenewedDuringIncrement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCache(10, lru.WithTTL(time.Minute))
		c.GetOrSet(1, 0)
		renewed := make(chan struct{})
		go c.Update(1, func(old int, ok bool) (int, lru.Action) {
			<-renewed
			return addOne(old, ok)
		})
		synctest.Wait()
		c.Renew(1, time.Minute)
		close(renewed)

		time.Sleep(40 * time.Second)
		assert.Equal(t, 2, first(c.Update(1, addOne)))
		time.Sleep(40 * time.Second)
		assert.False(t, c.Contains(1))
	})
}
