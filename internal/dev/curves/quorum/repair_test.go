package quorum

import (
	"context"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/curves"
	"github.com/distkit/distkit/quorum"
	"github.com/stretchr/testify/require"
)

// versionedReplica serves 100 calls per second and rejects the excess, so overload leaves it stale.
type versionedReplica struct {
	pool     *curves.Pool
	mu       sync.Mutex
	versions map[int]int
}

// exchange stores version if it is newer, and returns the key's version. Pass 0 to read.
func (r *versionedReplica) exchange(key, version int) (int, error) {
	if err := r.pool.Do(context.Background(), 40*ms+rand.N(20*ms)); err != nil {
		return 0, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.versions[key] = max(r.versions[key], version)
	return r.versions[key], nil
}

// readsAndWrites returns a program over 200 keys in which 20% of the requests are writes.
func readsAndWrites(mode quorum.RepairMode) func(*testing.T, *curves.World) curves.Program {
	return func(t *testing.T, w *curves.World) curves.Program {
		c, err := quorum.New(3, 2, 2, quorum.WithRepair(mode))
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, c.Close(context.Background())) })
		replicas := map[string]*versionedReplica{}
		for _, node := range owners {
			replicas[node] = &versionedReplica{pool: w.NewPool(5, 10), versions: map[int]int{}}
		}
		return curves.Program{Request: func(ctx context.Context, i int) error {
			key := rand.IntN(200)
			put := func(_ context.Context, to quorum.Target, version int) error {
				_, err := replicas[to.Node].exchange(key, version)
				return err
			}
			if i%5 == 0 {
				_, err := quorum.Write(ctx, c, owners, quorum.WriteOp{
					Call: func(ctx context.Context, to quorum.Target) error { return put(ctx, to, i) },
				})
				return err
			}
			_, err := quorum.Read(ctx, c, owners, quorum.Op[int]{
				Call:   func(_ context.Context, to quorum.Target) (int, error) { return replicas[to.Node].exchange(key, 0) },
				Merge:  func(a, b int) int { return max(a, b) },
				Same:   func(a, b int) bool { return a == b },
				Repair: put,
			})
			return err
		}}
	}
}

// The baseline is the same coordinator without read repair.
func TestReadRepair(t *testing.T) {
	const repairs = "rejected writes leave replicas stale, and repairs compete with requests"
	for name, mode := range map[string]quorum.RepairMode{"async": quorum.RepairAsync, "blocking": quorum.RepairBlocking} {
		t.Run(name, func(t *testing.T) {
			curves.Check(t, curves.Curve{
				Distkit:  readsAndWrites(mode),
				Plain:    readsAndWrites(quorum.RepairNone),
				Capacity: 100,
				Deadline: 500 * ms,
				Duration: 16 * time.Second,
				Recovery: time.Second,
				Except:   curves.Exception{Reason: repairs, From: 2, Goodput: 0.5},
			})
		})
	}
}
