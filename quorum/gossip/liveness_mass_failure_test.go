package gossip_test

import (
	"flag"
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/quorum/gossip"
	"github.com/stretchr/testify/require"
)

var exhaustive = flag.Bool("exhaustive", false, "also test 1,000 members and model 10,000, which takes several minutes")

// A third of the members fail simultaneously. Message and table sizes must grow linearly with the
// number of members, not quadratically. Typical results:
//
//	members  digest  largest message  time until a node detects all failures
//	10       0.2 kB  0.4 kB           29 s
//	100      2 kB    4 kB             34 s
//	1,000    21 kB   41 kB            35 s
//	10,000   219 kB  410 kB           38 s
//
// The last row comes from ModelMassFailure. With 10,000 members, an exchange takes less than 0.1 s
// of CPU time.
func TestMassFailure(t *testing.T) {
	testkit.NotUnderRace(t)
	sizes := []int{10, testkit.Size(t, 40, 100)}
	if *exhaustive {
		sizes = []int{10, 100, 1000}
	}
	for _, n := range sizes {
		runtime.GC()
		c := newCluster(t, n)
		c.rounds(40)
		baseline := len(mustDelta(t, c.tables[0], newTable(t, "new").AppendDigest(nil)))
		for i := range n / 3 {
			c.dead[3*i+1] = true
		}
		seconds, largest := 0, 0
		for down := 0; down < n/3; seconds++ {
			c.rounds(1)
			require.Less(t, seconds, 120)
			down = c.tables[0].Stats().Down
			for _, tab := range c.tables[:3] {
				largest = max(largest, len(mustDelta(t, tab, newTable(t, "new").AppendDigest(nil))))
			}
		}
		t.Logf("%d members: largest message %d bytes (%d before the failures); all failures detected after %v", n, largest, baseline, time.Duration(seconds)*time.Second)
		modeled, reports := gossip.ModelMassFailure(n)
		require.InDelta(t, seconds, modeled.Seconds(), 5, "modeled detection time for %d members", n)
		require.InDelta(t, largest-baseline, reports, 0.25*float64(largest-baseline)+50)
		require.Less(t, largest, baseline+70*n)
		require.Equal(t, n-n/3, c.tables[0].Stats().Alive, fmt.Sprint(n))
	}
	if *exhaustive {
		found, reports := gossip.ModelMassFailure(10_000)
		t.Logf("10000 members (modeled): observer names add %d bytes to the largest message; all failures detected after %v", reports, found)
	}
}
