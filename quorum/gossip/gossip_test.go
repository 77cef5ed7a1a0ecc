package gossip_test

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/testkit"
	"github.com/distkit/distkit/quorum/gossip"
	"github.com/stretchr/testify/require"
)

var noon = time.UnixMilli(1_700_000_000_000)

func newTable(t testing.TB, self string, opts ...gossip.Option) *gossip.Table {
	t.Helper()
	tab, err := gossip.New(self, opts...)
	require.NoError(t, err)
	return tab
}

// pushPull runs a full exchange (SYN, ACK and ACK2) that a initiates with b.
func pushPull(t testing.TB, now time.Time, a, b *gossip.Table) { pushPullAt(t, now, now, a, b) }

// pushPullAt is like pushPull, but for nodes whose clocks differ.
func pushPullAt(t testing.TB, atA, atB time.Time, a, b *gossip.Table) {
	ack, err := b.AppendDelta(nil, a.AppendDigest(nil))
	require.NoError(t, err)
	digest := b.AppendDigest(nil)
	require.NoError(t, a.ApplyAt(atA, ack))
	ack2, err := a.AppendDelta(nil, digest)
	require.NoError(t, err)
	require.NoError(t, b.ApplyAt(atB, ack2))
}

// membership returns the members' records as a string, for comparing tables.
func membership(tab *gossip.Table) string {
	var out []string
	for name, s := range tab.Members() {
		out = append(out, fmt.Sprint(name, s.Weight, s.Zone, s.Generation))
	}
	return strings.Join(out, " ")
}

// checkTable verifies the invariants that hold for any table at any time.
func checkTable(t testing.TB, tab *gossip.Table) {
	t.Helper()
	var s gossip.Stats
	last := ""
	for name, state := range tab.Members() {
		require.Greater(t, name, last)
		last = name
		s.Members++
		require.Equal(t, gossip.Member, state.Status)
		require.Greater(t, state.Weight, 0.0)
		require.Equal(t, state.Live != gossip.Down, tab.Up(name))
		switch state.Live {
		case gossip.Alive:
			s.Alive++
		case gossip.Suspect:
			s.Suspect++
			require.Positive(t, state.Observers)
		case gossip.Down:
			s.Down++
		}
	}
	got := tab.Stats()
	got.Applied, got.Stale, got.Refused, got.Foreign = 0, 0, 0, 0
	require.Equal(t, s, got)
	data, err := tab.MarshalBinary()
	require.NoError(t, err)
	var again gossip.Table
	require.NoError(t, again.UnmarshalBinary(data))
	require.Equal(t, membership(tab), membership(&again))
}

// cluster is a simulated group of tables that tick and exchange messages.
type cluster struct {
	t      testing.TB
	rng    *rand.Rand
	now    time.Time
	tables []*gossip.Table
	dead   map[int]bool
	loss   float64
	step   time.Duration         // the duration of a round
	skew   map[int]time.Duration // clock offset by node index
	cut    func(i, j int) bool   // reports whether the link between two nodes is down; may be nil
}

func newCluster(t testing.TB, n int, opts ...gossip.Option) *cluster {
	c := &cluster{t: t, rng: rand.New(rand.NewPCG(1, 2)), now: noon, dead: map[int]bool{}, skew: map[int]time.Duration{}}
	for i := range n {
		tab := newTable(t, fmt.Sprint("node-", i), opts...)
		require.NoError(t, tab.Join(fmt.Sprint("node-", i), 1, "z"))
		if i > 0 {
			require.NoError(t, tab.Join("node-0", 1, "z")) // the seed
		}
		c.tables = append(c.tables, tab)
		c.step = tab.Interval()
	}
	return c
}

// rounds simulates n intervals. In each one, every running node ticks and then starts an exchange
// with a random peer.
func (c *cluster) rounds(n int) {
	for range n {
		c.now = c.now.Add(c.step)
		for i, tab := range c.tables {
			if c.dead[i] {
				continue
			}
			tab.TickAt(c.now.Add(c.skew[i]))
			j := (i + 1 + c.rng.IntN(max(len(c.tables)-1, 1))) % len(c.tables)
			if !c.dead[j] && j != i && c.rng.Float64() >= c.loss && (c.cut == nil || !c.cut(i, j)) {
				pushPullAt(c.t, c.now.Add(c.skew[i]), c.now.Add(c.skew[j]), tab, c.tables[j])
			}
		}
	}
}

// livenessCounts returns how many running nodes see node in each liveness state.
func (c *cluster) livenessCounts(node string) map[gossip.Liveness]int {
	out := map[gossip.Liveness]int{}
	for i, tab := range c.tables {
		if !c.dead[i] {
			out[tab.StateAt(c.now, node).Live]++
		}
	}
	return out
}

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

func TestJoinAndLeave(t *testing.T) {
	a := newTable(t, "a", gossip.WithMaxNodes(3))
	require.NoError(t, a.Join("a", 1, "z"))
	require.NoError(t, a.Join("a", 1, "z"))
	require.EqualValues(t, 1, a.State("a").Generation, "a redundant Join must not increment the generation")
	require.NoError(t, a.Join("a", 2, "z"))
	require.NoError(t, a.Leave("a"))
	require.NoError(t, a.Leave("a"))
	require.Equal(t, gossip.Admin{Status: gossip.Left, Weight: 2, Zone: "z", Generation: 3}, a.State("a").Admin)
	require.NoError(t, a.Join("a", 2, "z"))
	require.Equal(t, gossip.Admin{Status: gossip.Member, Weight: 2, Zone: "z", Generation: 4}, a.State("a").Admin)
	for want, err := range map[string]error{
		"has 0 bytes, want 1 to 255":   a.Join("", 1, ""),
		"has 256 bytes, want 1 to 255": a.Join(strings.Repeat("x", 256), 1, ""),
		`weight of "b" is 0, want > 0`: a.Join("b", 0, ""),
		`weight of "b" is NaN`:         a.Join("b", math.NaN(), ""),
		`weight of "b" is +Inf`:        a.Join("b", math.Inf(1), ""),
		`zone of "b" has 256 bytes`:    a.Join("b", 1, strings.Repeat("z", 256)),
		`node "b" is not a member`:     a.Leave("b"),
	} {
		require.ErrorContains(t, err, want)
	}
	require.NoError(t, a.Join("b", 1, ""))
	require.NoError(t, a.Join("c", 1, ""))
	require.ErrorContains(t, a.Join("d", 1, ""), `cannot add node "d": table is at its WithMaxNodes limit of 3 nodes`)
	require.Equal(t, gossip.State{}, a.State("d"))
	checkTable(t, a)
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

func mustDelta(t testing.TB, tab *gossip.Table, digest []byte) []byte {
	t.Helper()
	delta, err := tab.AppendDelta(nil, digest)
	require.NoError(t, err)
	return delta
}

func TestStrings(t *testing.T) {
	require.Equal(t, "[unknown member left Status(9)]", fmt.Sprint([]gossip.Status{0, gossip.Member, gossip.Left, 9}))
	require.Equal(t, "[unheard alive suspect down Liveness(9)]", fmt.Sprint([]gossip.Liveness{0, gossip.Alive, gossip.Suspect, gossip.Down, 9}))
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

func TestNilOptions(t *testing.T) {
	_, err := gossip.New("a", gossip.WithPhi(3), nil)
	require.EqualError(t, err, "gossip: option 1 of New is nil")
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
