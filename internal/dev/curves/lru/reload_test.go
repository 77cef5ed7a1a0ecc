package lru

import (
	"context"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/curves"
	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/require"
)

// checkReloads runs a curve in which every request needs a load. 90% of them read a key that was
// cached two minutes earlier, and the rest read a new key. The baseline waits for the database.
func checkReloads(t *testing.T, backing lru.Backing[int], ttl time.Duration, curve curves.Curve) {
	curve.Capacity = capacity
	curve.Deadline = 500 * ms
	curve.Duration = 12 * time.Second
	curve.Distkit = func(t *testing.T, w *curves.World) curves.Program {
		load := func(_ context.Context, key int) (int, error) { return key, nil }
		store := lru.ReadOnly(func(ctx context.Context, key int) (int, error) { return load(ctx, key) })
		c, err := lru.NewBacked(200_000, store, backing, lru.WithTTL(ttl))
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, c.Close(context.Background())) })

		keys := int((w.Load + 0.5) * capacity * curve.Duration.Seconds()) // enough for the recovery too
		for key := range keys {
			if key%10 != 0 {
				require.NoError(t, read(t.Context(), c, key))
			}
		}
		time.Sleep(2 * time.Minute)
		load = newDatabase(t, w).Load
		return curves.Program{Request: func(ctx context.Context, i int) error { return read(ctx, c, i) }}
	}
	curve.Plain = queryDirectly
	curves.Check(t, curve)
}

// queryDirectly is a baseline that runs one query per request.
func queryDirectly(t *testing.T, w *curves.World) curves.Program {
	db := newDatabase(t, w)
	return curves.Program{Request: func(ctx context.Context, _ int) error { return db.exec(ctx) }}
}

func TestRefreshAhead(t *testing.T) {
	const backlog = "misses compete for connections until the queued refreshes finish"
	checkReloads(t, lru.Backing[int]{RefreshAhead: time.Minute}, time.Hour, curves.Curve{
		Recovery: time.Second,
		Gate:     []float64{2},
		Except:   curves.Exception{Reason: backlog, From: 1.1, Failed: 0.02},
	})
}

// A load continues after its caller gets the stale value, so only LoadTimeout bounds the database's queue.
func TestStaleIfError(t *testing.T) {
	backing := lru.Backing[int]{StaleIfError: time.Hour, LoadTimeout: time.Second}
	checkReloads(t, backing, time.Minute, curves.Curve{Recovery: 2 * backing.LoadTimeout, Gate: []float64{2}})
}
