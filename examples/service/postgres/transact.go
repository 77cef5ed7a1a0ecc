package postgres

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

// Transact runs f in a transaction behind an lru.WriteBehind cache, which does not support UpdateStore.
// It then calls invalidate, which must invalidate the keys that f writes. With any other cache, use
// UpdateStore instead.
//
// Before the call, stop writing those keys through the cache, and call Flush until it succeeds. Resume
// only after Transact returns. Otherwise, a save that is based on the old row can silently undo the
// transaction.
//
// The transaction fails unless it commits within writeTimeout.
func (s Store) Transact(ctx context.Context, f func(pgx.Tx) error, invalidate func(context.Context)) error {
	defer invalidate(context.WithoutCancel(ctx)) // even on error, since the commit may have gone through
	return s.write(ctx, func(ctx context.Context, conn *pgxpool.Conn) error { return pgx.BeginFunc(ctx, conn, f) })
}
