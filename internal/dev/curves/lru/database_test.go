package lru

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/curves"
	"github.com/distkit/distkit/internal/sleep"
)

const (
	ms = time.Millisecond

	connections = 4
	queryTime   = 20 * ms
	capacity    = connections * float64(time.Second/queryTime)
)

// database is an lru.Store that uses a database/sql connection pool, which has an unbounded wait
// queue.
type database struct {
	pool  *sql.DB
	world *curves.World
}

func newDatabase(t *testing.T, w *curves.World) database {
	pool := sql.OpenDB(connection{})
	pool.SetMaxOpenConns(connections)
	pool.SetMaxIdleConns(connections)
	t.Cleanup(func() { pool.Close() })
	return database{pool, w}
}

func (db database) exec(ctx context.Context) error {
	defer db.world.Begin()()
	_, err := db.pool.ExecContext(ctx, "")
	return err
}

func (db database) Load(ctx context.Context, key int) (int, error) { return key, db.exec(ctx) }
func (db database) Save(ctx context.Context, _, _ int) error       { return db.exec(ctx) }
func (db database) Delete(ctx context.Context, _ int) error        { return db.exec(ctx) }

// connection is a fake SQL driver. Each statement takes queryTime unless its context is canceled
// first.
type connection struct{}

func (c connection) Connect(context.Context) (driver.Conn, error) { return c, nil }
func (connection) Driver() driver.Driver                          { return nil }
func (connection) Prepare(string) (driver.Stmt, error)            { return nil, errors.ErrUnsupported }

func (connection) Begin() (driver.Tx, error) { return nil, errors.ErrUnsupported }
func (connection) Close() error              { return nil }

func (connection) ExecContext(ctx context.Context, _ string, _ []driver.NamedValue) (driver.Result, error) {
	if !sleep.For(ctx, queryTime) {
		return nil, ctx.Err()
	}
	return driver.ResultNoRows, nil
}
