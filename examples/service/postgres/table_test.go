//go:build unix

package postgres

import (
	"context"
	"database/sql"
	"os"
	"regexp"
	"testing"
	"time"

	"github.com/distkit/distkit/quorum/httpquorum"
	"github.com/distkit/distkit/ring"
	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"
)

// newTable creates the table from the statement in table.go's comment.
func newTable(t *testing.T, settings string) (*database, Table) {
	db := sharedServer(t).newDatabase(t)
	db.exec(string(regexp.MustCompile(`CREATE TABLE .*`).Find(must(os.ReadFile("table.go")))))
	table := Table{must(sql.Open("pgx", db.dsn+" "+settings))}
	t.Cleanup(func() { table.DB.Close() })
	return db, table
}

func openReplica(t *testing.T, table Table) *httpquorum.IndexedStore {
	greater := func(a, b []byte) ([]byte, error) { return []byte(max(string(a), string(b))), nil }
	return must(httpquorum.NewIndexedStore(t.Context(), table, new(ring.Live), greater))
}

func TestTable(t *testing.T) {
	_, table := newTable(t, "statement_timeout=30s idle_in_transaction_session_timeout=30s")
	ctx, store := t.Context(), openReplica(t, table)
	keys := []string{"", "cart", "\x00\xff", `\x41`, "A"}
	for _, key := range keys {
		require.Nil(t, must(store.Get(ctx, key)))
		for _, version := range []string{"1", "3", "2"} {
			require.NoError(t, store.Put(ctx, key, []byte(version+key)))
		}
		require.Equal(t, "3"+key, string(must(store.Get(ctx, key))))
	}
	must(store.Update(ctx, "cart", func([]byte) ([]byte, error) { return nil, nil }))
	require.Nil(t, must(table.Get(ctx, "cart")))

	restarted := openReplica(t, table).Snapshot()
	require.Equal(t, len(keys)-1, restarted.Len())
	require.True(t, restarted.Equal(store.Snapshot()))
}

func TestTableStatementTimeout(t *testing.T) {
	db, table := newTable(t, "statement_timeout=1s")
	ctx, store := t.Context(), openReplica(t, table)
	require.NoError(t, store.Put(ctx, "cart", []byte("1")))
	blocker := must(db.admin.Begin(ctx))
	must(blocker.Exec(ctx, "SELECT FROM carts FOR UPDATE"))
	require.ErrorContains(t, store.Put(ctx, "cart", []byte("2")), "statement timeout")
	require.NoError(t, blocker.Rollback(ctx))

	require.NoError(t, store.Put(ctx, "cart", []byte("1")))
	require.True(t, openReplica(t, table).Snapshot().Equal(store.Snapshot()))
}

// A node must restart even if reading its table takes longer than statement_timeout.
func TestTableSlowScan(t *testing.T) {
	db, table := newTable(t, "statement_timeout=1s")
	table.DB.SetMaxOpenConns(1) // so that the last query reuses Scan's connection
	db.exec(`INSERT INTO carts VALUES ('cart', '1');
		ALTER TABLE carts RENAME TO stored;
		CREATE VIEW carts AS SELECT key, value FROM stored, pg_sleep(1.5)`)
	require.Equal(t, 1, openReplica(t, table).Snapshot().Len())

	var timeout string
	require.NoError(t, table.DB.QueryRowContext(t.Context(), "SHOW statement_timeout").Scan(&timeout))
	require.Equal(t, "1s", timeout, "Set still needs the timeout")

	db.exec(`CREATE OR REPLACE VIEW carts AS SELECT key, value FROM stored, pg_sleep(30)`)
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	require.Error(t, table.Scan(ctx, func(string, []byte) {}))
}
