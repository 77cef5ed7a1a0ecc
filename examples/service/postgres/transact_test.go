//go:build unix

package postgres

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit/exectest"
	"github.com/distkit/distkit/lru"
	"github.com/distkit/distkit/lru/redislru"
	"github.com/jackc/pgx/v5"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// newSharedCache returns a redislru cache with its own client, like one in another process.
func newSharedCache(t *testing.T, redisAddr string, store lru.Store[Key, Row]) *redislru.Cache[Key, Row] {
	client := redis.NewClient(&redis.Options{Addr: redisAddr})
	t.Cleanup(func() { assert.NoError(t, client.Close()) })
	c := must(redislru.New(client, "accounts", 1000, store,
		redislru.WithSecondLevel(time.Hour), redislru.WithNegativeTTL(time.Hour), redislru.WithTTL(time.Hour)))
	t.Cleanup(func() { assert.NoError(t, c.Close(context.Background())) })
	return c
}

// Two caches see a committed transaction, and never an open or rolled-back one.
func TestTransact(t *testing.T) {
	s := sharedServer(t)
	db, redisAddr, key := s.newDatabase(t), exectest.StartRedis(t).Addr, testKeys(1)[0]
	store := Store{db.pool(4)}
	a, b := newSharedCache(t, redisAddr, store), newSharedCache(t, redisAddr, Store{db.pool(4)})
	require.NoError(t, a.Set(t.Context(), key, Row{Balance: 100}))

	const rolledBack = -1
	awaitBalance := func(want int64) {
		for _, c := range []*redislru.Cache[Key, Row]{a, b} {
			eventually(t, "the cache has the committed balance", func() bool {
				row, err := c.Get(t.Context(), key)
				require.NotEqualValues(t, rolledBack, row.Balance)
				return err == nil && row.Balance == want
			})
		}
	}
	invalidate := func(ctx context.Context) {
		assert.NoError(t, ctx.Err())
		_ = a.Invalidate(ctx, key) // retried in the background
	}
	// setBalance has both caches reload the row while the transaction is open, and then calls finish.
	setBalance := func(ctx context.Context, old, balance int64, finish func() error) error {
		return store.Transact(ctx, func(tx pgx.Tx) error {
			must(tx.Exec(ctx, "UPDATE accounts SET balance = $1", balance))
			invalidate(ctx)
			_ = b.Invalidate(ctx, key)
			awaitBalance(old)
			return finish()
		}, invalidate)
	}

	errAbort := errors.New("insufficient funds")
	assert.ErrorIs(t, setBalance(t.Context(), 100, rolledBack, func() error { return errAbort }), errAbort)
	awaitBalance(100)

	require.NoError(t, setBalance(t.Context(), 100, 70, func() error { return nil }))
	awaitBalance(70)

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	require.NoError(t, setBalance(ctx, 70, 40, func() error {
		cancel() // the caller gives up just before the commit
		return nil
	}))
	awaitBalance(40)
}

// A transaction that reports an error may still have committed.
func TestTransactWithLostReply(t *testing.T) {
	db, key := sharedServer(t).newDatabase(t), testKeys(1)[0]
	store := Store{db.pool(2)}
	c := newCache(t, store, lru.Backing[Key]{})
	require.NoError(t, c.Set(t.Context(), key, Row{Balance: 100}))

	err := store.Transact(t.Context(), func(tx pgx.Tx) error {
		must(tx.Exec(t.Context(), "UPDATE accounts SET balance = 70; COMMIT"))
		return tx.Conn().PgConn().Conn().Close()
	}, func(context.Context) { c.Invalidate(key) })
	assert.Error(t, err)
	assert.Equal(t, map[Key]Row{key: {Balance: 70}}, readAll(t, c, []Key{key}))
}
