package ring

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cespare/xxhash/v2"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/require"
)

// Pruning must not change which of the many optimal tables Rebalance picks. The expected checksum
// comes from release d6f9337, which visited every partition on every pass.
func TestGoldenRebalanceChecksum(t *testing.T) {
	testkit.NotUnderRace(t)
	encodings := xxhash.New()
	for seed := range uint64(60) {
		r := rand.New(rand.NewPCG(seed, 1))
		zones, heaviest := 1+r.IntN(6), 1+r.IntN(4)
		nodes := make([]Node, 6+r.IntN(30))
		for i := range nodes {
			nodes[i] = Node{ID: fmt.Sprint("node-", i), Weight: float64(1 + r.IntN(heaviest)), Zone: fmt.Sprint(r.IntN(zones))}
		}
		moved := slices.Clone(nodes[1:])
		moved[0].Zone = "new"
		table, err := NewTable(nodes[:len(nodes)-1], 2+r.IntN(3), WithPartitions(256<<r.IntN(4)))
		require.NoError(t, err)
		for _, next := range [][]Node{nodes, nodes[1:], moved, moved[2:]} {
			table, err = table.Rebalance(next)
			require.NoError(t, err)
			_, err = table.WriteTo(encodings)
			require.NoError(t, err)
		}
	}
	require.Equal(t, "ac88668d1531b227", fmt.Sprintf("%016x", encodings.Sum64()))
}
