package lru_test

import (
	"context"
	"maps"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/internal/sleep"
	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// importDB is a write-only database behind a FIFO connection pool.
type importDB struct {
	lru.Store[int, int]
	pool    chan struct{}
	latency time.Duration

	mu   sync.Mutex
	rows map[int]int
}

func (db *importDB) Save(ctx context.Context, key, value int) error {
	return db.SaveAll(ctx, map[int]int{key: value})
}

func (db *importDB) SaveAll(ctx context.Context, rows map[int]int) error {
	select {
	case db.pool <- struct{}{}:
		defer func() { <-db.pool }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if !sleep.For(ctx, db.latency) {
		return ctx.Err()
	}
	db.mu.Lock()
	defer db.mu.Unlock()
	maps.Copy(db.rows, rows)
	return nil
}

// With MaxSaves, an import saves every row at close to the database's speed.
func TestWriteBehindImport(t *testing.T) {
	for seed := range testkit.Seeds(t, testkit.Size[uint64](t, 4, 8)) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		connections := 2 + rnd.IntN(7)
		workers := 1 + rnd.IntN(16)
		latency := time.Duration(1100+rnd.IntN(3000)) * time.Millisecond
		backing := lru.Backing[int]{Writes: lru.WriteBehind, MaxSaves: connections}
		runImport(t, backing, connections, workers, latency, seed%2 == 1)
	}
}

// The DirtyLimit that Backing.MaxSaves recommends keeps SaveAll's batches full.
func TestWriteBehindImportWithFullBatches(t *testing.T) {
	for _, connections := range testkit.Size(t, []int{2}, []int{1, 2, 4}) {
		backing := lru.Backing[int]{Writes: lru.WriteBehind, MaxSaves: connections, DirtyLimit: 512 * connections}
		runImport(t, backing, connections, 1, 3*time.Second, true)
	}
}

// Without MaxSaves, a low DirtyLimit and a single writer also keep saves from piling up.
func TestWriteBehindImportWithLowDirtyLimit(t *testing.T) {
	const connections, latency = 4, 3 * time.Second
	runImport(t, lru.Backing[int]{Writes: lru.WriteBehind, DirtyLimit: 2 * connections}, connections, 8, latency, false)
	runImport(t, lru.Backing[int]{Writes: lru.WriteBehind, DirtyLimit: 2 * connections * 256}, connections, 1, latency, true)
}

// runImport checks that an import saves every row, and takes little longer than the database needs.
func runImport(t *testing.T, backing lru.Backing[int], connections, workers int, latency time.Duration, batches bool) {
	synctest.Test(t, func(t *testing.T) {
		database := &importDB{pool: make(chan struct{}, connections), latency: latency, rows: map[int]int{}}
		var db lru.Store[int, int] = struct{ lru.Store[int, int] }{database} // hides SaveAll
		saves, rowsPerSave := 1000, 1
		if batches {
			db = database
			saves, rowsPerSave = 100, 256
		}
		c, err := lru.NewBacked(10_000, db, backing)
		require.NoError(t, err)

		ideal := time.Duration(saves) * latency / time.Duration(connections)
		start := time.Now()
		failed, _ := testkit.RunJob(saves*rowsPerSave, workers, func(row int) error { return c.Set(t.Context(), row, row) })
		require.NoError(t, c.Close(timeoutCtx(t, 2*ideal)))
		assert.Zero(t, failed)
		assert.Equal(t, saves*rowsPerSave, len(database.rows))
		assert.Less(t, time.Since(start), ideal*13/10)
	})
}
