// Package postgres is a complete lru.BatchStore for PostgreSQL, for use with lru.NewBacked or
// redislru.New. To adapt it to your table, copy this file and change Row and the SQL.
package postgres

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/distkit/distkit/lru"
	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
)

// Row is the cached value.
type Row struct {
	Name    string
	Balance int64
}

// fields and values list the columns in the same order as loadSQL and saveSQL.
func (r *Row) fields() []any { return []any{&r.Name, &r.Balance} }
func (r *Row) values() []any { return []any{r.Name, r.Balance} }

// The statements use this table:
//
//	CREATE TABLE accounts (tenant text, id uuid, name text NOT NULL, balance bigint NOT NULL, PRIMARY KEY (tenant, id))
const (
	loadSQL = `SELECT k.position, a.name, a.balance
		FROM unnest($1::text[], $2::uuid[]) WITH ORDINALITY AS k (tenant, id, position)
		JOIN accounts a USING (tenant, id)`
	saveSQL = `INSERT INTO accounts (tenant, id, name, balance) VALUES ($1, $2, $3, $4)
		ON CONFLICT (tenant, id) DO UPDATE SET name = excluded.name, balance = excluded.balance`
	deleteSQL = `DELETE FROM accounts WHERE tenant = $1 AND id = $2`
)

const (
	connWait     = 250 * time.Millisecond // at most half of the callers' timeout and of LoadTimeout
	lockTimeout  = "100ms"                // suits lru.WriteBehind; in other modes, allow for your transactions
	writeTimeout = 10 * time.Second       // must be less than SaveTimeout or redislru.WithStoreTimeout
)

// Key identifies a row. It includes the tenant because a batch mixes several callers' keys.
type Key struct {
	Tenant string
	ID     uuid.UUID // parsed, so that every spelling of an ID is the same key
}

// ParseKey returns the key for a tenant and an ID that may come from a request.
func ParseKey(tenant, id string) (Key, error) {
	if !utf8.ValidString(tenant) || strings.Contains(tenant, "\x00") { // would fail a whole batch
		return Key{}, fmt.Errorf("tenant is %.100q, want UTF-8 text without NUL bytes", tenant)
	}
	parsed, err := uuid.Parse(id)
	if err != nil {
		return Key{}, fmt.Errorf("ID is %.100q, want a UUID", id)
	}
	return Key{strings.Clone(tenant), parsed}, nil // fiber reuses its strings
}

// MarshalText returns the key's name in Redis. Only redislru needs it.
func (k Key) MarshalText() ([]byte, error) { return []byte(k.ID.String() + "/" + k.Tenant), nil }

// UnmarshalText is the inverse of MarshalText.
func (k *Key) UnmarshalText(text []byte) (err error) {
	id, tenant, _ := strings.Cut(string(text), "/")
	*k, err = ParseKey(tenant, id)
	return err
}

func compareKeys(a, b Key) int {
	return cmp.Or(cmp.Compare(a.Tenant, b.Tenant), bytes.Compare(a.ID[:], b.ID[:]))
}

// Store reads and writes the table. With lru.WriteBehind, set MaxSaves below the pool's size.
type Store struct {
	Pool *pgxpool.Pool // connects to the primary, since a replica can lag
}

var _ lru.BatchStore[Key, Row] = Store{}

// Load returns the row for key, or lru.ErrNotFound.
func (s Store) Load(ctx context.Context, key Key) (Row, error) {
	found, err := s.LoadAll(ctx, []Key{key})
	row, ok := found[key]
	if err == nil && !ok {
		err = lru.ErrNotFound
	}
	return row, err
}

// LoadAll returns the rows that exist, indexed by the keys as given.
func (s Store) LoadAll(ctx context.Context, keys []Key) (map[Key]Row, error) {
	// Give up while there is still time for the query, or an overloaded cache may never fill.
	wait, cancel := context.WithTimeout(ctx, connWait)
	defer cancel()
	conn, err := s.Pool.Acquire(wait)
	if err != nil {
		return nil, fmt.Errorf("waiting for a connection: %w", err)
	}
	defer conn.Release()

	tenants, ids := make([]string, len(keys)), make([]string, len(keys))
	for i, key := range keys {
		tenants[i], ids[i] = key.Tenant, key.ID.String()
	}
	found := make(map[Key]Row, len(keys))
	var position int
	var row Row
	rows, _ := conn.Query(ctx, loadSQL, tenants, ids) // ForEachRow returns any error
	_, err = pgx.ForEachRow(rows, append([]any{&position}, row.fields()...), func() error {
		found[keys[position-1]] = row
		row = Row{} // so that rows share no slices or maps
		return nil
	})
	return found, err
}

// Save inserts or replaces a row.
func (s Store) Save(ctx context.Context, key Key, row Row) error {
	return s.SaveAll(ctx, map[Key]Row{key: row})
}

// SaveAll inserts or replaces rows. It locks them in key order, so that batches cannot deadlock.
func (s Store) SaveAll(ctx context.Context, rows map[Key]Row) error {
	batch := newBatch()
	for _, key := range slices.SortedFunc(maps.Keys(rows), compareKeys) {
		row := rows[key]
		batch.Queue(saveSQL, append([]any{key.Tenant, key.ID}, row.values()...)...)
	}
	err := s.commit(ctx, batch)
	if len(rows) > 1 && isRowError(err) {
		// Save the other rows now. The cache's retries would take about 25 s to separate them.
		err = nil
		for key, row := range rows {
			err = cmp.Or(s.Save(ctx, key, row), err)
		}
	}
	return err
}

// isRowError reports whether err is due to invalid data, a violated constraint or a lock timeout.
func isRowError(err error) bool {
	var e *pgconn.PgError
	return errors.As(err, &e) && (strings.HasPrefix(e.Code, "22") || strings.HasPrefix(e.Code, "23") || e.Code == "55P03")
}

// Delete removes a row if it exists.
func (s Store) Delete(ctx context.Context, key Key) error {
	batch := newBatch()
	batch.Queue(deleteSQL, key.Tenant, key.ID)
	return s.commit(ctx, batch)
}

// Transact runs f in a transaction that bypasses the cache, and then calls invalidate, which must
// invalidate the keys that f writes. The transaction fails unless it commits within writeTimeout.
// With lru.WriteBehind, first stop writing those keys and call Flush.
func (s Store) Transact(ctx context.Context, f func(pgx.Tx) error, invalidate func(context.Context)) error {
	defer invalidate(context.WithoutCancel(ctx)) // even on error, since the commit may have gone through
	return s.write(ctx, func(ctx context.Context, conn *pgxpool.Conn) error { return pgx.BeginFunc(ctx, conn, f) })
}

// newBatch returns a batch with a lock timeout. PostgreSQL runs a batch as one transaction.
func newBatch() *pgx.Batch {
	batch := new(pgx.Batch)
	batch.Queue(`SELECT set_config('lock_timeout', $1, true)`, lockTimeout)
	return batch
}

func (s Store) commit(ctx context.Context, batch *pgx.Batch) error {
	return s.write(ctx, func(ctx context.Context, conn *pgxpool.Conn) error { return conn.SendBatch(ctx, batch).Close() })
}

// write waits for a connection until ctx is done, and then runs f regardless of cancellation. An
// interrupted write could otherwise commit after a later write or an invalidation.
func (s Store) write(ctx context.Context, f func(context.Context, *pgxpool.Conn) error) error {
	detached, cancel := context.WithTimeout(context.WithoutCancel(ctx), writeTimeout) // includes the wait, like SaveTimeout
	defer cancel()
	return s.Pool.AcquireFunc(ctx, func(conn *pgxpool.Conn) error { return f(detached, conn) })
}
