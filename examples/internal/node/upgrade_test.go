package node

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/examples/internal/lsm"
	"github.com/distkit/distkit/examples/internal/storage"
	"github.com/distkit/distkit/vclock"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A backup made by the second release is stale if that release ran a purge after the backup.
func TestRestoreRelease2Backup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, client := startGroup(t, defaultSettings)
		kept := g.write(client, 10)
		n := g.nodes[victim]
		key := "deleted"
		for !n.ownsKey(key) {
			key += "!"
		}
		old, _ := Versions{}.Put(vclock.Clock{}, vclock.ResumeActor("node-1~abcdefghijklm"), []byte("value"))
		for _, name := range g.names {
			g.kill(name)
			purges := uint64(2)
			if name == victim {
				purges = 1
				engine, err := lsm.Open(filepath.Join(g.dir, name, dataDir), storage.FsyncOff)
				require.NoError(t, err)
				value, _ := encodeVersions(old)
				_, err = engine.Put(key, value)
				require.NoError(t, errors.Join(err, engine.Close(storage.Graceful)))
			}
			numbers, _ := clockOf("node-2", purges).MarshalBinary()
			require.NoError(t, os.WriteFile(filepath.Join(g.dir, name, removalsFile), append(storage.AppendBytes(nil, numbers), numbers...), 0o600))
		}
		for _, name := range g.names {
			g.restart(name)
		}
		g.awaitCaughtUp()
		g.awaitConvergence()
		assert.Zero(t, g.copies(key))
		for _, key := range kept {
			assert.Equal(t, 3, g.copies(key), key)
		}
	})
}

// The second release created the directories in testdata/release-2. All keys had the value "old"
// when node-3 was backed up. Then purged-0 and again-0 were deleted and purged. node-3 was restored
// and, while partitioned, accepted three writes and a delete. In node-3-interrupted, it had also
// learned of the purge and set its copies aside, but was killed before restoring those writes.
func TestUpgradeKeepsPartitionedWrites(t *testing.T) {
	want := map[string]string{"kept-0": "old", "purged-0": "", "again-0": "alone", "replaced-0": "alone", "new-0": "alone", "deleted-0": ""}
	for _, dir := range []string{victim, victim + "-interrupted"} {
		t.Run(dir, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g, client := startGroup(t, withGrace(time.Second))
				for _, name := range g.names {
					g.kill(name)
					g.restore(name, filepath.Join("testdata", "release-2", strings.Replace(name, victim, dir, 1)))
				}
				g.restart(victim)
				time.Sleep(5 * time.Second) // the node cannot yet tell whether it is stale
				g.kill(victim)
				for _, name := range g.names {
					g.restart(name)
				}
				g.awaitCaughtUp()
				g.awaitConvergence()
				client.Query = "r=3"
				for key, value := range want {
					a, err := client.Get(t.Context(), key, vclock.Clock{})
					require.NoError(t, err)
					assert.Equal(t, value, string(bytes.Join(a.Values, []byte(" and "))), key)
				}

				// The writes are now ordinary data, so restoring a later backup must not resurrect
				// them.
				backup := g.backUp(victim)
				g.delete(client, []string{"new-0"})
				g.awaitPurge("new-0", "deleted-0")
				g.kill(victim)
				g.restore(victim, backup)
				g.restart(victim)
				g.awaitCaughtUp()
				g.awaitConvergence()
				assert.Zero(t, g.copies("new-0"))
			})
		})
	}
}

// The copies and hints that a stale node drops are merged into whatever it set aside earlier.
func TestCatchUpSetsAsideDroppedData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _ := startGroup(t, defaultSettings)
		for _, name := range g.names {
			g.kill(name)
			g.restore(name, filepath.Join("testdata", "release-2", name))
		}
		aside := filepath.Join(g.dir, victim, setAsideDir, dataDir)
		earlier, _ := Versions{}.Put(vclock.Clock{}, vclock.ResumeActor("earlier"), []byte("earlier"))
		engine := must(lsm.Open(aside, storage.FsyncOff))
		must(engine.Put("purged-0", must(encodeVersions(earlier))))
		require.NoError(t, engine.Close(storage.Graceful))
		require.NoError(t, g.restart(victim).hints.put("node-1", "hinted", earlier))
		for _, name := range g.names[3:] {
			g.restart(name)
		}
		time.Sleep(time.Second) // let the node discover that it is stale before node-1 returns
		for _, name := range g.names[:2] {
			g.restart(name)
		}
		g.awaitCaughtUp()
		g.awaitConvergence()
		engine = must(lsm.Open(aside, storage.FsyncOff))
		defer engine.Close(storage.AsInCrash)
		for key, values := range map[string]int{"purged-0": 2, "hinted": 1} {
			data, _, err := engine.Get(key)
			require.NoError(t, err)
			v, _ := DecodeVersions(data) // empty if there is none
			assert.Equal(t, values, v.Len(), key)
			assert.Zero(t, g.copies(key), key)
		}
	})
}
