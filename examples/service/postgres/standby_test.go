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
	standby := &server{Postgres: s.Backup(t)}
	t.Cleanup(standby.Remove)
	require.NoError(t, os.WriteFile(filepath.Join(standby.Dir, "data", "standby.signal"), nil, 0o644))
	standby.Start(t)
	return standby
}

// promote turns a running standby into a primary.
func (s *server) promote(t *testing.T) {
	conn := must(pgx.Connect(t.Context(), s.DSN()))
	defer conn.Close(t.Context())
	var promoted bool
	require.NoError(t, conn.QueryRow(t.Context(), "SELECT pg_promote()").Scan(&promoted))
	require.True(t, promoted, "the standby was not promoted")
}
