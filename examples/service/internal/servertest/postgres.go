//go:build unix

package servertest

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit/exectest"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Postgres is a PostgreSQL server that listens only on a Unix socket in its temporary directory.
type Postgres struct {
	Dir string // holds the socket, the log and the directory "data"

	bin     string
	owner   *syscall.Credential // nil unless the tests run as root, which PostgreSQL rejects
	process *exec.Cmd
	input   io.Closer // closing it stops the server
}

// NewPostgres creates an empty, stopped server. It can outlive the test, so the caller must call Remove.
func NewPostgres(t *testing.T) *Postgres {
	return newPostgres(t, "initdb", "-U", "test", "-A", "trust", "-E", "UTF8", "--no-locale")
}

// Backup is like NewPostgres, but creates the server from a base backup of s.
func (s *Postgres) Backup(t *testing.T) *Postgres {
	return newPostgres(t, "pg_basebackup", "-d", s.DSN(), "-c", "fast", "-X", "fetch", "--no-manifest")
}

// newPostgres creates a server's data directory with one of the tools next to the postgres program.
func newPostgres(t *testing.T, tool string, args ...string) *Postgres {
	program, err := filepath.EvalSymlinks(exectest.LookPath(t, "postgres"))
	require.NoError(t, err)
	// t.TempDir is too long for a socket's path, and only its owner can enter its parent.
	dir, err := os.MkdirTemp("", "pg")
	require.NoError(t, err)
	s := &Postgres{Dir: dir, bin: filepath.Dir(program)}
	if os.Geteuid() == 0 {
		s.owner = nobody(t)
		require.NoError(t, os.Chown(dir, int(s.owner.Uid), int(s.owner.Gid)))
	}
	out, err := s.command(filepath.Join(s.bin, tool), append(args, "-D", "data", "--no-sync")...).CombinedOutput()
	if err != nil {
		s.Remove()
		t.Fatalf("%s: %v\n%s", tool, err, out)
	}
	return s
}

func nobody(t *testing.T) *syscall.Credential {
	account, err := user.Lookup("nobody")
	require.NoError(t, err)
	uid, err := strconv.Atoi(account.Uid)
	require.NoError(t, err)
	gid, err := strconv.Atoi(account.Gid)
	require.NoError(t, err)
	return &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
}

func (s *Postgres) command(program string, args ...string) *exec.Cmd {
	cmd := exec.Command(program, args...)
	cmd.Dir = s.Dir
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: s.owner}
	return cmd
}

// Start runs the server, unless it is running, and waits until it accepts connections. It disables
// fsync, which only matters if the whole machine crashes.
func (s *Postgres) Start(t *testing.T) {
	if s.process != nil {
		return
	}
	// The shell stops the server, even a paused one, when its input closes, which also happens if the tests panic.
	const script = `"$0" -D data -k "$1" -p 5432 -h '' -F 2>> log & read x; kill -QUIT $!; kill -CONT $!; wait`
	process := s.command("sh", "-c", script, filepath.Join(s.bin, "postgres"), s.Dir)
	input, err := process.StdinPipe()
	require.NoError(t, err)
	require.NoError(t, process.Start())
	s.process, s.input = process, input

	accepts := func() bool {
		conn, err := pgx.Connect(t.Context(), s.DSN())
		return err == nil && conn.Close(t.Context()) == nil
	}
	if !assert.Eventually(t, accepts, time.Minute, 5*time.Millisecond, "the server does not accept connections") {
		log, err := os.ReadFile(filepath.Join(s.Dir, "log"))
		require.NoError(t, err)
		t.Fatalf("server log:\n%s", log)
	}
}

// Crash stops the server without a checkpoint, and drops its connections.
func (s *Postgres) Crash() {
	if s.process != nil {
		s.input.Close()
		_ = s.process.Wait() // fails if the server had already exited
		s.process = nil
	}
}

// Remove stops the server and deletes its directory.
func (s *Postgres) Remove() {
	s.Crash()
	os.RemoveAll(s.Dir)
}

// DSN returns the server's connection string.
func (s *Postgres) DSN() string {
	return fmt.Sprintf("host='%s' port=5432 user=test dbname=postgres sslmode=disable", s.Dir)
}
