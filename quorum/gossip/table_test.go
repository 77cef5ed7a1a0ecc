package gossip_test

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/quorum/gossip"
	"github.com/stretchr/testify/require"
)

func TestTransitivePropagation(t *testing.T) {
	// A exchanges only with B and E, and D only with C and E.
	tabs := map[string]*gossip.Table{}
	for _, name := range []string{"A", "B", "C", "D", "E"} {
		tabs[name] = newTable(t, name)
		require.NoError(t, tabs[name].Join(name, 1, ""))
		tabs[name].TickAt(noon)
	}
	for _, pair := range []string{"AB", "AE", "DC", "DE", "AE", "AB", "DC"} {
		pushPull(t, noon, tabs[pair[:1]], tabs[pair[1:]])
	}
	for _, tab := range tabs {
		require.Equal(t, 5, tab.Stats().Members)
		require.Equal(t, 5, tab.Stats().Alive)
		require.Equal(t, membership(tabs["A"]), membership(tab))
		checkTable(t, tab)
	}
}

func TestClusterConverges(t *testing.T) {
	c := newCluster(t, 40)
	c.rounds(12)
	for _, tab := range c.tables {
		require.Equal(t, 40, tab.Stats().Alive)
		checkTable(t, tab)
	}
	require.NoError(t, c.tables[3].Join("node-3", 2.5, "other"))
	require.NoError(t, c.tables[7].Leave("node-9"))
	c.rounds(12)
	for _, tab := range c.tables {
		require.Equal(t, membership(c.tables[0]), membership(tab))
		require.Equal(t, gossip.Admin{Status: gossip.Member, Weight: 2.5, Zone: "other", Generation: 2}, tab.StateAt(c.now, "node-3").Admin)
		require.Equal(t, gossip.Left, tab.StateAt(c.now, "node-9").Status)
	}
}

func TestNewInvalidArguments(t *testing.T) {
	for want, opt := range map[string]gossip.Option{
		"interval is 0s, want 1ms to 24h0m0s":             gossip.WithInterval(0),
		"WithAutoLeave duration is -1ns, want at least 0": gossip.WithAutoLeave(-1),
		"phi threshold is 0, want > 0":                    gossip.WithPhi(0),
		"phi threshold is NaN":                            gossip.WithPhi(math.NaN()),
		"suspicion timeout is -1ns to 0s, want 0 <= min":  gossip.WithSuspicion(-1, 0),
		"suspicion timeout is 2ns to 1ns":                 gossip.WithSuspicion(2, 1),
		"number of observers is 0, want 1 to 16":          gossip.WithObservers(0),
		"maximum number of nodes is 0, want 1 to 65536":   gossip.WithMaxNodes(0),
	} {
		_, err := gossip.New("a", opt)
		require.ErrorContains(t, err, want)
	}
	_, err := gossip.New("")
	require.ErrorContains(t, err, "node name has 0 bytes")
}

func TestZeroTable(t *testing.T) {
	var z gossip.Table
	require.Equal(t, gossip.State{}, z.State("a"))
	require.Empty(t, maps.Collect(z.Members()))
	require.True(t, z.Up("a"))
	require.Equal(t, "unknown", z.State("a").Status.String())
	require.Equal(t, gossip.Stats{}, z.Stats())
	require.PanicsWithValue(t, "gossip: Join called on a zero Table; use New", func() { _ = z.Join("a", 1, "") })
	require.PanicsWithValue(t, "gossip: Leave called on a zero Table; use New", func() { _ = z.Leave("a") })
	require.PanicsWithValue(t, "gossip: TickAt called on a zero Table; use New", func() { z.Tick() })
	_, err := z.MarshalBinary()
	require.ErrorContains(t, err, "cannot encode a zero value; use New")
	a := newTable(t, "a")
	require.ErrorContains(t, z.Apply(mustDelta(t, a, z.AppendDigest(nil))), "Apply called on a zero Table; use New")
	require.NoError(t, a.Join("a", 1, "z"))
	a.Tick()
	encoding, err := a.MarshalBinary()
	require.NoError(t, err)
	require.NoError(t, z.UnmarshalBinary(encoding))
	require.Equal(t, membership(a), membership(&z))
	z.Tick()
	require.Equal(t, gossip.Alive, z.State("a").Live)
}

func TestConcurrentUse(t *testing.T) {
	c := newCluster(t, 3)
	done := make(chan struct{})
	for i := range c.tables {
		go func() {
			defer func() { done <- struct{}{} }()
			for k := range 200 {
				tab, peer := c.tables[i], c.tables[(i+1)%3]
				tab.TickAt(noon.Add(time.Duration(k) * time.Second))
				pushPull(t, noon.Add(time.Duration(k)*time.Second), tab, peer)
				tab.Up("node-1")
				tab.State("node-2")
				tab.Stats()
				membership(tab)
			}
		}()
	}
	for range c.tables {
		<-done
	}
	for _, tab := range c.tables {
		checkTable(t, tab)
		require.Equal(t, 3, tab.Stats().Members)
	}
}

// This test verifies the memory per member stated in docs/gossip.md.
func TestMemoryPerMember(t *testing.T) {
	testkit.NotUnderRace(t)
	testkit.SkipIfShortOrInstrumented(t)
	const members = 20
	build := func() any {
		a := newTable(t, "a")
		everything := new(gossip.Table).AppendDigest(nil)
		others := make([]*gossip.Table, members)
		for i := range others {
			others[i] = newTable(t, fmt.Sprint("node-", i))
			require.NoError(t, others[i].Join(fmt.Sprint("node-", i), 1, "zone"))
		}
		for s := range 1100 {
			now := noon.Add(time.Duration(s) * time.Second)
			for _, other := range others {
				other.TickAt(now)
				require.NoError(t, a.ApplyAt(now, mustDelta(t, other, everything)))
			}
		}
		return a
	}
	size := testkit.WithoutNewThreads(func() uint64 { return testkit.LiveBytes(build) })
	t.Log(size/members, "bytes per member")
	require.Less(t, size/members, uint64(4700))
}

// The limit must hold when every field has its maximum length and most members are suspected.
func TestMaxMessage(t *testing.T) {
	const nodes = 20
	long := func(i int) string { return fmt.Sprintf("%0255d", i) }
	var tables []*gossip.Table
	for i := range nodes {
		tab := newTable(t, long(i), gossip.WithMaxNodes(nodes))
		require.NoError(t, errors.Join(tab.Join(long(i), 1, long(i)), tab.SetAddress(long(i)), tab.SetMeta(strings.Repeat("m", 512))))
		tab.TickAt(noon)
		tables = append(tables, tab)
	}
	exchange := func(now time.Time, peers []*gossip.Table) {
		for _, tab := range slices.Concat(peers, peers) {
			pushPull(t, now, tables[0], tab)
		}
	}
	exchange(noon, tables[1:])
	now := noon
	for range 30 {
		now = now.Add(time.Second)
		for _, tab := range tables[:5] {
			tab.TickAt(now)
		}
	}
	exchange(now, tables[1:5])
	require.Equal(t, 4, tables[0].State(long(nodes-1)).Observers)

	stranger := newTable(t, "new")
	require.NoError(t, stranger.SetAddress("here"))
	perNode := int64(len(mustDelta(t, tables[0], stranger.AppendDigest(nil)))+len(tables[0].AppendDigest(nil))) / nodes
	require.Greater(t, perNode, int64(2500))
	for _, maxNodes := range []int{1, 4096, 65536} {
		require.GreaterOrEqual(t, newTable(t, "a", gossip.WithMaxNodes(maxNodes)).MaxMessage(), max(8<<20, perNode*int64(maxNodes)))
	}
}
