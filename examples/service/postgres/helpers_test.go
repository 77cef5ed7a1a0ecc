//go:build unix

package postgres_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/distkit/distkit/lru"
	"github.com/distkit/distkit/lru/redislru"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// connect returns a pool of four connections.
func connect(t *testing.T, dsn string, configure ...func(*pgx.ConnConfig)) *pgxpool.Pool {
	config, err := pgxpool.ParseConfig(dsn + " pool_max_conns=4")
	require.NoError(t, err)
	for _, f := range configure {
		f(config.ConnConfig)
	}
	db, err := pgxpool.NewWithConfig(context.Background(), config)
	require.NoError(t, err)
	t.Cleanup(db.Close)
	return db
}

func connectRedis(t *testing.T, redisAddr string) *redis.Client {
	client := redis.NewClient(&redis.Options{Addr: redisAddr})
	t.Cleanup(func() { assert.NoError(t, client.Close()) })
	return client
}

// runExample runs an Example on the given database, and returns its output.
func runExample(t *testing.T, dsn string, example func()) string {
	t.Setenv("DATABASE_URL", dsn)
	file, err := os.Create(filepath.Join(t.TempDir(), "stdout"))
	require.NoError(t, err)
	defer file.Close()

	stdout := os.Stdout
	defer func() { os.Stdout = stdout }()
	os.Stdout = file
	example()

	output, err := os.ReadFile(file.Name())
	require.NoError(t, err)
	return string(output)
}

// awaitFresh blocks until findStale returns nothing. It waits well past the last repeated invalidation
// of a failed write, but not long enough for a TTL to hide a stale value.
func awaitFresh(t *testing.T, findStale func() []string) {
	t.Helper()
	deadline := time.Now().Add(30 * time.Second)
	for stale := findStale(); len(stale) > 0; stale = findStale() {
		require.True(t, time.Now().Before(deadline), "%d values stay stale, such as %s", len(stale), stale[0])
		time.Sleep(20 * time.Millisecond)
	}
}

// loads returns how many values a cache has loaded, including those from an L2 cache.
func loads(cache any) uint64 {
	if shared, ok := cache.(interface{ Stats() redislru.Stats }); ok {
		return shared.Stats().Local.Loads
	}
	return cache.(interface{ Stats() lru.Stats }).Stats().Loads
}

// healthyRedis returns options that keep a busy machine from looking like a Redis outage, which would
// cause additional loads.
func healthyRedis() []redislru.Option {
	return []redislru.Option{redislru.WithTimeout(time.Minute), redislru.WithMaxStaleness(time.Minute)}
}
