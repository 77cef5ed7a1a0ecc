package node

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/examples/internal/storage"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// An interrupted ring change is visible on every node, blocks other changes, and can be canceled or
// resumed. Removing a dead member allows tombstones to be purged again.
func TestInterruptedRingChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, client := startGroup(t, withGrace(time.Second))
		keys := g.write(client, 20)
		g.kill("node-5")
		require.Eventually(t, g.livenessConverged, 10*time.Second, 20*time.Millisecond)
		g.delete(client, keys[:10])
		one, two := g.nodes["node-1"], g.nodes["node-2"]
		after, err := one.members.Ring().Remove("node-5")
		require.NoError(t, err)
		interrupt := func() {
			_, err := one.prepare(t.Context(), one.upNodes(after), after)
			require.NoError(t, err)
			for _, n := range g.nodes {
				require.Equal(t, "remove node-5", n.State().Change.String())
			}
		}
		interrupt()
		_, err = two.Remove(t.Context(), "node-4")
		assert.ErrorContains(t, err, `the change "remove node-5" is in progress`)
		require.NoError(t, two.Cancel(t.Context()))
		assert.Nil(t, one.State().Change)
		interrupt()
		_, err = two.Remove(t.Context(), "node-5")
		require.NoError(t, err)
		assert.Nil(t, one.State().Change)
		g.awaitPurge(keys[:10]...)
		for _, key := range keys[10:] {
			assert.Equal(t, 3, g.copies(key), key)
		}
		_, err = two.Remove(t.Context(), "node-5")
		assert.ErrorContains(t, err, `node is "node-5", want one of the members`)
	})
}

// The node that led a change forgets it right after the decision, as it would in a restart.
// Rerunning the command there must complete the last step on the other nodes.
func TestResumeDecidedChangeAfterRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _ := startGroup(t, defaultSettings)
		g.awaitCaughtUp()
		time.Sleep(time.Second) // a node refutes its removal during its first rounds
		one, two := g.nodes["node-1"], g.nodes["node-2"]
		after := must(one.members.Ring().Remove("node-5"))
		_, err := one.prepare(t.Context(), g.names, after)
		require.NoError(t, err)
		require.NoError(t, one.members.Remove("node-5"))
		require.NoError(t, one.awaitRing(t.Context(), namesOf(after), after))
		_, err = one.serveMove(&request{})
		require.NoError(t, err)
		require.NotNil(t, two.State().Change)

		_, err = one.Remove(t.Context(), "node-5")
		require.NoError(t, err)
		assert.Nil(t, two.State().Change)
	})
}

// A removal succeeds even if a node misses the last step. Repeating the command then finishes that
// step, and only after that does it report that there is nothing to remove.
func TestRepeatedRemoveAfterMissedLastStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _ := startGroup(t, defaultSettings)
		g.awaitCaughtUp()
		time.Sleep(time.Second) // a node refutes its removal during its first rounds
		one, slow := g.nodes["node-1"], g.nodes["node-2"]
		after := must(one.members.Ring().Remove("node-5"))
		_, err := one.prepare(t.Context(), g.names, after)
		require.NoError(t, err)
		require.NoError(t, one.members.Remove("node-5"))
		require.NoError(t, one.awaitRing(t.Context(), namesOf(after), after))
		for _, n := range g.nodes {
			if n != slow {
				_, err = n.serveMove(&request{})
				require.NoError(t, err)
			}
		}

		fetched, err := one.Remove(t.Context(), "node-5")
		require.NoError(t, err)
		assert.Zero(t, fetched)
		assert.Nil(t, slow.State().Change)
		_, err = one.Remove(t.Context(), "node-5")
		assert.ErrorIs(t, err, ErrNoMember)
	})
}

// If a node has lost track of a change or is down, the error must say so.
func TestRingChangeErrorMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _ := startGroup(t, defaultSettings)
		one := g.nodes["node-1"]
		_, err := one.call(t.Context(), "node-2", "/i/merkle", storage.AppendBytes(nil, "node-6"))
		assert.ErrorContains(t, err, "node-2 knows of no change that adds it: it has restarted")

		g.kill("node-4")
		_, err = one.Remove(t.Context(), "node-5")
		assert.ErrorContains(t, err, "you can run the command again")
		assert.ErrorContains(t, err, "node-4")
	})
}

// The last step of a ring change reads no copies, so its duration does not depend on value sizes.
func TestEndRingChangeReadsNoCopies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, client := startGroup(t, defaultSettings)
		g.write(client, 100)
		g.awaitCaughtUp()
		one, leaving := g.nodes["node-1"], g.nodes["node-5"]
		_, err := one.prepare(t.Context(), g.names, must(one.members.Ring().Remove("node-5")))
		require.NoError(t, err)
		require.NoError(t, one.members.Remove("node-5"))
		time.Sleep(2 * time.Second)
		synctest.Wait() // a repair that is due at this instant could also read copies

		held := leaving.Tree().Len()
		require.NotZero(t, held)
		reads := leaving.engine.Stats().Reads
		_, err = leaving.serveMove(&request{})
		require.NoError(t, err)
		assert.Len(t, leaving.collector.allMovedKeys(), held)
		assert.Equal(t, reads, leaving.engine.Stats().Reads)
	})
}
