//go:build linux

package drills

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/ring"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

// table is an httpquorum.Store and Index in PostgreSQL. Of two values, the greater one is newer.
type table struct {
	db   *pgxpool.Pool
	name string
	hash func(key string) uint64

	keyLocks [64]sync.Mutex // make a key's tree updates follow the order of its commits
	treeLock sync.Mutex
	tree     *merkle.Tree
}

// openTable creates the table if it is missing, and indexes its rows by their positions in r.
func openTable(ctx context.Context, dsn, name string, r *ring.Ring) *table {
	t := &table{db: must(pgxpool.New(ctx, dsn+" password="+secret)), name: name, hash: r.HashString, tree: must(merkle.NewTree())}
	must(t.db.Exec(ctx, "CREATE TABLE IF NOT EXISTS "+name+" (key text PRIMARY KEY, position bigint UNIQUE, value bytea)"))
	for key, value := range readRows(ctx, t.db, name) {
		t.tree.PutString(key, []byte(value))
	}
	return t
}

func readRows(ctx context.Context, db *pgxpool.Pool, name string) map[string]string {
	all := map[string]string{}
	var key string
	var value []byte
	must(pgx.ForEachRow(must(db.Query(ctx, "SELECT key, value FROM "+name)), []any{&key, &value}, func() error {
		all[key] = string(value)
		return nil
	}))
	return all
}

func (t *table) Get(ctx context.Context, key string) (value []byte, err error) {
	err = t.db.QueryRow(ctx, "SELECT value FROM "+t.name+" WHERE key = $1", key).Scan(&value)
	if err != nil && !errors.Is(err, pgx.ErrNoRows) {
		return nil, fmt.Errorf("get %s: %w", key, err)
	}
	return value, nil
}

func (t *table) Put(ctx context.Context, key string, value []byte) error {
	position := t.hash(key)
	keyLock := &t.keyLocks[position%uint64(len(t.keyLocks))]
	keyLock.Lock()
	defer keyLock.Unlock()
	var stored []byte
	err := t.db.QueryRow(ctx, "INSERT INTO "+t.name+` AS t VALUES ($1, $2, $3)
		ON CONFLICT (key) DO UPDATE SET value = greatest(t.value, $3) RETURNING value`, key, int64(position), value).Scan(&stored)
	if err != nil {
		return fmt.Errorf("put %s = %s: %w", key, value, err)
	}
	t.treeLock.Lock()
	defer t.treeLock.Unlock()
	t.tree.PutString(key, stored)
	return nil
}

func (t *table) Snapshot() *merkle.Tree {
	t.treeLock.Lock()
	defer t.treeLock.Unlock()
	return t.tree.Snapshot()
}

func (t *table) Key(ctx context.Context, position uint64) (key string, ok bool, err error) {
	err = t.db.QueryRow(ctx, "SELECT key FROM "+t.name+" WHERE position = $1", int64(position)).Scan(&key)
	if errors.Is(err, pgx.ErrNoRows) {
		return "", false, nil
	}
	return key, err == nil, err
}
