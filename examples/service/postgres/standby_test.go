//go:build unix

package postgres

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
)

// startStandby starts a standby from a base backup of s. It never connects to s, so it lags behind by
// every later write.
func (s *server) startStandby(t *testing.T) *server {
	standby := &server{bin: s.bin, dir: must(os.MkdirTemp("", "pg")), owner: s.owner}
	t.Cleanup(func() {
		standby.crash()
		os.RemoveAll(standby.dir)
	})
	if s.owner != nil {
		require.NoError(t, os.Chown(standby.dir, int(s.owner.Uid), int(s.owner.Gid)))
	}
	backup := standby.command(filepath.Join(s.bin, "pg_basebackup"), "-d", s.dsn(), "-D", "data", "-c", "fast", "-X", "fetch", "--no-sync", "--no-manifest")
	out, err := backup.CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.NoError(t, os.WriteFile(filepath.Join(standby.dir, "data", "standby.signal"), nil, 0o644))
	standby.start(t)
	return standby
}

// promote turns a running standby into a primary.
func (s *server) promote(t *testing.T) {
	conn := must(pgx.Connect(t.Context(), s.dsn()))
	defer conn.Close(t.Context())
	var promoted bool
	require.NoError(t, conn.QueryRow(t.Context(), "SELECT pg_promote()").Scan(&promoted))
	require.True(t, promoted, "the standby was not promoted")
}
