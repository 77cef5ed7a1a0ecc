//go:build unix

package postgres

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distkit/distkit/lru"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var writeModes = []lru.WriteMode{lru.WriteThrough, lru.WriteAround, lru.WriteBehind}

// busyBacking enables every feature that calls the store in the background or caches an absence.
func busyBacking(mode lru.WriteMode) lru.Backing[Key] {
	b := lru.Backing[Key]{Writes: mode, NegativeTTL: time.Hour, RefreshAhead: 5 * time.Millisecond}
	if mode == lru.WriteBehind {
		b.FlushInterval = 5 * time.Millisecond
		b.MaxSaves = 2
	}
	return b
}

// readAll returns the cache's view of keys. It retries, because a load can fail on a busy machine.
func readAll(t *testing.T, c *lru.Backed[Key, Row], keys []Key) (rows map[Key]Row) {
	eventually(t, "every key loads", func() bool {
		var err error
		rows, err = c.GetMany(t.Context(), keys)
		return err == nil
	})
	return rows
}

const depositSQL = `INSERT INTO accounts (tenant, id, name, balance) VALUES ($1, $2, $1, 1)
	ON CONFLICT (tenant, id) DO UPDATE SET balance = accounts.balance + 1`

// Callers from three tenants update, delete and read rows, and 25% of them give up within 2 ms.
func TestConcurrentCallers(t *testing.T) {
	for _, mode := range writeModes {
		t.Run(mode.String(), func(t *testing.T) {
			db, keys := sharedServer(t).newDatabase(t), testKeys(24)
			const counters = 12 // these keys are never deleted, so their balances count the deposits
			pool := db.pool(4)
			c := newCache(t, Store{pool}, busyBacking(mode), lru.WithTTL(time.Hour))
			require.NoError(t, c.Resize(len(keys)/2)) // so that reads miss

			deposit := func(ctx context.Context, key Key) error {
				if mode == lru.WriteBehind {
					_, err := c.Update(ctx, key, func(row Row, _ bool) (Row, lru.Action) { return Row{key.Tenant, row.Balance + 1}, lru.Put })
					return err
				}
				return c.UpdateStore(ctx, key, func(ctx context.Context) error {
					if err := ctx.Err(); err != nil {
						return err
					}
					_, err := pool.Exec(context.WithoutCancel(ctx), depositSQL, key.Tenant, key.ID)
					return err
				})
			}

			var acknowledged, attempted [counters]atomic.Int64
			var gaveUp atomic.Int64
			call := func(ctx context.Context, rng *rand.Rand) error {
				switch i := rng.IntN(len(keys)); {
				case rng.IntN(3) == 0:
					rows, err := c.GetMany(ctx, keys[i:min(i+6, len(keys))])
					for key, row := range rows {
						assert.Equal(t, key.Tenant, row.Name, "another tenant's row")
					}
					return err
				case i >= counters && rng.IntN(2) == 0:
					return c.Delete(ctx, keys[i])
				default:
					err := deposit(ctx, keys[i])
					if i < counters {
						attempted[i].Add(1)
						if err == nil {
							acknowledged[i].Add(1)
						}
					}
					return err
				}
			}
			var wg sync.WaitGroup
			for seed := range uint64(8) {
				wg.Go(func() {
					rng := rand.New(rand.NewPCG(seed, 0))
					for range 200 {
						timeout := patience
						if rng.IntN(4) == 0 {
							timeout = time.Duration(rng.IntN(4)) * 500 * time.Microsecond
						}
						ctx, cancel := context.WithTimeout(t.Context(), timeout)
						if err := call(ctx, rng); errors.Is(err, context.DeadlineExceeded) {
							gaveUp.Add(1)
						} else {
							assert.NoError(t, err)
						}
						cancel()
						time.Sleep(time.Millisecond) // leave time for refreshes and write-behind saves
					}
				})
			}
			wg.Wait()
			assert.Positive(t, gaveUp.Load())

			eventually(t, "Flush succeeds", func() bool { return c.Flush(t.Context()) == nil })
			eventually(t, "abandoned writes finish", func() bool { return pool.Stat().AcquiredConns() == 0 })
			table := db.rows()
			assert.Equal(t, table, readAll(t, c, keys))
			for i, key := range keys[:counters] {
				assert.GreaterOrEqual(t, table[key].Balance, acknowledged[i].Load(), "lost deposits for key %d", i)
				assert.LessOrEqual(t, table[key].Balance, attempted[i].Load(), "repeated deposits for key %d", i)
			}
		})
	}
}

// The server crashes and restarts while a write-behind cache is being written and read.
func TestRestart(t *testing.T) {
	s := sharedServer(t)
	db, keys := s.newDatabase(t), testKeys(60)
	db.insert(0, keys...)
	written, readOnly := keys[:12], keys[12:]
	// Later saves could hide a lost write in the table itself, so keep a history.
	db.exec("CREATE TABLE history (balance bigint)")
	db.beforeWrite("INSERT INTO history VALUES (NEW.balance)")
	backing := busyBacking(lru.WriteBehind)
	backing.FlushInterval = time.Hour // only Flush saves
	c := newCache(t, Store{db.pool(4)}, backing, lru.WithTTL(time.Hour))

	ctx, stop := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	var acknowledged []int64 // the balances that Flush has saved
	var flushes, failedReads atomic.Int64
	wg.Go(func() {
		for balance := int64(1); ctx.Err() == nil; balance++ {
			for _, key := range written {
				assert.NoError(t, c.Set(t.Context(), key, Row{Balance: balance}))
			}
			if c.Flush(ctx) == nil {
				acknowledged = append(acknowledged, balance)
				flushes.Add(1)
			}
			time.Sleep(time.Millisecond)
		}
	})
	wg.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			c.Invalidate(readOnly[i%len(readOnly)])
			if rows, err := c.GetMany(ctx, keys); err != nil {
				failedReads.Add(1)
			} else if !assert.Len(t, rows, len(keys), "a row counts as missing") {
				return
			}
			time.Sleep(time.Millisecond)
		}
	})
	awaitFlushes := func() {
		before := flushes.Load()
		eventually(t, "Flush succeeds", func() bool { return flushes.Load() > before+10 })
	}

	for range 2 {
		awaitFlushes()
		before := failedReads.Load()
		s.Crash()
		eventually(t, "reads fail", func() bool { return failedReads.Load() > before+10 })
		s.Start(t)
	}
	awaitFlushes()
	stop()
	wg.Wait()
	eventually(t, "the last Flush succeeds", func() bool { return c.Flush(t.Context()) == nil })

	db.admin.Reset() // the old connections are dead
	rows := must(db.admin.Query(t.Context(), "SELECT balance FROM history GROUP BY balance HAVING count(*) >= $1", len(written)))
	assert.Subset(t, must(pgx.CollectRows(rows, pgx.RowTo[int64])), acknowledged)
	assert.Equal(t, db.rows(), readAll(t, c, keys))
}
