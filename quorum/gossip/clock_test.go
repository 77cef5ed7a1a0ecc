package gossip_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/distkit/distkit/quorum/gossip"
	"github.com/stretchr/testify/require"
)

const year = 365 * 24 * time.Hour

// requireHealthy checks that no node is marked down for 60 rounds. It then crashes a node and
// checks that the crash is detected.
func (c *cluster) requireHealthy() {
	c.t.Helper()
	for range 60 {
		c.rounds(1)
		for _, tab := range c.tables {
			require.Zero(c.t, tab.Stats().Down, tab.Name())
		}
	}
	require.Equal(c.t, map[gossip.Liveness]int{gossip.Alive: 5}, c.livenessCounts("node-4"))
	c.dead[4] = true
	c.rounds(50)
	require.Equal(c.t, map[gossip.Liveness]int{gossip.Down: 4}, c.livenessCounts("node-4"))
}

// Wrong or adjusted wall clocks must not affect failure detection.
func TestClockSkew(t *testing.T) {
	for _, skew := range []time.Duration{-48 * time.Hour, year, -60 * year, 200 * year} {
		for _, when := range []string{"from the start", "later", "corrected", "corrected by a restart"} {
			t.Run(fmt.Sprint(skew, " ", when), func(t *testing.T) {
				c := newCluster(t, 5)
				if when == "later" {
					c.rounds(20)
				}
				c.skew[3], c.skew[4] = skew, skew
				if when == "corrected" || when == "corrected by a restart" {
					c.rounds(60)
					clear(c.skew)
				}
				if when == "corrected by a restart" { // node-4 restores its saved table, and node-3 does not
					encoding, err := c.tables[4].MarshalBinary()
					require.NoError(t, err)
					c.tables[3], c.tables[4] = newTable(t, "node-3"), newTable(t, "node-4")
					require.NoError(t, c.tables[3].Join("node-3", 1, "z"))
					require.NoError(t, c.tables[4].UnmarshalBinary(encoding))
				}
				c.requireHealthy()
			})
		}
	}
}

// Failure detection must work if the caller ticks more slowly than the configured interval, or
// slows down later.
func TestSlowTicks(t *testing.T) {
	for _, before := range []int{0, 20} {
		c := newCluster(t, 5)
		c.rounds(before)
		c.step = 5 * time.Second
		c.requireHealthy()
	}
}

// All nodes pause and resume together, or all their clocks jump. No node may be marked down as a
// result, and a later crash must be detected as quickly as usual.
func TestWholeClusterPause(t *testing.T) {
	for _, pause := range []time.Duration{20 * busyInterval, time.Minute, 100 * time.Hour, -time.Hour} {
		t.Run(fmt.Sprint(pause), func(t *testing.T) {
			b := newBusyCluster(t, 9, 3)
			b.pausePercent = 0
			b.run(5*time.Second, func() {})
			b.now = b.now.Add(pause)
			for i := range b.next {
				b.next[i] = b.now.Add(time.Duration(i) * busyInterval / 9)
			}
			b.run(3*time.Second, func() {
				for _, tab := range b.tables {
					require.Zero(t, tab.Stats().Down)
				}
			})
			b.dead = 4
			b.run(3*time.Second, func() {})
			for i, tab := range b.tables {
				require.Equal(t, i == b.dead, tab.Up("n4"))
			}
		})
	}
}

// Some nodes pause and are marked down. When they resume, they must not mark the other nodes down.
func TestPartialClusterPause(t *testing.T) {
	b := newBusyCluster(t, 9, 4)
	b.pausePercent = 0
	b.run(5*time.Second, func() {})
	for i := range 4 {
		b.paused[i] = b.now.Add(10 * time.Second)
	}
	b.run(9*time.Second, func() {})
	for i := range 4 {
		require.False(t, b.tables[8].Up(fmt.Sprint("n", i)))
	}
	b.run(2*time.Second, func() {
		for _, tab := range b.tables {
			for i := 4; i < 9; i++ {
				require.True(t, tab.Up(fmt.Sprint("n", i)))
			}
		}
	})
	b.run(2*time.Second, func() {})
	for _, tab := range b.tables {
		require.Zero(t, tab.Stats().Down)
	}
}
