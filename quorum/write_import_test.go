package quorum_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/internal/sleep"
	"github.com/distkit/distkit/quorum"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// bulkImport writes to three replicas that each serve one call at a time. Replica c is 30% slower.
type bulkImport struct {
	writes, workers int
	batch           int           // keys per WriteBatch, or 0 to use Write
	latency         time.Duration // of a call to replica a or b
}

func (x bulkImport) slowLatency() time.Duration { return x.latency * 13 / 10 }

// run imports the keys through c, closes it, and returns the number of copies that were not stored.
func (x bulkImport) run(t *testing.T, c *quorum.Coordinator) (lost int64, took time.Duration) {
	busy := map[string]chan struct{}{"a": make(chan struct{}, 1), "b": make(chan struct{}, 1), "c": make(chan struct{}, 1)}
	latency := map[string]time.Duration{"a": x.latency, "b": x.latency, "c": x.slowLatency()}
	var copies atomic.Int64
	store := func(ctx context.Context, node string, keys []int) error {
		select {
		case busy[node] <- struct{}{}:
			defer func() { <-busy[node] }()
		case <-ctx.Done():
			return ctx.Err()
		}
		if !sleep.For(ctx, latency[node]) {
			return ctx.Err()
		}
		copies.Add(int64(len(keys)))
		return nil
	}

	failed, took := testkit.RunJob(x.writes, x.workers, func(key int) error {
		if x.batch > 0 {
			owners := func(int, []string) []string { return abcde[:3] }
			return errors.Join(quorum.WriteBatch(t.Context(), c, x.batch, owners, store)...)
		}
		_, err := quorum.Write(t.Context(), c, abcde[:3], quorum.WriteOp{
			Call: func(ctx context.Context, to quorum.Target) error { return store(ctx, to.Node, []int{key}) },
		})
		return err
	})
	assert.Zero(t, failed)
	require.NoError(t, c.Close(t.Context()))
	return int64(3*x.writes*max(x.batch, 1)) - copies.Load(), took
}

// At W = 2, an import outruns the slow replica, and only Stats.Missed shows it. With the recipe in
// docs/batch.md, it stores every copy at that replica's speed.
func TestImportWithSlowReplica(t *testing.T) {
	for seed := range testkit.Seeds(t, testkit.Size[uint64](t, 2, 6)) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		x := bulkImport{
			writes:  1000,
			workers: 1 + rnd.IntN(64),
			batch:   int(seed%2) * (1 + rnd.IntN(20)),
			latency: time.Duration(50+rnd.IntN(50)) * ms,
		}
		synctest.Test(t, func(t *testing.T) {
			c := newCoordinator(t, 3, 2, 2)
			lost, _ := x.run(t, c)
			assert.Positive(t, lost)
			assert.EqualValues(t, lost, c.Stats().Missed)

			c = newCoordinator(t, 3, 2, 2)
			importer, err := c.With(quorum.WithWriteLevel(quorum.All()))
			require.NoError(t, err)
			lost, took := x.run(t, importer)
			assert.Zero(t, lost)
			assert.Zero(t, c.Stats().Missed)
			assert.Equal(t, time.Duration(x.writes)*x.slowLatency(), took)
		})
	}
}
