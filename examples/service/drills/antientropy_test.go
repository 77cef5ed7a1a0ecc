//go:build linux

package drills

import (
	"slices"
	"testing"

	"github.com/distkit/distkit/ring"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// This test checks the guarantee in docs/quorum.md#repair-replicas. Each write reaches only W owners, so
// losing a node's rows, or moving its keys, leaves many values with a single copy.
func TestAntiEntropy(t *testing.T) {
	beginDrill(t)
	c := newCluster(t, startPostgres(t))
	db := must(pgxpool.New(t.Context(), c.dsns["a"]))
	defer db.Close()
	c.startNginx()
	c.start("a", "b", "c")
	c.awaitSettled()
	w := startWorkload(c)
	verify := func(change string) {
		c.awaitSettled()
		acked := w.endGracePeriod()
		w.awaitProgress(200)
		t.Logf("after %s: %d writes acknowledged, %d reads checked", change, len(acked), w.reads.Load())
		assert.Zero(t, w.wrongReads.Swap(0), "wrong reads after %s", change)
		assert.Zero(t, countMissingCopies(c, acked, writeQuorum), "acknowledged writes on fewer than W owners after %s", change)
	}
	w.awaitProgress(1000)

	w.change(func() { kill(t, c.nodes["b"].cmd) })
	w.awaitProgress(50)
	must(db.Exec(t.Context(), "DROP TABLE b.carts"))
	c.start("b")
	verify("wiping b")

	w.change(func() { c.start("d") })
	verify("adding d")
}

// This test retires a node by the steps in docs/quorum.md#operate-a-store. The node dies while it holds one of the
// two copies of many writes, and no read may miss a write at any point.
func TestRetirement(t *testing.T) {
	beginDrill(t)
	c := newCluster(t, startPostgres(t))
	c.repairSeconds = 30 // AwaitRepair waits for a routine round
	c.startNginx()
	c.start(nodeNames...)
	c.awaitSettled()
	w := startWorkload(c)
	w.awaitProgress(1000)

	kill(t, c.nodes["d"].cmd)
	delete(c.nodes, "d")
	before := w.endGracePeriod()
	t.Logf("removing d now would leave %d writes on fewer than W owners", countMissingCopies(c, before, writeQuorum))
	require.NoError(t, c.operate("/repair?stopped=d"))
	assert.Zero(t, countMissingCopies(c, before, writeQuorum), "earlier writes that removing d leaves on fewer than W owners")
	require.NoError(t, c.operate("/remove/d"))
	require.NoError(t, c.operate("/repair"))
	assert.Zero(t, countMissingCopies(c, before, replicas), "earlier writes on fewer than N owners")
	for name := range c.nodes {
		awaitBody(t, c.url(name)+"/members", "3")
	}

	w.awaitProgress(200)
	acked := w.endGracePeriod()
	t.Logf("%d writes acknowledged, %d reads checked", len(acked), w.reads.Load())
	assert.Zero(t, w.wrongReads.Load(), "wrong reads")
	assert.Zero(t, countMissingCopies(c, acked, writeQuorum), "acknowledged writes on fewer than W owners")
	assert.ErrorContains(t, c.operate("/repair?stopped=c"), "at least N members")
}

// countMissingCopies counts the writes that fewer than want owners hold. It places keys on c.nodes, even if the
// nodes' rings still differ, and reads the tables directly.
func countMissingCopies(c *cluster, writes []write, want int) (missing int) {
	var placement ring.Live
	tables := map[string]map[string]string{}
	for name := range c.nodes {
		require.NoError(c.t, placement.Add(ring.Node{ID: name, Weight: 1}))
		tables[name] = readRows(c.t.Context(), c.dsns[name], name)
	}
	for _, w := range writes {
		owners := placement.Load().AppendOwnersString(nil, w.key, replicas)
		holders := slices.DeleteFunc(owners, func(name string) bool { return !w.visibleIn(tables[name][w.key]) })
		if len(holders) < want {
			missing++
		}
	}
	return missing
}
