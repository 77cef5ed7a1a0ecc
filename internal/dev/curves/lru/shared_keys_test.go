package lru

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/curves"
	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/require"
)

// sharedKeys returns a Program that writes random keys from a set of 1,000, with a concurrent
// random read for each write. Only writes count as requests. At 1.1x capacity, at most maxFailed of
// them may fail.
func sharedKeys(t *testing.T, w *curves.World, c cache, maxFailed int64) curves.Program {
	const keys = 1000
	var failed atomic.Int64
	var reads sync.WaitGroup
	t.Cleanup(reads.Wait)
	return curves.Program{
		Request: func(ctx context.Context, i int) error {
			random := rand.New(rand.NewPCG(uint64(i), 0))
			written, wanted := random.IntN(keys), random.IntN(keys)
			reads.Go(func() {
				ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 500*ms)
				defer cancel()
				_ = read(ctx, c, wanted)
			})
			err := write(ctx, c, written)
			if err != nil {
				failed.Add(1)
			}
			return err
		},
		Promise: func() error {
			if w.Load == 1.1 && failed.Load() > maxFailed {
				return fmt.Errorf("%d writes failed, want at most %d", failed.Load(), maxFailed)
			}
			return nil
		},
	}
}

// Each failed write triggers repeated invalidations, and the resulting loads compete with other
// writes for connections. This cost is unavoidable, so above capacity the cache may perform worse
// than one that invalidates only once. maxFailed bounds how many of the 5,500 writes may fail.
func TestSharedKeys(t *testing.T) {
	const maxFailedBaseline = 2900
	for mode, maxFailed := range map[lru.WriteMode]int64{lru.WriteThrough: 2200, lru.WriteAround: maxFailedBaseline} {
		t.Run(fmt.Sprint(mode), func(t *testing.T) {
			curves.Check(t, curves.Curve{
				Distkit: func(t *testing.T, w *curves.World) curves.Program {
					c, err := lru.NewBacked(200_000, newDatabase(t, w), lru.Backing[int]{Writes: mode})
					require.NoError(t, err)
					t.Cleanup(func() { require.NoError(t, c.Close(context.Background())) })
					return sharedKeys(t, w, c, maxFailed)
				},
				Plain: func(t *testing.T, w *curves.World) curves.Program {
					return sharedKeys(t, w, &cacheAside{db: newDatabase(t, w)}, maxFailedBaseline)
				},
				Capacity: capacity,
				Deadline: 500 * ms,
				Duration: 25 * time.Second,
				Recovery: 2 * time.Second,
				Gate:     []float64{1.1},
				Long:     mode == lru.WriteAround,
				Except: curves.Exception{
					Reason:  "loads triggered by failed writes compete with other writes for connections",
					From:    0.9,
					Failed:  0.06,
					Goodput: 0.85,
				},
			})
		})
	}
}
