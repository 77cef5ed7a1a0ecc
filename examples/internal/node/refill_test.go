package node

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/examples/internal/wire"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/vclock"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Replacing each disk as soon as the previous node stops reporting stale must lose no data. No
// purge has run, so all epochs are 0 and cannot reveal the missing data.
func TestRollingDiskReplacement(t *testing.T) {
	for _, withBackups := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			s := defaultSettings
			s.RepairEvery = time.Hour
			g, client := startGroup(t, s)
			backups := map[string]string{}
			for _, name := range g.names {
				backups[name] = t.TempDir()
				if withBackups {
					backups[name] = g.backUp(name)
				}
			}
			keys := g.write(client, 100)

			for _, name := range g.names {
				g.kill(name)
				g.restore(name, backups[name])
				n := g.restart(name)
				require.Eventually(t, func() bool { return !n.State().Stale }, time.Minute, time.Millisecond)
			}
			for _, key := range keys {
				require.Equal(t, 3, g.copies(key), key)
			}
		})
	}
}

// Changing R or W relies on a rolling restart to copy every write to all of its owners, even if hints cannot.
func TestRollingRestartRepairsAllOwners(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := startChangeGroup(t)
		keys := g.keysOf("node-1", "node-2")
		g.dropPuts("node-2")
		require.Equal(t, 10, g.acknowledged("node-1", keys[:10]))
		g.dropPuts("node-2", "node-1")
		require.Equal(t, 0, g.acknowledged("node-3", keys[10:]), "failed writes can be read too")
		require.Equal(t, 2, g.copies(keys[0]))
		require.Equal(t, 1, g.copies(keys[10]))

		for _, name := range g.names {
			g.stop(name)
			n := g.restart(name)
			require.Eventually(t, func() bool { return !n.State().Stale }, time.Minute, 50*time.Millisecond)
		}
		for _, key := range keys {
			assert.Equal(t, 3, g.copies(key), key)
		}
	})
}

// An empty node must stay stale while it can reach no peers, or only other empty ones.
func TestRefillWithOnlyEmptyPeers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, client := startGroup(t, defaultSettings)
		keys := g.write(client, 100)
		for _, name := range g.names {
			g.kill(name)
		}
		empty := g.names[1:]
		for _, name := range empty {
			g.wipe(name)
			g.restart(name)
			time.Sleep(3 * time.Second)
		}
		// node-4 shares a zone with node-1, so they have no keys in common.
		for _, name := range []string{"node-2", "node-3", "node-5"} {
			assert.True(t, g.nodes[name].State().Stale, name)
		}

		one := g.restart("node-1")
		g.awaitCaughtUp()
		for _, key := range keys {
			if one.ownsKey(key) {
				assert.Equal(t, 3, g.copies(key), key)
			}
		}
	})
}

// After an ordinary restart, syncing with one up-to-date owner is enough, even if the third owner is down.
func TestRefillWithOwnerDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, client := startGroup(t, defaultSettings)
		g.write(client, 100)
		g.kill(victim)
		g.kill("node-1")
		n := g.restart(victim)
		require.Eventually(t, func() bool { return !n.State().Stale }, time.Minute, time.Millisecond)
	})
}

// Two owners acknowledge writes that the third misses without noticing. One of them then loses its
// data, and the other stops. Reads must fail instead of missing the writes, and removing the stopped
// owner must not count as safe.
func TestReadsDuringRefill(t *testing.T) {
	for _, lost := range testkit.Size(t, []string{dataDir}, []string{"", dataDir}) {
		synctest.Test(t, func(t *testing.T) {
			s := defaultSettings
			s.Strict = true
			s.RepairEvery = time.Hour
			g, client := startGroup(t, s)
			keys := g.keysOf("node-1", "node-2")[:10]
			g.dropPuts("node-2")
			require.Equal(t, 10, g.acknowledged("node-1", keys))
			g.kill("node-1")
			g.kill(victim)
			require.NoError(t, os.RemoveAll(filepath.Join(g.dir, victim, lost)))
			g.dropPuts()

			for range 2 { // the second start finds data files
				n := g.restart(victim)
				time.Sleep(10 * time.Second)
				assert.True(t, n.State().Stale)
				for _, key := range keys {
					_, err := client.Get(t.Context(), key, vclock.Clock{})
					require.Equal(t, http.StatusServiceUnavailable, wire.Status(err), "%s: %v", key, err)
				}
				_, err := g.nodes["node-2"].Remove(t.Context(), "node-1", nil)
				require.ErrorIs(t, err, ErrUnsafe)
				g.stop(victim)
			}

			g.restart(victim)
			g.restart("node-1")
			g.awaitCaughtUp()
			g.kill("node-1")
			g.stop(victim)
			g.restart(victim)
			time.Sleep(time.Second)
			for _, key := range keys {
				found, err := client.Get(t.Context(), key, vclock.Clock{})
				require.NoError(t, err, key)
				assert.Len(t, found.Values, 1, key)
			}
		})
	}
}

// A wiped node refills, or first catches up if it has missed a purge. Either way, it must count its
// failures, back off, and finish once the cause is gone.
func TestFailingRefill(t *testing.T) {
	for _, purged := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			s := withGrace(time.Second)
			s.RepairEvery = time.Hour
			g, client := startGroup(t, s)
			keys := g.write(client, 30)
			if purged {
				g.delete(client, keys[:1])
				g.awaitPurge(keys[0])
			}
			g.awaitCaughtUp()
			held := g.nodes[victim].Tree().Len()
			g.kill(victim)
			g.wipe(victim)
			g.intercept(func(r *http.Request) error {
				if r.URL.Path == "/i/rows" {
					return errors.New("connection reset")
				}
				return nil
			})
			n := g.restart(victim)
			time.Sleep(12 * time.Second)
			assert.True(t, n.State().Stale)
			assert.Less(t, n.Repairs().Sessions, uint64(30))
			assert.GreaterOrEqual(t, n.Repairs().Failed, uint64(4))

			g.beforeCall.Store(nil)
			g.awaitCaughtUp()
			assert.Equal(t, held, n.Tree().Len())
		})
	}
}

// One response from a peer with few rows reveals all the differences.
func TestCompareInBoundedBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _ := startQuietGroup(t)
		n := g.nodes["node-1"]
		for i := range 30_000 {
			n.rows.put(fmt.Sprint("extra-", i), nil)
		}
		healed := 0
		found, err := n.compare(t.Context(), victim, func(diffs []merkle.Diff) error {
			assert.LessOrEqual(t, len(diffs), 4096)
			healed += len(diffs)
			return nil
		})
		require.NoError(t, err)
		assert.Greater(t, found, 10_000)
		assert.Equal(t, found, healed)
	})
}
