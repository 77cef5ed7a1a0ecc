//go:build linux

package drills

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/distkit/distkit/examples/service/postgres"
	_ "github.com/jackc/pgx/v5/stdlib"
)

// table is the example's DurableMap, with errors that quote keys and values, as many programs' do.
type table struct{ postgres.Table }

// openTable opens a node's table, in the schema that has the node's name. It creates both if they are missing.
func openTable(ctx context.Context, dsn, name string) table {
	db := must(sql.Open("pgx", dsn+" password="+secret+" statement_timeout=30s search_path="+name))
	db.SetMaxOpenConns(8)
	db.SetMaxIdleConns(8)
	must(db.ExecContext(ctx, "CREATE SCHEMA IF NOT EXISTS "+name))
	must(db.ExecContext(ctx, "CREATE TABLE IF NOT EXISTS carts (key bytea PRIMARY KEY, value bytea NOT NULL)"))
	return table{postgres.Table{DB: db}}
}

func (t table) Get(ctx context.Context, key string) ([]byte, error) {
	value, err := t.Table.Get(ctx, key)
	if err != nil {
		return nil, fmt.Errorf("get %s: %w", key, err)
	}
	return value, nil
}

func (t table) Set(ctx context.Context, key string, value []byte) error {
	if err := t.Table.Set(ctx, key, value); err != nil {
		return fmt.Errorf("set %s = %s: %w", key, value, err)
	}
	return nil
}

func readRows(ctx context.Context, dsn, name string) map[string]string {
	t, all := openTable(ctx, dsn, name), map[string]string{}
	defer t.DB.Close()
	check(t.Scan(ctx, func(key string, value []byte) { all[key] = string(value) }))
	return all
}

// newer returns the greater value.
func newer(a, b []byte) []byte { return []byte(max(string(a), string(b))) }
