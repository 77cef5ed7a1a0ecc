package gossip_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/quorum/gossip"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// clientCluster is a three-member cluster with clients, which gossip with the members but never join.
type clientCluster struct {
	*cluster
	opts    []gossip.Option
	clients []*gossip.Table
}

func newClientCluster(t *testing.T, opts ...gossip.Option) *clientCluster {
	c := &clientCluster{cluster: newCluster(t, 3, opts...), opts: opts}
	c.run(10)
	return c
}

func (c *clientCluster) run(rounds int) {
	for range rounds {
		c.rounds(1)
		for _, client := range c.clients {
			client.TickAt(c.now)
			pushPull(c.t, c.now, client, c.tables[c.rng.IntN(len(c.tables))])
		}
	}
}

// runClient runs a client for the given number of rounds, after which it exits.
func (c *clientCluster) runClient(name string, rounds int) {
	c.clients = append(c.clients, newTable(c.t, name, c.opts...))
	c.run(rounds)
	c.clients = c.clients[:len(c.clients)-1]
}

func (c *clientCluster) addMember(name string) *gossip.Table {
	tab := newTable(c.t, name, c.opts...)
	require.NoError(c.t, tab.Join(name, 1, ""))
	c.tables = append(c.tables, tab)
	return tab
}

func clientNames(tab *gossip.Table) (names []string) {
	for name, s := range tab.All() {
		if s.Status == gossip.Unknown {
			names = append(names, name)
		}
	}
	return names
}

func TestFullTableEvictsExitedClients(t *testing.T) {
	c := newClientCluster(t, gossip.WithMaxNodes(16))
	for i := range 13 {
		c.runClient(fmt.Sprint("client-", i), 3)
	}
	c.run(110)
	c.addMember("late")
	c.run(10)
	for _, tab := range c.tables {
		assert.Equal(t, 4, tab.Stats().Members, tab.Name())
	}
}

// New clients that arrive in one delta replace exited clients, not each other.
func TestFullTableAdmitsSeveralClients(t *testing.T) {
	c := newClientCluster(t, gossip.WithMaxNodes(6))
	for i := range 3 {
		c.runClient(fmt.Sprint("old-", i), 3)
	}
	c.run(110)
	for _, name := range []string{"a", "b", "c"} {
		client := newTable(t, name)
		client.TickAt(c.now)
		pushPull(t, c.now, client, c.tables[0])
	}
	pushPull(t, c.now, c.tables[0], c.tables[1])
	assert.Equal(t, []string{"a", "b", "c"}, clientNames(c.tables[1]))
}

func TestExitedClientIsForgotten(t *testing.T) {
	c := newClientCluster(t, gossip.WithForget(200*time.Second))
	c.clients = append(c.clients, newTable(t, "running", c.opts...))
	c.runClient("exited", 5)
	c.run(290)
	assert.Equal(t, []string{"exited", "running"}, clientNames(c.tables[0]))
	c.run(20)
	for _, tab := range append(c.clients, c.tables...) {
		assert.Equal(t, []string{"running"}, clientNames(tab), tab.Name())
	}
}

func TestNewTableAfterClientExited(t *testing.T) {
	c := newClientCluster(t)
	c.runClient("exited", 5)
	c.run(110)
	late := c.addMember("late")
	c.run(10)
	assert.Empty(t, clientNames(late))
	assert.True(t, exchangeSummaries(t, c.now, late, c.tables[0]), "summaries must omit the client")
}

func TestClientResumes(t *testing.T) {
	for name, pause := range map[string]int{"omitted": 120, "forgotten": 300} {
		t.Run(name, func(t *testing.T) {
			c := newClientCluster(t, gossip.WithForget(time.Minute))
			client := newTable(t, "client", c.opts...)
			c.clients = []*gossip.Table{client}
			c.run(5)
			c.clients = nil
			c.run(pause)
			c.clients = []*gossip.Table{client}
			c.run(200)
			pushPull(t, c.now, client, c.tables[0])
			assert.Equal(t, []string{"client"}, clientNames(c.tables[0]))
			assert.True(t, exchangeSummaries(t, c.now, client, c.tables[0]), "summaries must match again")
		})
	}
}

// Join on another node sends the client's last heartbeat along with the new membership record.
func TestForgottenClientJoins(t *testing.T) {
	c := newClientCluster(t, gossip.WithForget(time.Second))
	c.runClient("client", 5)
	c.run(120)
	require.Empty(t, clientNames(c.tables[0]))
	require.NoError(t, c.tables[1].Join("client", 1, ""))
	c.run(10)
	assert.Equal(t, gossip.Member, c.tables[0].State("client").Status)
}

// A table that started after a client exited keeps the client's entry longer than the other tables
// do. They must not pass the entry back and forth.
func TestExitedClientDoesNotCirculate(t *testing.T) {
	c := newClientCluster(t, gossip.WithForget(10*time.Second))
	c.runClient("exited", 5)
	c.run(50)
	c.addMember("late")
	c.run(120)
	for _, tab := range c.tables {
		assert.Empty(t, clientNames(tab), tab.Name())
	}
}

// A table keeps the last version of only WithMaxNodes exited clients. After more than that, a stale
// message must still not bring back the latest one.
func TestClientTombstoneLimit(t *testing.T) {
	const limit = 3
	a := newTable(t, "a", gossip.WithMaxNodes(limit), gossip.WithForget(time.Second))
	require.NoError(t, a.Join("a", 1, ""))
	now := noon
	for i := range 3 * limit {
		client := newTable(t, fmt.Sprint("client-", i))
		client.TickAt(now)
		stale := mustDelta(t, client, a.AppendDigest(nil))
		require.NoError(t, a.ApplyAt(now, stale))
		require.Equal(t, []string{client.Name()}, clientNames(a))
		for range 110 {
			now = now.Add(time.Second)
			a.TickAt(now)
		}
		require.NoError(t, a.ApplyAt(now, stale))
		require.Empty(t, clientNames(a))
	}
}

// More clients come and go than the tables can hold, so each table evicts entries that others still send.
func TestClientChurnInFullTables(t *testing.T) {
	testkit.NotUnderRace(t)
	for seed := range testkit.Seeds(t, testkit.Size[uint64](t, 1, 5)) {
		c := newClientCluster(t, gossip.WithMaxNodes(16))
		c.rng = rand.New(rand.NewPCG(seed, 3))
		for i := range 100 {
			c.clients = append(c.clients[max(0, len(c.clients)-2):], newTable(t, fmt.Sprint("client-", i), c.opts...))
			c.run(1 + c.rng.IntN(10))
		}
		c.clients = nil
		c.run(310)
		late := c.addMember("late")
		c.run(10)
		require.Empty(t, clientNames(late))
		for _, tab := range c.tables {
			require.Equal(t, 4, tab.Stats().Members, tab.Name())
			checkTable(t, tab)
		}
	}
}
