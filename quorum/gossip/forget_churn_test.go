package gossip_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/quorum/gossip"
	"github.com/stretchr/testify/require"
)

// Nodes join, leave, restart and are replaced at random, while tables forget departed nodes. After
// the churn stops, all tables must agree on the membership and stop sending departures.
func TestConvergenceAfterChurn(t *testing.T) {
	testkit.NotUnderRace(t)
	const n = 6
	for seed := range testkit.Seeds(t, testkit.Size[uint64](t, 3, 15)) {
		rng := rand.New(rand.NewPCG(seed, 8))
		opts := []gossip.Option{gossip.WithForget([]time.Duration{20 * time.Second, time.Minute, time.Hour}[seed%3])}
		c := newCluster(t, n, opts...)
		c.rng = rng
		c.loss = 0.2
		for range 200 {
			c.rounds(1 + rng.IntN(4))
			i := rng.IntN(n)
			self := fmt.Sprint("node-", i)
			switch rng.IntN(8) {
			case 0:
				_ = c.tables[i].Leave(fmt.Sprint("node-", rng.IntN(n))) // fails if the table does not have the node
			case 1: // replace the machine
				c.tables[i] = newTable(t, self, opts...)
				require.NoError(t, c.tables[i].Join(self, float64(1+rng.IntN(3)), ""))
			case 2:
				encoding, err := c.tables[i].MarshalBinary()
				require.NoError(t, err)
				c.tables[i] = newTable(t, self, opts...)
				require.NoError(t, c.tables[i].UnmarshalBinary(encoding))
			case 3:
				require.NoError(t, c.tables[i].Join(self, float64(1+rng.IntN(3)), ""))
			case 4: // add a short-lived worker
				name := fmt.Sprint("worker-", rng.IntN(30))
				if c.tables[i].Join(name, 1, "") == nil {
					c.rounds(rng.IntN(3))
					require.NoError(t, c.tables[i].Leave(name))
				}
			}
		}
		c.rounds(130)
		for _, tab := range c.tables {
			require.Equal(t, membership(c.tables[0]), membership(tab), "seed %d", seed)
			for _, other := range c.tables {
				delta := string(mustDelta(t, tab, other.AppendDigest(nil)))
				for i := range 30 {
					require.NotContains(t, delta, fmt.Sprintf("worker-%d\x02", i), "seed %d: a departed worker is still being gossiped", seed)
				}
			}
			checkTable(t, tab)
		}
	}
}
