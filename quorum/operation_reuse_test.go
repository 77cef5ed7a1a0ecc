package quorum_test

import (
	"context"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/quorum"
	"github.com/stretchr/testify/require"
)

// Read state is pooled. Reusing it must not modify anything that the caller may have retained from
// an earlier read: results, failure lists or call contexts.
func TestPooledReadsPreserveResults(t *testing.T) {
	type key struct{}
	const reads = 300
	c := newCoordinator(t, 3, 2, 2)
	var wg sync.WaitGroup
	for worker := range 4 {
		wg.Go(func() {
			var mu sync.Mutex
			kept := make([][]context.Context, reads)
			results := make([]quorum.Result[int], reads)
			for i := range reads {
				ctx := context.WithValue(t.Context(), key{}, i)
				res, err := quorum.Read(ctx, c, abc, quorum.Op[int]{Merge: keepFirst[int], Call: func(ctx context.Context, target quorum.Target) (int, error) {
					if ctx.Value(key{}) != i {
						t.Errorf("read %d of worker %d: context value = %v", i, worker, ctx.Value(key{}))
					}
					mu.Lock()
					kept[i] = append(kept[i], ctx)
					mu.Unlock()
					if i%3 == 0 && target.Node == "a" {
						return 0, errBoom
					}
					return i, nil
				}})
				if err != nil {
					t.Error(err)
				}
				results[i] = res
				other, err := quorum.Read(ctx, c, abc, quorum.Op[string]{Merge: keepFirst[string], Call: func(context.Context, quorum.Target) (string, error) { return "x", nil }})
				if err != nil || other.Value != "x" {
					t.Error(other, err)
				}
			}
			mu.Lock()
			defer mu.Unlock()
			for i, res := range results {
				if res.Value != i || len(res.Replies) != 2 || res.Replies[0].Value != i || res.Replies[1].Value != i {
					t.Errorf("read %d: %v", i, res)
				}
				for _, failed := range res.Failed {
					if i%3 != 0 || failed.Node != "a" || failed.Err != errBoom {
						t.Errorf("read %d: %v", i, failed)
					}
				}
				for _, ctx := range kept[i] {
					<-ctx.Done()
					if ctx.Err() != context.Canceled || ctx.Value(key{}) != i {
						t.Errorf("read %d: %v, %v", i, ctx.Err(), ctx.Value(key{}))
					}
				}
			}
		})
	}
	wg.Wait()
	closeAndCheck(t, c)
}

// The last call to finish resets the operation for reuse, possibly while the previous call is still
// inside Unlock. This test makes many calls finish simultaneously so that the race detector can
// check that case.
func TestOperationReuseRace(t *testing.T) {
	const replicas = 16
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(replicas))
	c := newCoordinator(t, replicas, 2, 2)
	prefs := nodeNames(replicas)
	write := func(context.Context, quorum.Target) error { return nil }
	for range 3000 {
		_, err := quorum.Read(t.Context(), c, prefs, quorum.Op[int]{Merge: keepFirst[int], Call: instantRead})
		require.NoError(t, err)
		_, err = quorum.Write(t.Context(), c, prefs, quorum.WriteOp{Call: write})
		require.NoError(t, err)
	}
	closeAndCheck(t, c)
}

// A coordinator created outside a synctest bubble must be usable both inside and outside one.
func TestReadAcrossSynctestBubbles(t *testing.T) {
	c, err := quorum.New(3, 2, 2)
	require.NoError(t, err)
	read := func(t *testing.T) {
		for range 20 {
			res, err := quorum.Read(t.Context(), c, abc, quorum.Op[int]{Merge: keepFirst[int], Call: instantRead})
			require.NoError(t, err)
			require.Equal(t, 1, res.Value)
		}
	}
	for range 20 {
		read(t)
		synctest.Test(t, read)
	}
}

// TestAllocations bounds the allocations per read. The bounds are not checked under the race
// detector, which adds allocations.
func TestAllocations(t *testing.T) {
	for _, x := range []struct {
		n, r int
		want float64
	}{{3, 1, 2}, {3, 2, 8}, {7, 4, 14}} {
		c := newCoordinator(t, x.n, x.r, 1)
		prefs := nodeNames(x.n)
		got := testing.AllocsPerRun(200, func() {
			if _, err := quorum.Read(context.Background(), c, prefs, quorum.Op[int]{Merge: keepFirst[int], Call: instantRead}); err != nil {
				t.Fatal(err)
			}
		})
		if !testkit.Slow() {
			require.LessOrEqual(t, got, x.want, "n=%d r=%d", x.n, x.r)
		}
		closeAndCheck(t, c)
	}
}
