package quorum_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/internal/sleep"
	"github.com/distkit/distkit/quorum"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A batch must count like the same keys written one by one, except that it calls each node once.
func TestWriteBatchStatsMatchWrite(t *testing.T) {
	for seed := range testkit.Seeds(t, uint64(300)) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		nodes := 3 + rnd.IntN(4)
		keys := 1 + rnd.IntN(12)
		w := 1 + rnd.IntN(3)
		timeout := []time.Duration{0, 50 * ms, time.Hour, time.Hour}[rnd.IntN(4)]
		owners := roundRobinOwners(nodes, 3)
		delay := map[string]time.Duration{}
		fault := map[string]error{}
		for i, rank := range rnd.Perm(nodes) { // distinct delays fix the order of the responses
			node := fmt.Sprint("n", i)
			delay[node] = []time.Duration{ms, ms, 100 * ms, time.Minute}[rnd.IntN(4)] + time.Duration(rank)*ms
			fault[node] = []error{nil, nil, nil, errBoom, quorum.Permanent(errBoom), quorum.ErrDown}[rnd.IntN(6)]
		}
		call := func(ctx context.Context, node string) error {
			if !sleep.For(ctx, delay[node]) {
				return ctx.Err()
			}
			return fault[node]
		}

		synctest.Test(t, func(t *testing.T) {
			health := quorum.WithHealth(func(node string) bool { return fault[node] != quorum.ErrDown })
			single := newCoordinator(t, 3, 3, w, health)
			for key := range keys {
				ctx, cancel := context.WithTimeout(t.Context(), timeout)
				quorum.Write(ctx, single, owners(key, nil), quorum.WriteOp{
					Call: func(ctx context.Context, to quorum.Target) error { return call(ctx, to.Node) },
				})
				cancel()
			}
			require.NoError(t, single.Close(t.Context()))

			batched := newCoordinator(t, 3, 3, w, health)
			cluster := newBatchCluster()
			cluster.delay = delay
			cluster.fault = fault
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			quorum.WriteBatch(ctx, batched, keys, owners, cluster.call)
			require.NoError(t, batched.Close(t.Context()))

			want := single.Stats()
			want.Calls = uint64(len(cluster.got))
			assert.EqualExportedValues(t, want, batched.Stats())
		})
	}
}
