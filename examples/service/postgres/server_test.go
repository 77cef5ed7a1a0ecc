//go:build unix

package postgres

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"testing"
	"time"
	"uuid"

	"github.com/distkit/distkit/examples/service/internal/servertest"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"
)

// patience bounds waits for events that take well under a second on an idle machine.
const patience = time.Minute

// server is a PostgreSQL server that has one schema per test.
type server struct {
	*servertest.Postgres
	schemas int
}

// shared is the server that all tests use, one at a time. The first one starts it.
var shared *server

func TestMain(m *testing.M) {
	defer func() {
		if shared != nil {
			shared.Remove()
		}
	}()
	m.Run()
}

// sharedServer returns the running server, or skips the test if PostgreSQL is not installed.
func sharedServer(t *testing.T) *server {
	if shared == nil {
		shared = &server{Postgres: servertest.NewPostgres(t)}
	}
	shared.Start(t)
	return shared
}

// database is a schema with an empty accounts table.
type database struct {
	t     *testing.T
	dsn   string
	admin *pgxpool.Pool // for the test's own queries
}

// newDatabase creates the table from the statement in store.go's comment.
func (s *server) newDatabase(t *testing.T) *database {
	s.schemas++
	schema := fmt.Sprint("test", s.schemas)
	db := &database{t: t, dsn: s.DSN() + " search_path=" + schema}
	db.admin = db.pool(4)
	db.exec("CREATE SCHEMA " + schema)
	db.exec(string(regexp.MustCompile(`CREATE TABLE .*`).Find(must(os.ReadFile("store.go")))))
	return db
}

func (db *database) pool(size int) *pgxpool.Pool {
	pool := must(pgxpool.New(context.Background(), fmt.Sprint(db.dsn, " pool_max_conns=", size)))
	db.t.Cleanup(pool.Close)
	return pool
}

func (db *database) exec(sql string, args ...any) {
	db.t.Helper()
	_, err := db.admin.Exec(db.t.Context(), sql, args...)
	require.NoError(db.t, err)
}

// insert adds a row with the given balance for each key.
func (db *database) insert(balance int64, keys ...Key) {
	for _, key := range keys {
		db.exec("INSERT INTO accounts VALUES ($1, $2, $1, $3)", key.Tenant, key.ID, balance)
	}
}

// rows returns the whole table, without using Store.
func (db *database) rows() map[Key]Row {
	all := map[Key]Row{}
	var key Key
	var row Row
	rows := must(db.admin.Query(db.t.Context(), "SELECT tenant, id, name, balance FROM accounts"))
	must(pgx.ForEachRow(rows, []any{&key.Tenant, &key.ID, &row.Name, &row.Balance}, func() error {
		all[key] = row
		return nil
	}))
	return all
}

// beforeWrite runs a PL/pgSQL statement before each row is inserted or replaced.
func (db *database) beforeWrite(statement string) {
	db.exec(`CREATE FUNCTION hook() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN ` + statement + `; RETURN NEW; END $$;
		CREATE TRIGGER hook BEFORE INSERT ON accounts FOR EACH ROW EXECUTE FUNCTION hook()`)
}

// beforeRead replaces the table with a view that runs a PL/pgSQL statement for each row that is read.
func (db *database) beforeRead(statement string) {
	db.exec(`ALTER TABLE accounts RENAME TO stored;
		CREATE FUNCTION hook(balance bigint) RETURNS bigint STABLE LANGUAGE plpgsql AS $$ BEGIN ` + statement + `; RETURN balance; END $$;
		CREATE VIEW accounts AS SELECT tenant, id, name, hook(balance) AS balance FROM stored`)
}

// testKeys returns n keys. Each ID is used by three tenants.
func testKeys(n int) []Key {
	keys := make([]Key, n)
	for i := range keys {
		keys[i] = Key{fmt.Sprint("tenant/", i%3), uuid.MustParse(fmt.Sprintf("7d444840-9dc0-11d1-b245-%012x", i/3))}
	}
	return keys
}

func eventually(t *testing.T, what string, condition func() bool) {
	t.Helper()
	for deadline := time.Now().Add(patience); !condition(); time.Sleep(5 * time.Millisecond) {
		require.True(t, time.Now().Before(deadline), "timed out waiting until %s", what)
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
