//go:build unix

package postgres

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"regexp"
	"strconv"
	"syscall"
	"testing"
	"time"
	"uuid"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"
)

// patience bounds waits for events that take well under a second on an idle machine.
const patience = time.Minute

// server is a PostgreSQL server that listens only on a Unix socket in its temporary directory.
type server struct {
	bin, dir string
	owner    *syscall.Credential // nil unless the tests run as root, which PostgreSQL rejects
	process  *exec.Cmd
	input    io.Closer // closing it stops the server
	schemas  int
}

// lookPath finds a server program, or skips the test.
func lookPath(t *testing.T, name string) string {
	program, err := exec.LookPath(name)
	if err != nil && os.Getenv("SERVICE_POSTGRES") != "required" {
		t.Skip("requires a server: ", err)
	}
	require.NoError(t, err)
	return program
}

// shared is the server that all tests use, one at a time. The first one starts it.
var shared *server

func TestMain(m *testing.M) {
	defer func() {
		if shared != nil {
			shared.crash()
			os.RemoveAll(shared.dir)
		}
	}()
	m.Run()
}

// sharedServer returns the running server, or skips the test if PostgreSQL is not installed.
func sharedServer(t *testing.T) *server {
	program := lookPath(t, "postgres")
	if shared == nil {
		// t.TempDir is too long for a socket's path, and only its owner can enter its parent.
		shared = &server{bin: filepath.Dir(must(filepath.EvalSymlinks(program))), dir: must(os.MkdirTemp("", "pg"))}
		shared.init(t)
	}
	if shared.process == nil {
		shared.start(t)
	}
	return shared
}

// init creates the data directory.
func (s *server) init(t *testing.T) {
	if os.Geteuid() == 0 {
		nobody := must(user.Lookup("nobody"))
		uid, gid := must(strconv.Atoi(nobody.Uid)), must(strconv.Atoi(nobody.Gid))
		s.owner = &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
		require.NoError(t, os.Chown(s.dir, uid, gid))
	}
	out, err := s.command(filepath.Join(s.bin, "initdb"), "-D", "data", "-U", "test", "-A", "trust", "-E", "UTF8", "--no-locale", "--no-sync").CombinedOutput()
	require.NoError(t, err, "%s", out)
}

func (s *server) command(program string, args ...string) *exec.Cmd {
	cmd := exec.Command(program, args...)
	cmd.Dir = s.dir
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: s.owner}
	return cmd
}

// start runs the server and waits until it accepts connections. It disables fsync, which only matters
// if the whole machine crashes.
func (s *server) start(t *testing.T) {
	// The shell stops the server when its input closes, which also happens if the tests panic.
	s.process = s.command("sh", "-c", `"$0" -D data -k "$1" -p 5432 -h '' -F 2>> log & read x; kill -QUIT $!; wait`, filepath.Join(s.bin, "postgres"), s.dir)
	s.input = must(s.process.StdinPipe())
	require.NoError(t, s.process.Start())
	defer func() {
		if t.Failed() {
			t.Logf("server log:\n%s", must(os.ReadFile(filepath.Join(s.dir, "log"))))
		}
	}()
	eventually(t, "the server accepts connections", func() bool {
		conn, err := pgx.Connect(t.Context(), s.dsn())
		return err == nil && conn.Close(t.Context()) == nil
	})
}

// crash stops the server without a checkpoint, and drops its connections.
func (s *server) crash() {
	if s.process != nil {
		s.input.Close()
		_ = s.process.Wait() // fails if the server had already exited
		s.process = nil
	}
}

func (s *server) dsn() string {
	return fmt.Sprintf("host='%s' port=5432 user=test dbname=postgres sslmode=disable", s.dir)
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
	db := &database{t: t, dsn: s.dsn() + " search_path=" + schema}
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
