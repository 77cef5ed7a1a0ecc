package redislru

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// These are the warm-ups in docs/batch.md. Without LoadAll, 1,000 keys take longer to load than the
// default lease lasts, so only smaller batches or a longer lease get them into Redis.
func TestWarmUpWithoutLoadAll(t *testing.T) {
	t.Parallel()
	const latency = 50 * time.Millisecond
	keys := make([]string, 1000)
	for i := range keys {
		keys[i] = fmt.Sprint(i)
	}
	// start returns an empty cache, and a function that checks that every key reached Redis.
	start := func(t *testing.T, opts ...Option) (c *Cache[string, string], check func()) {
		server := startRedis(t)
		db := newTable()
		for _, key := range keys {
			db.rows.Store(key, "row")
		}
		db.afterLoad(func() error {
			time.Sleep(latency)
			return nil
		})
		return open(t, server.client(), db, append(opts, WithSecondLevel(time.Hour))...), func() {
			for _, key := range keys {
				waitForL2(t, server.admin, key)
			}
			// The clock is real, so count the loads instead of timing them.
			assert.EqualValues(t, len(keys), db.loads.Load())
		}
	}

	t.Run("small batches", func(t *testing.T) {
		t.Parallel()
		c, check := start(t)
		ctx := t.Context()
		warmUp := func() error {
			for batch := range slices.Chunk(keys, 100) {
				if _, err := c.GetMany(ctx, batch); err != nil {
					return err
				}
			}
			return nil
		}
		require.NoError(t, warmUp())
		check()
	})
	t.Run("long lease", func(t *testing.T) {
		t.Parallel()
		c, check := start(t, WithLease(30*time.Second))
		_, err := c.GetMany(t.Context(), keys)
		require.NoError(t, err)
		check()
	})
}
