package gossip_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/quorum/gossip"
	"github.com/stretchr/testify/require"
)

// Two of five nodes crash and later return. Across the range of each option, the survivors must
// detect the crashes within the expected window, and then detect the recovery.
func TestOptionRanges(t *testing.T) {
	testkit.NotUnderRace(t)
	type row struct {
		opt      gossip.Option
		from, to int // detection window, in intervals after the crash
	}
	rows := map[string]row{
		"suspicion 0":        {gossip.WithSuspicion(0, 0), 15, 35},
		"suspicion 1ns":      {gossip.WithSuspicion(0, 1), 15, 35},
		"suspicion 100s":     {gossip.WithSuspicion(100*time.Second, 100*time.Second), 115, 135},
		"suspicion 0 to 99s": {gossip.WithSuspicion(0, 99*time.Second), 45, 75},
		"forget 1s":          {gossip.WithForget(time.Second), 17, 45},
		"forget never":       {gossip.WithForget(math.MaxInt64), 17, 45},
		"5 nodes":            {gossip.WithMaxNodes(5), 17, 45},
		"65536 nodes":        {gossip.WithMaxNodes(65536), 17, 45},
		"auto-leave 1ns":     {gossip.WithAutoLeave(1), 17, 45},
		"auto-leave never":   {gossip.WithAutoLeave(math.MaxInt64), 17, 45},
	}
	for _, phi := range []float64{1e-9, 0.1, 0.4, 0.5, 1, 1.5, 1.7, 1.75, 2, 4, 16, 100} {
		rows[fmt.Sprint("phi ", phi)] = row{gossip.WithPhi(phi), int(2 * phi), 20 + int(4*phi)}
	}
	for _, d := range []time.Duration{time.Millisecond, 1050 * time.Microsecond, time.Minute, time.Hour, 24 * time.Hour} {
		rows[fmt.Sprint("interval ", d)] = row{gossip.WithInterval(d), 17, 45}
	}
	for k := 1; k <= 16; k++ {
		rows[fmt.Sprint("observers ", k)] = row{gossip.WithObservers(k), 17, 45}
	}
	for name, r := range rows {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 5, r.opt)
			c.rounds(30)
			c.dead[3], c.dead[4] = true, true
			c.rounds(r.from)
			require.Zero(t, c.livenessCounts("node-4")[gossip.Down])
			c.rounds(r.to - r.from)
			for _, name := range []string{"node-3", "node-4"} {
				require.Equal(t, map[gossip.Liveness]int{gossip.Down: 3}, c.livenessCounts(name))
			}
			clear(c.dead)
			c.rounds(10)
			for _, tab := range c.tables {
				require.True(t, tab.Up("node-4"))
				require.Equal(t, 5, tab.Stats().Members)
			}
		})
	}
}

func TestOptionsThatDisableDetection(t *testing.T) {
	for _, opt := range []gossip.Option{gossip.WithPhi(math.MaxFloat64), gossip.WithSuspicion(math.MaxInt64, math.MaxInt64)} {
		c := newCluster(t, 3, opt)
		c.rounds(10)
		c.dead[2] = true
		c.rounds(100)
		require.Zero(t, c.livenessCounts("node-2")[gossip.Down])
	}
}

// This test verifies the documented times for WithReplaceableMembers.
func TestReplaceableMembers(t *testing.T) {
	testkit.NotUnderRace(t)
	for seed := range testkit.Seeds(t, testkit.Size[uint64](t, 3, 12)) {
		n := []int{2, 3, 10}[seed%3]
		c := newCluster(t, n, gossip.WithReplaceableMembers())
		c.rng = rand.New(rand.NewPCG(seed, 1))
		c.rounds(60)
		c.dead[n-1] = true
		crashed := fmt.Sprint("node-", n-1)
		at := c.now
		for c.livenessCounts(crashed)[gossip.Down] < n-1 {
			c.rounds(1)
		}
		require.InDelta(t, 5.5, c.now.Sub(at).Seconds(), 1.5, "%d nodes", n)
		c.rounds(4 * 27)
		require.Equal(t, n, c.tables[0].Stats().Members)
		c.rounds(4 * 3)
		require.Equal(t, n-1, c.tables[0].Stats().Members)
		require.Equal(t, gossip.Left, c.tables[0].State(crashed).Status)
		checkTable(t, c.tables[0])
	}
}

// Each side of a partition drops the other's members, and may forget them. While the partition
// heals, a node must never lose a member from its own side, even briefly.
func TestPartitionHealsAfterAutoLeave(t *testing.T) {
	for _, small := range []int{1, 2} {
		for _, forget := range []time.Duration{time.Hour, time.Second} {
			c := newCluster(t, 5, gossip.WithReplaceableMembers(), gossip.WithAutoLeave(time.Second), gossip.WithForget(forget))
			c.rounds(20)
			c.cut = func(i, j int) bool { return i < small != (j < small) }
			c.rounds(70)
			require.Equal(t, small, c.tables[0].Stats().Members)
			require.Equal(t, 5-small, c.tables[4].Stats().Members)
			c.cut = nil
			for range 15 {
				c.rounds(1)
				for i := small; i < 5; i++ {
					require.Equal(t, gossip.Member, c.tables[4].State(fmt.Sprint("node-", i)).Status)
				}
			}
			for _, tab := range c.tables {
				require.Equal(t, 5, tab.Stats().Alive)
			}
		}
	}
}

// Nodes are replaced more often than the auto-leave timeout. Their replacements must not inherit a
// crashed member, or it would never leave.
func TestNewNodesDoNotInheritDownMember(t *testing.T) {
	opt := gossip.WithReplaceableMembers()
	c := newCluster(t, 4, opt)
	c.rounds(20)
	c.dead[3] = true
	for i := range 12 {
		c.rounds(30)
		name := fmt.Sprint("node-", i%3)
		c.tables[i%3] = newTable(t, name, opt)
		require.NoError(t, c.tables[i%3].Join(name, 1, "z"))
	}
	c.rounds(10)
	for _, tab := range c.tables[:3] {
		require.Equal(t, 3, tab.Stats().Members)
	}
}

func TestNilOptions(t *testing.T) {
	_, err := gossip.New("a", gossip.WithPhi(3), nil)
	require.EqualError(t, err, "gossip: option 1 of New is nil")
}
