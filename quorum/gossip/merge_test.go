package gossip_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/quorum/gossip"
	"github.com/stretchr/testify/require"
)

// dumpMembers returns each member's record, version and observer count as a string.
func dumpMembers(tab *gossip.Table, now time.Time) string {
	var out strings.Builder
	for name := range tab.Members() {
		s := tab.StateAt(now, name)
		fmt.Fprintf(&out, "%s %v %d %d %d\n", name, s.Admin, s.Incarnation, s.Heartbeat, s.Observers)
	}
	return out.String()
}

// Merging is commutative, associative and idempotent. Three diverged tables send their state to a
// fourth, which must reach the same result whether the deltas arrive in any order, through an
// intermediate table, or twice.
func TestMergeOrderIndependence(t *testing.T) {
	testkit.NotUnderRace(t)
	suspicions := 0
	for seed := range testkit.Seeds(t, testkit.Size[uint64](t, 20, 60)) {
		c := newCluster(t, 6)
		c.rng = rand.New(rand.NewPCG(seed, 3))
		for _, tab := range c.tables {
			for i := range c.tables {
				require.NoError(t, tab.Join(fmt.Sprint("node-", i), 1, "z"))
			}
		}
		c.loss = 0.5
		c.rounds(10)
		c.dead[int(seed%6)] = true
		c.rounds(20 + c.rng.IntN(40))
		for range 5 {
			_ = c.tables[c.rng.IntN(6)].Join(fmt.Sprint("node-", c.rng.IntN(6)), float64(1+c.rng.IntN(3)), "other")
		}
		fresh := func() *gossip.Table {
			tab := newTable(t, "observer")
			for i := range c.tables {
				require.NoError(t, tab.Join(fmt.Sprint("node-", i), 1, "z"))
			}
			return tab
		}
		full := func(tab *gossip.Table) []byte { return mustDelta(t, tab, new(gossip.Table).AppendDigest(nil)) }
		apply := func(deltas ...[]byte) *gossip.Table {
			tab := fresh()
			for _, delta := range deltas {
				require.NoError(t, tab.ApplyAt(c.now, delta))
			}
			return tab
		}
		p := c.rng.Perm(6)
		x, y, z := full(c.tables[p[0]]), full(c.tables[p[1]]), full(c.tables[p[2]])
		want := dumpMembers(apply(x, y, z), c.now)
		for name, tab := range map[string]*gossip.Table{
			"xzy": apply(x, z, y), "yxz": apply(y, x, z), "yzx": apply(y, z, x), "zxy": apply(z, x, y), "zyx": apply(z, y, x),
			"(xy)z": apply(full(apply(x, y)), z), "x(yz)": apply(x, full(apply(y, z))), "(xz)y": apply(full(apply(x, z)), y),
			"xyzxyz": apply(x, y, z, x, y, z),
		} {
			require.Equal(t, want, dumpMembers(tab, c.now), "seed %d: %s", seed, name)
			checkTable(t, tab)
		}
		for i := range c.tables {
			suspicions += apply(x, y, z).StateAt(c.now, fmt.Sprint("node-", i)).Observers
		}
	}
	require.Greater(t, suspicions, 20, "too few suspicions to exercise liveness merging")
}

// An incarnation above the limit is rejected, since a node could never refute the maximum value.
// The limit grows with time, so the same incarnation is accepted a millisecond later.
func TestImpossibleIncarnations(t *testing.T) {
	liar, a := newTable(t, "liar"), newTable(t, "a")
	require.NoError(t, liar.Join("liar", 1, ""))
	liar.TickAt(time.UnixMilli(noon.UnixMilli() + 1<<48 + 1))
	delta := mustDelta(t, liar, a.AppendDigest(nil))
	require.NoError(t, a.ApplyAt(noon, delta))
	require.EqualValues(t, 1, a.Stats().Refused)
	require.Zero(t, a.StateAt(noon, "liar").Incarnation)
	require.NoError(t, a.ApplyAt(noon.Add(time.Millisecond), delta))
	require.NotZero(t, a.StateAt(noon, "liar").Incarnation)
}

func TestTooManyNodes(t *testing.T) {
	crowd, a := newTable(t, "crowd"), newTable(t, "a", gossip.WithMaxNodes(10))
	for i := range 50 {
		require.NoError(t, crowd.Join(string(rune('a'+i)), 1, ""))
	}
	require.NoError(t, a.ApplyAt(noon, mustDelta(t, crowd, a.AppendDigest(nil))))
	require.Equal(t, 10, a.Stats().Members)
	require.EqualValues(t, 40, a.Stats().Refused)
}

// All tables converge on the same membership records, regardless of delivery order.
func TestMembershipRecordsConverge(t *testing.T) {
	rng := rand.New(rand.NewPCG(5, 6))
	for range testkit.Cases(t, 200) {
		tabs := make([]*gossip.Table, 4)
		for i := range tabs {
			tabs[i] = newTable(t, fmt.Sprint(i))
		}
		for range 30 {
			tab := tabs[rng.IntN(4)]
			node := fmt.Sprint("n", rng.IntN(3))
			if rng.IntN(3) == 0 {
				_ = tab.Leave(node) // fails if the table does not have the node
			} else {
				require.NoError(t, tab.Join(node, float64(1+rng.IntN(3)), string(rune('a'+rng.IntN(3)))))
			}
			if rng.IntN(3) == 0 {
				pushPull(t, noon, tabs[rng.IntN(4)], tabs[rng.IntN(4)])
			}
		}
		for _, i := range []int{0, 1, 2} { // gossip along the chain of tables, and then back
			pushPull(t, noon, tabs[i], tabs[i+1])
		}
		for _, i := range []int{2, 1, 0} {
			pushPull(t, noon, tabs[i], tabs[i+1])
		}
		for _, tab := range tabs {
			require.Equal(t, membership(tabs[0]), membership(tab))
			checkTable(t, tab)
		}
		before := tabs[0].Stats()
		empty, err := tabs[1].AppendDelta(nil, tabs[0].AppendDigest(nil))
		require.NoError(t, err)
		require.NoError(t, tabs[0].ApplyAt(noon, empty))
		require.Equal(t, before, tabs[0].Stats(), "tables that agree must exchange no entries")
	}
}
