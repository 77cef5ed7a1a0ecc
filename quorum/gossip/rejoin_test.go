package gossip_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/distkit/distkit/quorum/gossip"
	"github.com/stretchr/testify/require"
)

// A new machine with no saved table joins under the name of a node that left. It must become a
// member with its own weight and zone, whichever side initiates the exchange.
func TestReuseDepartedName(t *testing.T) {
	for _, c := range []struct {
		name      string
		absence   time.Duration // time between the old machine leaving and the new one joining
		behind    time.Duration // how far the new machine's clock is behind
		restart   bool          // whether the other member restarts
		initiates bool          // whether the new node initiates the exchange
		reweighs  bool          // whether the new node changes its weight before the exchange
	}{
		{"immediate reuse, initiator", time.Second, 0, false, true, false},
		{"immediate reuse, responder", time.Second, 0, false, false, false},
		{"clock behind, initiator", time.Second, time.Hour, false, true, false},
		{"clock behind, responder", time.Second, time.Hour, false, false, false},
		{"peer restarted", time.Minute, 0, true, true, false},
		{"weight changed, initiator", time.Minute, 0, false, true, true},
		{"weight changed, responder", time.Minute, 0, false, false, true},
		{"departure forgotten, initiator", 30 * 24 * time.Hour, 0, false, true, false},
		{"departure forgotten, responder", 30 * 24 * time.Hour, 0, false, false, false},
		{"departure forgotten, weight changed, initiator", 30 * 24 * time.Hour, 0, false, true, true},
		{"departure forgotten, weight changed, responder", 30 * 24 * time.Hour, 0, false, false, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			a := newTable(t, "a")
			first := newTable(t, "w")
			now := noon
			require.NoError(t, a.Join("a", 1, ""))
			require.NoError(t, first.Join("w", 1, "old"))
			for range 5 {
				now = now.Add(time.Second)
				a.TickAt(now)
				first.TickAt(now)
				pushPull(t, now, first, a)
			}
			require.NoError(t, a.Leave("w"))
			pushPull(t, now, first, a)
			require.Equal(t, gossip.Left, first.State("w").Status, "the running process must accept its departure")
			a.TickAt(now)
			now = now.Add(c.absence)
			a.TickAt(now)
			if c.restart {
				encoding, err := a.MarshalBinary()
				require.NoError(t, err)
				a = newTable(t, "a")
				require.NoError(t, a.UnmarshalBinary(encoding))
				a.TickAt(now)
			}

			again := newTable(t, "w")
			if c.reweighs {
				require.NoError(t, again.Join("w", 1, ""))
			}
			require.NoError(t, again.Join("w", 2, "new"))
			again.TickAt(now.Add(-c.behind))
			pair := [2]*gossip.Table{a, again}
			if c.initiates {
				pair = [2]*gossip.Table{again, a}
			}
			pushPull(t, now, pair[0], pair[1])
			pushPull(t, now, pair[0], pair[1])
			want := gossip.Admin{Status: gossip.Member, Weight: 2, Zone: "new", Generation: 3}
			require.Equal(t, want, again.State("w").Admin)
			require.Equal(t, want, a.State("w").Admin)
			require.Equal(t, gossip.Alive, a.StateAt(now, "w").Live)

			require.NoError(t, a.Leave("w"), "Leave for the new node")
			pushPull(t, now, pair[0], pair[1])
			require.Equal(t, gossip.Left, again.State("w").Status)
			require.Equal(t, gossip.Left, a.State("w").Status)
		})
	}
}

// A member moves to a new machine with an empty table. The new machine's weight and zone win, but a
// later change by another member takes effect immediately.
func TestMachineReplacement(t *testing.T) {
	for _, weight := range []float64{1, 2} { // the old machine's weight, and a different one
		a, b := newTable(t, "a"), newTable(t, "b")
		require.NoError(t, a.Join("a", 1, "zone-1"))
		require.NoError(t, b.Join("b", 1, "zone-1"))
		a.TickAt(noon)
		b.TickAt(noon)
		pushPull(t, noon, a, b)
		require.NoError(t, a.Join("b", 5, "zone-1"), "weight change by an operator")
		b = newTable(t, "b")
		require.NoError(t, b.Join("b", weight, "zone-2"))
		now := noon.Add(time.Second)
		b.TickAt(now)
		pushPull(t, now, a, b)
		pushPull(t, now, a, b)
		for _, tab := range []*gossip.Table{a, b} {
			admin := tab.State("b").Admin
			require.Equal(t, weight, admin.Weight)
			require.Equal(t, "zone-2", admin.Zone)
		}
		b.TickAt(now.Add(time.Second))
		require.NoError(t, a.Join("b", 7, "zone-3"))
		pushPull(t, now, a, b)
		require.Equal(t, 7., b.State("b").Weight)
		require.Equal(t, 7., a.State("b").Weight)
	}
}

// A replacement machine keeps its weight and zone, regardless of the order of exchanges and of
// which record would win a tie.
func TestMachineReplacementInAnyOrder(t *testing.T) {
	type record struct {
		weight float64
		zone   string
	}
	for _, next := range []record{{2, "zone-1"}, {0.5, "zone-1"}, {1, "zone-0"}, {1, "zone-2"}} {
		for changes := range 3 { // number of times that the old machine changed its record
			// Each pair of letters is an exchange between the new machine (n), the seed (s) or
			// another new node (o).
			for _, calls := range []string{"ns ns", "sn sn", "no no no os on", "no no os no ns", "on on so on"} {
				now := noon
				s := newTable(t, "s")
				old := newTable(t, "n")
				require.NoError(t, s.Join("s", 1, ""))
				for i := changes; i >= 0; i-- {
					require.NoError(t, old.Join("n", float64(1+10*i), "zone-1"))
				}
				s.TickAt(now)
				old.TickAt(now)
				pushPull(t, now, old, s)
				tabs := map[byte]*gossip.Table{'s': s, 'n': newTable(t, "n"), 'o': newTable(t, "o")}
				require.NoError(t, tabs['n'].Join("n", next.weight, next.zone))
				require.NoError(t, tabs['o'].Join("o", 1, ""))
				for call := range strings.FieldsSeq(calls + " ns ns no") {
					now = now.Add(time.Second)
					for _, tab := range tabs {
						tab.TickAt(now)
					}
					pushPull(t, now, tabs[call[0]], tabs[call[1]])
				}
				for _, tab := range tabs {
					got := tab.State("n")
					require.Equal(t, next, record{got.Weight, got.Zone}, "%s after %d changes and %s", tab.Name(), changes, calls)
				}
			}
		}
	}
}

// A process leaves, and its successor first contacts a member that has not yet seen the departure.
func TestRestartOvertakesDeparture(t *testing.T) {
	c := newCluster(t, 3)
	c.rounds(10)
	require.NoError(t, c.tables[2].Leave("node-2"))
	pushPull(t, c.now, c.tables[2], c.tables[0])
	c.tables[2] = newTable(t, "node-2")
	require.NoError(t, c.tables[2].Join("node-2", 1, "z"))
	c.tables[2].TickAt(c.now)
	pushPull(t, c.now, c.tables[2], c.tables[1])
	pushPull(t, c.now, c.tables[0], c.tables[1])
	c.rounds(10)
	for _, tab := range c.tables {
		require.Equal(t, 3, tab.Stats().Alive)
	}
}

// A new node's first peer may not know that the node's name was used before. The node must still
// supersede the old departure when it arrives from other peers.
func TestReuseDepartedNameViaUninformedPeer(t *testing.T) {
	c := newCluster(t, 9)
	c.rounds(20)
	require.NoError(t, c.tables[1].Leave("node-8"))
	c.rounds(20)
	c.tables = append(c.tables[:8], newTable(t, "node-9"), newTable(t, "node-8"))
	for _, i := range []int{8, 9} {
		require.NoError(t, c.tables[i].Join(fmt.Sprint("node-", 17-i), 2, ""))
		c.tables[i].TickAt(c.now)
	}
	pushPull(t, c.now, c.tables[8], c.tables[9])
	c.rounds(20)
	for _, tab := range c.tables {
		require.Equal(t, 10, tab.Stats().Alive)
		require.Equal(t, 2., tab.State("node-8").Weight)
	}
	require.NoError(t, c.tables[0].Leave("node-8"))
	c.rounds(20)
	for _, tab := range c.tables {
		require.Equal(t, gossip.Left, tab.State("node-8").Status)
	}
}

// An established member accepts any departure, even from a node that has never seen its heartbeats.
func TestLeaveFromDisconnectedNode(t *testing.T) {
	a, w, away := newTable(t, "a"), newTable(t, "w"), newTable(t, "away")
	require.NoError(t, away.Join("w", 1, ""))
	require.NoError(t, away.Leave("w"))
	require.NoError(t, a.Join("a", 1, ""))
	require.NoError(t, w.Join("w", 1, ""))
	now := noon
	for range 110 {
		now = now.Add(time.Second)
		a.TickAt(now)
		w.TickAt(now)
		pushPull(t, now, a, w)
	}
	pushPull(t, now, away, w)
	require.Equal(t, gossip.Left, w.State("w").Status)
}

func TestRemovedNodeCannotRejoin(t *testing.T) {
	a, w := newTable(t, "a"), newTable(t, "w")
	require.NoError(t, a.Join("w", 1, ""))
	require.NoError(t, a.Remove("w"))
	require.NoError(t, w.Join("w", 1, ""))
	w.TickAt(noon)
	pushPull(t, noon, w, a)
	require.Equal(t, gossip.Left, w.State("w").Status)
}

// Two processes share a name while the old one drains. Its Leave must not remove the successor,
// even long after the successor joined.
func TestPredecessorLeavesAfterOverlap(t *testing.T) {
	for _, overlap := range []int{0, 10, 120, 1000} { // rounds
		c := newCluster(t, 3, gossip.WithReplaceableMembers())
		c.rounds(200)
		successor := newTable(t, "node-2", gossip.WithReplaceableMembers())
		require.NoError(t, successor.Join("node-2", 2, "new"))
		c.tables = append(c.tables, successor)
		c.rounds(overlap)
		require.NoError(t, c.tables[2].Leave("node-2"))
		c.rounds(3)
		c.dead[2] = true
		c.rounds(20)
		for _, i := range []int{0, 1, 3} {
			s := c.tables[i].State("node-2")
			require.Equal(t, gossip.Admin{Status: gossip.Member, Weight: 2, Zone: "new", Generation: s.Generation}, s.Admin, "%d rounds", overlap)
			require.Equal(t, gossip.Alive, s.Live)
		}
	}
}

func TestLeaveAndRemoveRunningReplaceableNode(t *testing.T) {
	c := newCluster(t, 4, gossip.WithReplaceableMembers())
	c.rounds(200)
	require.NoError(t, c.tables[0].Leave("node-1"))
	require.NoError(t, c.tables[0].Remove("node-2"))
	require.NoError(t, c.tables[3].Leave("node-3"))
	c.rounds(200)
	for _, tab := range c.tables {
		require.Equal(t, gossip.Member, tab.State("node-1").Status)
		require.Equal(t, gossip.Left, tab.State("node-2").Status)
		require.Equal(t, gossip.Left, tab.State("node-3").Status)
	}
}

// A process's departure reaches its successor through two members, of which only the first has seen
// the successor. The successor must still recognize that the departure is not its own.
func TestRelayedDepartureKeepsIncarnation(t *testing.T) {
	for _, secondIsNew := range []bool{false, true} {
		c := newCluster(t, 3)
		c.rounds(10)
		first, second, old := c.tables[0], c.tables[1], c.tables[2]
		if secondIsNew {
			second = newTable(t, "new")
		}
		successor := newTable(t, "node-2")
		require.NoError(t, successor.Join("node-2", 1, "z"))
		successor.TickAt(c.now)
		pushPull(t, c.now, successor, first)
		require.NoError(t, old.Leave("node-2"))
		require.NoError(t, first.ApplyAt(c.now, mustDelta(t, old, first.AppendDigest(nil))))

		pushPull(t, c.now, first, second)
		pushPull(t, c.now, second, successor)
		require.Equal(t, gossip.Member, successor.State("node-2").Status)
	}
}

func TestRestart(t *testing.T) {
	c := newCluster(t, 5)
	c.rounds(30)
	c.dead[4] = true
	c.rounds(80)
	encoding, err := c.tables[1].MarshalBinary()
	require.NoError(t, err)
	old := c.tables[1].StateAt(c.now, "node-1")

	again := newTable(t, "node-1")
	require.NoError(t, again.UnmarshalBinary(encoding))
	require.Equal(t, membership(c.tables[1]), membership(again), "membership must be restored")
	for name, s := range again.Members() {
		require.Equal(t, gossip.Unheard, s.Live, "%s: liveness must not be restored", name)
		require.Zero(t, s.Incarnation)
	}
	again.TickAt(noon) // the clock was set back
	require.Greater(t, again.StateAt(noon, "node-1").Incarnation, old.Incarnation)
	require.EqualValues(t, 1, again.StateAt(noon, "node-1").Heartbeat)
	c.tables[1] = again
	c.rounds(60)
	require.Equal(t, map[gossip.Liveness]int{gossip.Alive: 4}, c.livenessCounts("node-1"))
	require.Equal(t, map[gossip.Liveness]int{gossip.Down: 4}, c.livenessCounts("node-4"))

	blank := newTable(t, "node-1") // restart without a saved table, and learn the record from peers
	c.tables[1] = blank
	pushPull(t, c.now, blank, c.tables[0])
	c.rounds(20)
	require.Equal(t, membership(c.tables[0]), membership(blank))
	require.Equal(t, map[gossip.Liveness]int{gossip.Alive: 4}, c.livenessCounts("node-1"))
}
