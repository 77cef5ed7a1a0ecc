package gossip_test

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/quorum/gossip"
	"github.com/stretchr/testify/require"
)

// A full table evicts departed nodes, so nodes can keep joining and leaving indefinitely.
func TestFullTableEvictsDepartedNodes(t *testing.T) {
	const limit = 20
	a, b := newTable(t, "a", gossip.WithMaxNodes(limit)), newTable(t, "b", gossip.WithMaxNodes(limit))
	require.NoError(t, a.Join("a", 1, ""))
	require.NoError(t, b.Join("b", 1, ""))
	now := noon
	for i := range 10 * limit {
		name := fmt.Sprint("worker-", i)
		require.NoError(t, a.Join(name, 1, ""))
		now = now.Add(time.Hour)
		a.TickAt(now)
		b.TickAt(now)
		pushPull(t, now, a, b)
		require.NoError(t, b.Leave(name))
		pushPull(t, now, a, b)
		require.Equal(t, gossip.Left, a.State(name).Status)
		checkTable(t, a)
	}
	require.Equal(t, 2, a.Stats().Members)
	require.Less(t, len(a.AppendDigest(nil)), 40*limit)
}

// A departure that has not been gossiped yet must outlast older ones.
func TestFullTableKeepsLatestDeparture(t *testing.T) {
	a := newTable(t, "a", gossip.WithMaxNodes(3))
	for _, name := range []string{"a", "old", "latest"} {
		require.NoError(t, a.Join(name, 1, ""))
	}
	require.NoError(t, a.Leave("old"))
	a.TickAt(noon)
	require.NoError(t, a.Leave("latest"))
	require.NoError(t, a.Join("y", 1, ""))
	digest := string(a.AppendDigest(nil))
	require.Contains(t, digest, "latest")
	require.NotContains(t, digest, "old")

	require.NoError(t, a.Join("z", 1, ""), "the latest departure is now the only candidate")
	checkTable(t, a)
}

// A node is disconnected while another node leaves and is forgotten. Its stale messages must not
// resurrect the departed node.
func TestStaleTableDoesNotResurrectNode(t *testing.T) {
	a, away := newTable(t, "a", gossip.WithForget(time.Hour)), newTable(t, "away", gossip.WithForget(time.Hour))
	for _, name := range []string{"a", "away", "gone"} {
		require.NoError(t, a.Join(name, 1, "zone"))
	}
	a.TickAt(noon)
	away.TickAt(noon)
	pushPull(t, noon, a, away)
	old := mustDelta(t, away, newTable(t, "nobody").AppendDigest(nil))
	require.Equal(t, gossip.Member, away.State("gone").Status)

	require.NoError(t, a.Leave("gone"))
	a.TickAt(noon.Add(time.Minute))
	later := noon.Add(2 * time.Hour)
	a.TickAt(later)
	require.NotContains(t, string(a.AppendDigest(nil)), "gone", "a forgotten node must not be in the digest")
	require.NoError(t, a.ApplyAt(later, old))
	require.Equal(t, gossip.Left, a.State("gone").Status)

	// The tombstone survives a restart, and reaches nodes that were disconnected.
	encoding, err := a.MarshalBinary()
	require.NoError(t, err)
	again := newTable(t, "a", gossip.WithForget(time.Hour))
	require.NoError(t, again.UnmarshalBinary(encoding))
	require.Equal(t, gossip.Left, again.State("gone").Status)
	for _, tab := range []*gossip.Table{a, again} {
		returned := newTable(t, "away")
		require.NoError(t, returned.ApplyAt(noon, old))
		require.Equal(t, gossip.Member, returned.State("gone").Status)
		pushPull(t, later, returned, tab)
		require.Equal(t, gossip.Left, returned.State("gone").Status)
		require.NotEqual(t, gossip.Member, tab.State("gone").Status)
	}
	require.NoError(t, a.Join("gone", 2, "zone"), "Join must readmit a forgotten node")
	require.Equal(t, gossip.Admin{Status: gossip.Member, Weight: 2, Zone: "zone", Generation: 3}, a.State("gone").Admin)
	pushPull(t, later, a, away)
	require.Equal(t, 2., away.State("gone").Weight)
}

func TestRemoveIsPermanent(t *testing.T) {
	a, b := newTable(t, "a"), newTable(t, "b")
	require.NoError(t, a.Join("a", 1, ""))
	require.NoError(t, a.Join("b", 1, ""))
	require.EqualError(t, a.Remove("c"), `gossip: node "c" is not a member`)
	require.NoError(t, a.Remove("b"))
	require.NoError(t, a.Remove("b"))
	require.NoError(t, b.Join("b", 3, "")) // b restarts with stale data
	require.NoError(t, b.Join("b", 4, ""))
	pushPull(t, noon, a, b)
	require.Equal(t, gossip.Left, b.State("b").Status)
	require.EqualError(t, b.Join("b", 1, ""), `gossip: node "b" was removed permanently`)
	require.Equal(t, 1, a.Stats().Members)
}

// Removed names count toward the table's limit, and a full table rejects new nodes rather than
// forget them. They are also sent to new members.
func TestRemovedNodesAreNotForgotten(t *testing.T) {
	const limit = 20
	a := newTable(t, "a", gossip.WithMaxNodes(limit), gossip.WithForget(time.Hour))
	b := newTable(t, "b")
	require.NoError(t, a.Join("a", 1, ""))
	require.NoError(t, a.Join("left", 1, ""))
	require.NoError(t, a.Leave("left"))
	a.TickAt(noon)
	later := noon.Add(2 * time.Hour)
	a.TickAt(later)
	require.NoError(t, a.Remove("left"), "Remove must accept a forgotten node, which may still restart")
	require.NoError(t, a.Join("dead", 1, ""))
	require.NoError(t, a.Remove("dead"))
	removed := []string{"dead", "left"}
	requireBanned := func(tab *gossip.Table) {
		t.Helper()
		for _, name := range removed {
			require.EqualError(t, tab.Join(name, 1, ""), fmt.Sprintf("gossip: node %q was removed permanently", name))
		}
	}
	for i := range 10 * limit { // followed by many ordinary departures
		name := fmt.Sprint("worker-", i)
		require.NoError(t, a.Join(name, 1, ""))
		require.NoError(t, a.Leave(name))
	}
	requireBanned(a)
	a.TickAt(later.Add(time.Hour))
	a.TickAt(later.Add(100 * time.Hour))
	requireBanned(a)
	pushPull(t, later.Add(100*time.Hour), a, b)
	requireBanned(b)
	encoding, err := a.MarshalBinary()
	require.NoError(t, err)
	a = newTable(t, "a", gossip.WithMaxNodes(limit))
	require.NoError(t, a.UnmarshalBinary(encoding))
	requireBanned(a)

	for i := len(removed) + 1; i < limit; i++ {
		name := fmt.Sprint("dead-", i)
		require.NoError(t, a.Join(name, 1, ""))
		require.NoError(t, a.Remove(name))
		removed = append(removed, name)
	}
	require.EqualError(t, a.Join("new", 1, ""), `gossip: cannot add node "new": table is at its WithMaxNodes limit of 20 nodes, of which 19 were removed permanently`)
	requireBanned(a)
	checkTable(t, a)
}

// Messages between two members stay small after 1,000 other nodes have left, even across a restart.
func TestRestartDoesNotResendDepartures(t *testing.T) {
	for name, pause := range map[string]time.Duration{"after forgetting": 4 * 24 * time.Hour, "before forgetting": time.Hour} {
		t.Run(name, func(t *testing.T) {
			now := noon
			tabs := [2]*gossip.Table{newTable(t, "a"), newTable(t, "b")}
			require.NoError(t, tabs[0].Join("a", 1, ""))
			require.NoError(t, tabs[1].Join("b", 1, ""))
			size := 0
			step := func(d time.Duration) {
				now = now.Add(d)
				size = 0
				for i, tab := range tabs {
					tab.TickAt(now)
					digest := tabs[1-i].AppendDigest(nil)
					size += len(digest) + len(mustDelta(t, tab, digest))
				}
				pushPull(t, now, tabs[0], tabs[1])
			}
			for i := range 1000 {
				require.NoError(t, tabs[0].Join(fmt.Sprint("worker-", i), 1, ""))
				require.NoError(t, tabs[0].Leave(fmt.Sprint("worker-", i)))
			}
			step(time.Second)
			for range 3 {
				step(pause)
			}
			step(time.Second)
			before := size
			for i, tab := range tabs {
				encoding, err := tab.MarshalBinary()
				require.NoError(t, err)
				tabs[i] = newTable(t, []string{"a", "b"}[i])
				require.NoError(t, tabs[i].UnmarshalBinary(encoding))
				require.Equal(t, gossip.Left, tabs[i].State("worker-7").Status)
				step(time.Second)
				step(time.Second)
				require.Less(t, size, before+100)
			}
			require.Less(t, size, 400)
		})
	}
}

// The delta for an empty table's digest includes tombstones, even after a restart. A program that
// broadcasts this delta, instead of responding to each digest, therefore still spreads old
// departures.
func TestEmptyDigestReceivesTombstones(t *testing.T) {
	a, away := newTable(t, "a"), newTable(t, "away")
	require.NoError(t, a.Join("gone", 1, ""))
	require.NoError(t, away.ApplyAt(noon, mustDelta(t, a, newTable(t, "nobody").AppendDigest(nil))))
	require.NoError(t, a.Leave("gone"))
	encoding, err := a.MarshalBinary()
	require.NoError(t, err)
	a = newTable(t, "a")
	require.NoError(t, a.UnmarshalBinary(encoding))
	require.NoError(t, away.ApplyAt(noon, mustDelta(t, a, newTable(t, "nobody").AppendDigest(nil))))
	require.Equal(t, gossip.Left, away.State("gone").Status)
}

// As long as the members and departed nodes together fit within WithMaxNodes, no departure is lost,
// even across a restart.
func TestStaleMessagesWithinMaxNodes(t *testing.T) {
	const limit = 100
	a := newTable(t, "a", gossip.WithMaxNodes(limit), gossip.WithForget(time.Second))
	require.NoError(t, a.Join("a", 1, ""))
	var old [][]byte
	for i := range limit - 1 {
		name := fmt.Sprint("worker-", i)
		require.NoError(t, a.Join(name, 1, ""))
		old = append(old, mustDelta(t, a, new(gossip.Table).AppendDigest(nil)))
		require.NoError(t, a.Leave(name))
		a.TickAt(noon.Add(time.Duration(i) * time.Minute))
	}
	encoding, err := a.MarshalBinary()
	require.NoError(t, err)
	again := newTable(t, "a", gossip.WithMaxNodes(limit))
	require.NoError(t, again.UnmarshalBinary(encoding))
	for _, tab := range []*gossip.Table{a, again} {
		for _, message := range old {
			require.NoError(t, tab.ApplyAt(noon, message))
			require.Equal(t, 1, tab.Stats().Members)
		}
		checkTable(t, tab)
	}
}

// If each machine gets a new name, a few days' departures can far exceed WithMaxNodes. Stale
// messages still must not resurrect any of those nodes.
func TestStaleMessagesBeyondMaxNodes(t *testing.T) {
	const limit = 100
	a := newTable(t, "a", gossip.WithMaxNodes(limit))
	require.NoError(t, a.Join("a", 1, ""))
	var old [][]byte
	for i := range testkit.Size(t, 5, 15) * limit {
		name := fmt.Sprint("worker-", i)
		require.NoError(t, a.Join(name, 1, ""))
		old = append(old, mustDelta(t, a, new(gossip.Table).AppendDigest(nil)))
		require.NoError(t, a.Leave(name))
		a.TickAt(noon.Add(time.Duration(i) * time.Minute))
	}
	for _, message := range old {
		require.NoError(t, a.ApplyAt(noon.Add(24*time.Hour), message))
		require.Equal(t, 1, a.Stats().Members)
	}
	fresh := newTable(t, "fresh", gossip.WithMaxNodes(limit))
	require.NoError(t, fresh.ApplyAt(noon, mustDelta(t, a, fresh.AppendDigest(nil))), "Apply must succeed when the departures exceed WithMaxNodes")
	checkTable(t, a)
}

// A table keeps only the most recent tombstones, up to 16 times WithMaxNodes.
func TestTombstoneLimit(t *testing.T) {
	const limit, workers = 3, 100
	a := newTable(t, "a", gossip.WithMaxNodes(limit), gossip.WithForget(time.Second))
	for i := range workers {
		name := fmt.Sprint("worker-", i)
		require.NoError(t, a.Join(name, 1, ""))
		require.NoError(t, a.Leave(name))
		a.TickAt(noon.Add(time.Duration(2*i) * time.Minute))
		a.TickAt(noon.Add(time.Duration(2*i+1) * time.Minute))
	}
	for i := range workers {
		want := gossip.Left
		if i < workers-16*limit {
			want = gossip.Unknown
		}
		require.Equal(t, want, a.State(fmt.Sprint("worker-", i)).Status, "worker %d", i)
	}
}

// A restart loses the tombstones that did not fit in the saved table. If a stale message then
// resurrects a node, the next exchange with another member corrects it.
func TestPeerRestoresLostTombstone(t *testing.T) {
	const limit = 20
	a, b := newTable(t, "a", gossip.WithMaxNodes(limit)), newTable(t, "b", gossip.WithMaxNodes(limit))
	require.NoError(t, a.Join("a", 1, ""))
	require.NoError(t, a.Join("b", 1, ""))
	var old []byte
	now := noon
	for i := range 5 * limit {
		name := fmt.Sprint("worker-", i)
		require.NoError(t, a.Join(name, 1, ""))
		if i == 0 {
			old = mustDelta(t, a, new(gossip.Table).AppendDigest(nil))
		}
		pushPull(t, now, a, b)
		require.NoError(t, a.Leave(name))
		now = now.Add(time.Minute)
		a.TickAt(now)
		b.TickAt(now)
		pushPull(t, now, a, b)
	}
	encoding, err := a.MarshalBinary()
	require.NoError(t, err)
	again := newTable(t, "a", gossip.WithMaxNodes(limit))
	require.NoError(t, again.UnmarshalBinary(encoding))
	require.NoError(t, again.ApplyAt(now, old))
	require.Equal(t, gossip.Member, again.State("worker-0").Status, "the tombstone must not have fit in the saved table")
	pushPull(t, now, again, b)
	require.NotEqual(t, gossip.Member, again.State("worker-0").Status)
	require.NotEqual(t, gossip.Member, b.State("worker-0").Status)
}

// A joining node learns of earlier departures, so that it ignores stale messages about those nodes.
func TestNewNodeLearnsDepartures(t *testing.T) {
	a, fresh := newTable(t, "a"), newTable(t, "new")
	for _, name := range []string{"a", "x", "y"} {
		require.NoError(t, a.Join(name, 1, ""))
	}
	old := mustDelta(t, a, new(gossip.Table).AppendDigest(nil))
	require.NoError(t, a.Leave("x"))
	a.TickAt(noon)
	later := noon.Add(70 * time.Hour)
	a.TickAt(later)
	pushPull(t, later, fresh, a)
	require.NoError(t, fresh.ApplyAt(later, old))
	require.Equal(t, gossip.Left, fresh.State("x").Status)
	require.Equal(t, 2, fresh.Stats().Members)
}

// One of four pods is replaced every ten minutes, so none lives for the hour that it takes to
// forget a departure. A fifth pod runs throughout. Departures must still expire.
func TestDeparturesExpireUnderPodChurn(t *testing.T) {
	c := newCluster(t, 5, gossip.WithReplaceableMembers())
	for i := range 6 * testkit.Size(t, 8, 24) {
		c.rounds(10)
		old := c.tables[1+i%4]
		require.NoError(t, old.Leave(old.Name()))
		pushPull(t, c.now, old, c.tables[1+(i+1)%4])
		pod := newTable(t, fmt.Sprint("pod-", i), gossip.WithReplaceableMembers())
		require.NoError(t, pod.Join(pod.Name(), 1, ""))
		c.tables[1+i%4] = pod
		c.rounds(10)
		c.now = c.now.Add(10*time.Minute - 20*c.step)
	}
	for _, tab := range c.tables {
		require.Equal(t, 5, tab.Stats().Alive)
		require.LessOrEqual(t, len(maps.Collect(tab.All())), 5+7)
		encoding, err := tab.MarshalBinary()
		require.NoError(t, err)
		require.Less(t, len(encoding), 500, "saved table size, including tombstones")
	}
}
