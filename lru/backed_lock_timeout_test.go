package lru_test

import (
	"context"
	"errors"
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

// Five rows stay locked while a write-behind cache saves others at 80% of a four-connection pool's
// capacity. With a dedicated pool and a lock timeout, misses stay fast and Close saves every other row.
func TestWriteBehindWithLockTimeout(t *testing.T) {
	const poolSize, lockedRows, rows, queryTime = 4, 5, 2000, 100 * time.Millisecond
	run := func(dedicatedPool bool, lockTimeout time.Duration) (miss time.Duration, saved int64) {
		synctest.Test(t, func(t *testing.T) {
			pools := map[string]chan struct{}{"load": make(chan struct{}, poolSize)}
			pools["save"] = pools["load"]
			if dedicatedPool {
				pools["save"] = make(chan struct{}, poolSize)
			}
			var saves atomic.Int64
			s := newFakeStore(t, map[int]int{rows: 1})
			s.beforeCall = func(ctx context.Context, op string, key int) error {
				select {
				case pools[op] <- struct{}{}:
					defer func() { <-pools[op] }()
				case <-ctx.Done():
					return ctx.Err()
				}
				if key < lockedRows {
					sleep.For(ctx, lockTimeout)
					return errors.New("lock timeout")
				}
				if sleep.For(ctx, queryTime) && op == "save" {
					saves.Add(1)
				}
				return ctx.Err()
			}
			c, err := lru.NewBacked(10_000, s, lru.Backing[int]{Writes: lru.WriteBehind})
			require.NoError(t, err)
			var reader sync.WaitGroup
			for key := range rows {
				require.NoError(t, c.Set(t.Context(), key, 1))
				time.Sleep(queryTime / poolSize * 5 / 4)
				if key == rows/4 {
					reader.Go(func() {
						start := time.Now()
						assertGet(t, c, rows, 1)
						miss = time.Since(start)
					})
				}
			}
			reader.Wait()
			assert.Error(t, c.Close(timeoutCtx(t, 5*time.Second)), "the locked rows cannot be saved")
			saved = saves.Load()
		})
		return miss, saved
	}

	const dedicated, shared = true, false
	for _, lockTimeout := range []time.Duration{100 * time.Millisecond, time.Second} {
		miss, saved := run(dedicated, lockTimeout)
		assert.Equal(t, queryTime, miss, "lock timeout of %v", lockTimeout)
		assert.EqualValues(t, rows-lockedRows, saved, "lock timeout of %v", lockTimeout)
	}

	const mysqlDefault = 50 * time.Second
	miss, _ := run(shared, mysqlDefault)
	assert.Greater(t, miss, 10*time.Second, "a shared pool delays loads")
	_, saved := run(dedicated, mysqlDefault)
	assert.Less(t, saved, int64(rows-lockedRows), "a dedicated pool alone does not protect saves")
}
