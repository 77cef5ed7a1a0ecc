//go:build unix

package postgres_test

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"testing"

	"github.com/distkit/distkit/examples/service/postgres"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"
)

// commitGate uses an advisory lock to pause the commit of any transaction that changed a table.
type commitGate struct {
	t    *testing.T
	conn *pgx.Conn
}

func newCommitGate(t *testing.T, db *pgxpool.Pool, table string) *commitGate {
	conn, err := pgx.ConnectConfig(t.Context(), db.Config().ConnConfig)
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close(context.Background()) })
	g := &commitGate{t, conn}
	g.exec(`
		CREATE FUNCTION wait_for_gate() RETURNS trigger LANGUAGE plpgsql AS $$
		BEGIN
			PERFORM pg_advisory_xact_lock_shared(1);
			RETURN NULL;
		END $$;
		CREATE CONSTRAINT TRIGGER gate AFTER INSERT OR UPDATE ON ` + table + `
		INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION wait_for_gate()`)
	return g
}

func (g *commitGate) exec(sql string) {
	_, err := g.conn.Exec(g.t.Context(), sql)
	require.NoError(g.t, err)
}

// hold pauses commits until the call to release.
func (g *commitGate) hold() { g.exec("SELECT pg_advisory_lock(1)") }

// release lets the paused commits proceed, and waits until they have finished.
func (g *commitGate) release() {
	g.exec("SELECT pg_advisory_unlock(1); SELECT pg_advisory_xact_lock(1)")
}

// awaitBlocked waits until n transactions are blocked, either by the gate or by a row lock.
func (g *commitGate) awaitBlocked(n int) {
	postgres.Eventually(g.t, "the transactions are blocked", func() bool {
		var blocked int
		require.NoError(g.t, g.conn.QueryRow(g.t.Context(), "SELECT count(*) FROM pg_locks WHERE NOT granted").Scan(&blocked))
		return blocked == n
	})
}

// cancelDuringCommit cancels write while it commits, then calls read, which can cache the old data,
// and then lets the commit take effect. The writer's pool must use dropCancelRequests.
func (g *commitGate) cancelDuringCommit(write func(context.Context) error, read func()) {
	ctx, cancel := context.WithCancel(g.t.Context())
	defer cancel()
	g.hold()
	done := make(chan error, 1)
	go func() { done <- write(ctx) }()
	g.awaitBlocked(1)
	cancel()
	require.ErrorIs(g.t, <-done, context.Canceled)
	read()
	g.release()
}

// dropCancelRequests keeps pgx's cancel requests from reaching the server. A real commit ignores them
// while it waits for the disk, but one that waits for a commitGate would abort.
func dropCancelRequests(config *pgx.ConnConfig) {
	dial := config.DialFunc
	config.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return cancelDropper{conn}, nil
	}
}

type cancelDropper struct{ net.Conn }

func (c cancelDropper) Write(message []byte) (int, error) {
	const cancelRequestCode = 80877102 // follows the message's length
	if len(message) >= 8 && binary.BigEndian.Uint32(message[4:]) == cancelRequestCode {
		return 0, errors.New("dropped a cancel request")
	}
	return c.Conn.Write(message)
}
