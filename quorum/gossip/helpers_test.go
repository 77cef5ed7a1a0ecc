package gossip_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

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

func mustDelta(t testing.TB, tab *gossip.Table, digest []byte) []byte {
	t.Helper()
	delta, err := tab.AppendDelta(nil, digest)
	require.NoError(t, err)
	return delta
}
