//go:build unix

package postgres

import (
	"context"
	"database/sql"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distkit/distkit/lru"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A cold cache gets 100 reads per second, five times what its pool can serve. Loads keep completing
// only if they stop waiting for a connection while there is still time for the query.
func TestColdStart(t *testing.T) {
	db, keys := sharedServer(t).newDatabase(t), testKeys(400)
	db.insert(0, keys...)
	db.beforeRead("PERFORM pg_sleep(0.1)")
	c := newCache(t, Store{db.pool(2)}, lru.Backing[Key]{})
	readEach := func(keys []Key) (failed int64) {
		var failures atomic.Int64
		var reads sync.WaitGroup
		for _, key := range keys {
			time.Sleep(10 * time.Millisecond)
			reads.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), 2*connWait)
				defer cancel()
				if _, err := c.Get(ctx, key); err != nil {
					failures.Add(1)
				}
			})
		}
		reads.Wait()
		return failures.Load()
	}

	// The pool can serve 80 of these reads. With an unlimited wait, only about the first 10 complete.
	assert.Positive(t, readEach(keys), "the pool should be overloaded")
	assert.Greater(t, c.Len(), 25)

	eventually(t, "a working set of 50 keys is cached", func() bool { return readEach(keys[350:]) == 0 })
}

// Under overload, writes that get a connection just before their timeout would all be interrupted.
func TestWriteStopsWaiting(t *testing.T) {
	store := Store{sharedServer(t).newDatabase(t).pool(1)}
	defer must(store.Pool.Acquire(t.Context())).Release()
	ctx, cancel := context.WithTimeout(t.Context(), writeTimeout)
	defer cancel()
	assert.ErrorContains(t, store.Save(ctx, Key{}, Row{}), "waiting for a connection")
	assert.NoError(t, ctx.Err())
}

// database/sql dials with the load's context, so LoadTimeout must leave time for a new connection.
func TestReconnectThroughSlowDial(t *testing.T) {
	const dial, query = 200 * time.Millisecond, 50 * time.Millisecond
	for _, c := range []struct {
		name       string
		timeout    time.Duration
		reconnects bool
	}{
		{"slightly above the query", 2 * query, false},
		{"five times the dial plus the query", 5 * (dial + query), true},
	} {
		t.Run(c.name, func(t *testing.T) {
			db, key := sharedServer(t).newDatabase(t), testKeys(1)[0]
			db.insert(1, key)
			db.beforeRead("PERFORM pg_sleep(0.05)")
			config := must(pgx.ParseConfig(db.dsn))
			config.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
				select {
				case <-time.After(dial):
				case <-ctx.Done():
				}
				return new(net.Dialer).DialContext(ctx, network, address)
			}
			pool := stdlib.OpenDB(*config)
			defer pool.Close()

			var failures atomic.Int64
			cache := newCache(t, sqlStore{pool: pool}, lru.Backing[Key]{
				LoadTimeout:  c.timeout,
				StaleIfError: time.Hour,
				OnError:      func(Key, error) { failures.Add(1) },
			}, lru.WithTTL(time.Hour))
			require.NoError(t, cache.Set(t.Context(), key, Row{}))
			cache.Expire(key)

			// Callers give up before a dial finishes, but the reload continues without them.
			var row Row
			eventually(t, "the key is reloaded or keeps failing", func() bool {
				ctx, cancel := context.WithTimeout(t.Context(), query)
				defer cancel()
				row = must(cache.Get(ctx, key))
				return row.Balance == 1 || (!c.reconnects && failures.Load() >= 3)
			})
			assert.Equal(t, c.reconnects, row.Balance == 1)
		})
	}
}

// sqlStore loads balances through database/sql, and discards writes.
type sqlStore struct {
	lru.Store[Key, Row]
	pool *sql.DB
}

func (s sqlStore) Load(ctx context.Context, key Key) (row Row, err error) {
	err = s.pool.QueryRowContext(ctx, "SELECT balance FROM accounts WHERE tenant = $1 AND id = $2", key.Tenant, key.ID).Scan(&row.Balance)
	return row, err
}

func (sqlStore) Save(context.Context, Key, Row) error { return nil }
