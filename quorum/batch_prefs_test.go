package quorum_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/quorum"
	"github.com/stretchr/testify/require"
)

// WriteBatch must reject the same preference lists as Write, with the same errors, and send each
// other key to exactly its owners.
func TestWriteBatchValidatesPrefsLikeWrite(t *testing.T) {
	zones := quorum.WithZones(func(node string) string { return node[len(node)-1:] })
	for name, test := range map[string]struct {
		owners, nodes int
		opts          []quorum.Option
	}{
		"count":       {owners: 3, nodes: 6},
		"many owners": {owners: 20, nodes: 200},
		"zones":       {owners: 3, nodes: 6, opts: []quorum.Option{zones, quorum.WithWriteLevel(quorum.EachZone(quorum.One()))}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				rng := rand.New(rand.NewPCG(1, 2))
				lists := make([][]string, 100)
				for key := range lists {
					for range test.owners - 1 + rng.IntN(4) {
						lists[key] = append(lists[key], fmt.Sprint("n", rng.IntN(test.nodes)))
					}
				}
				c := newCoordinator(t, test.owners, 1, test.owners, test.opts...)
				f := newBatchCluster()
				errs := quorum.WriteBatch(t.Context(), c, len(lists), func(key int, _ []string) []string { return lists[key] }, f.call)
				synctest.Wait()

				want := map[string][]int{}
				succeed := quorum.WriteOp{Call: func(context.Context, quorum.Target) error { return nil }}
				for key := range testkit.Cases(t, len(lists)) {
					if _, err := quorum.Write(t.Context(), c, lists[key], succeed); err != nil {
						require.EqualError(t, errs[key], err.Error())
						continue
					}
					require.NoError(t, errs[key])
					for _, node := range lists[key][:test.owners] {
						want[node] = append(want[node], key)
					}
				}
				require.NotEmpty(t, want)
				require.Equal(t, want, f.got)
				closeAndCheck(t, c)
			})
		})
	}
}

// A node that appears only in a rejected list must not be called or count as having missed a write,
// whether it is up or down.
func TestWriteBatchNodesOfRejectedKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCoordinator(t, 3, 2, 2, quorum.WithHealth(func(node string) bool { return node != "down" }))
		f := newBatchCluster()
		lists := [][]string{{"up", "down", "up"}, {"a", "b", "c"}}
		errs := quorum.WriteBatch(t.Context(), c, len(lists), func(key int, _ []string) []string { return lists[key] }, f.call)
		synctest.Wait()
		require.EqualError(t, errs[0], `quorum: node "up" is listed twice`)
		require.NoError(t, errs[1])
		require.Equal(t, map[string][]int{"a": {1}, "b": {1}, "c": {1}}, f.got)
		require.Zero(t, c.Stats().Missed)
		closeAndCheck(t, c)
	})
}
