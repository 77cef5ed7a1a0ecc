package httpquorum_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/quorum/hints"
	"github.com/distkit/distkit/quorum/httpquorum"
	"github.com/stretchr/testify/require"
)

// This file runs "Purge tombstones" in docs/vclock.md, and the variants of it that lose data.

const tombstone = "9 deleted"

// deleteHalf writes a tombstone for every other key, to a majority of its owners.
func (c *storeCluster) deleteHalf() {
	for i := 0; i < 200; i += 2 {
		for _, owner := range c.ring.AppendOwnersString(nil, keyName(i), c.n)[:c.n/2+1] {
			require.NoError(c.t, c.client.Put(c.t.Context(), at(owner, owner), keyName(i), []byte(tombstone)))
		}
		c.acked[keyName(i)] = tombstone
	}
}

// countRows returns the number of deleted keys that an owner has a value for, and that one has a tombstone for.
func (c *storeCluster) countRows() (revived, tombstones int) {
	for key, want := range c.acked {
		var values []string
		for _, owner := range c.ring.AppendOwnersString(nil, key, c.n) {
			values = append(values, string(c.nodes[owner].disk.value(key)))
		}
		switch latest := slices.Max(values); {
		case want != tombstone:
			require.Equal(c.t, []string{want}, slices.Compact(values), "a live key")
		case latest == tombstone:
			tombstones++
		case latest != "":
			revived++
		}
	}
	return revived, tombstones
}

// A purge has a method for each step. Those that take a name run on every node.
type purge struct {
	*storeCluster
	hintWindow time.Duration
	listed     map[string]map[string][]byte // each node's rows at step 1
}

func newPurge(c *storeCluster) *purge {
	return &purge{storeCluster: c, listed: map[string]map[string][]byte{}}
}

func (p *purge) list(name string)          { p.listed[name] = p.nodes[name].disk.rows() }
func (p *purge) removeUnowned(name string) { p.deleteUnowned(name) }

func (p *purge) wait() {
	require.NoError(p.t, p.await(""))
	synctest.Sleep(p.hintWindow)
}

func (p *purge) removeTombstones(name string) {
	node := p.nodes[name]
	node.stop()
	for key, value := range p.listed[name] {
		if string(value) == tombstone && string(node.disk.value(key)) == tombstone {
			node.disk.purge(key)
		}
	}
}

func (p *purge) resume(name string) {
	p.kill(name)
	p.start(name)
}

// onEveryNode returns the actions that finish each step on every node before the next.
func (p *purge) onEveryNode(steps ...func(name string)) (actions []func()) {
	for _, step := range steps {
		for _, name := range slices.Sorted(maps.Keys(p.nodes)) {
			actions = append(actions, func() { step(name) })
		}
	}
	return actions
}

// documented returns the actions of steps 1 to 4.
func (p *purge) documented() []func() {
	return slices.Concat(p.onEveryNode(p.list), []func(){p.wait}, p.onEveryNode(p.removeUnowned, p.removeTombstones))
}

// run performs actions, and then step 5.
func (p *purge) run(actions []func()) {
	for _, action := range slices.Concat(actions, p.onEveryNode(p.resume)) {
		action()
	}
}

// withGrownStore runs test on a cluster whose first three nodes hold the old values of deleted keys that they no longer own.
func withGrownStore(t *testing.T, added []string, test func(*testing.T, *storeCluster)) {
	withEmptyStore(t, func(t *testing.T, c *storeCluster) {
		c.every = time.Minute
		c.add(abc...)
		c.writeAll(c.ring)
		require.NoError(t, c.await(""))
		for _, name := range added {
			c.add(name)
			require.NoError(t, c.await(""))
		}
		c.deleteHalf()
		test(t, c)
	})
}

// A node that was stale at step 1 keeps its tombstone, and spreads it again.
func TestPurgeLeavesLateTombstones(t *testing.T) {
	withGrownStore(t, nil, func(t *testing.T, c *storeCluster) {
		for _, want := range []int{100, 0} {
			p := newPurge(c)
			p.run(p.documented())
			require.NoError(t, c.await(""))
			revived, tombstones := c.countRows()
			require.Zero(t, revived)
			require.Equal(t, want, tombstones)
		}
	})
}

// Each retirement gives keys to nodes that must accept rows from before the purge.
func TestRetireAfterPurge(t *testing.T) {
	withGrownStore(t, []string{"d", "e"}, func(t *testing.T, c *storeCluster) {
		require.NoError(t, c.await(""))
		p := newPurge(c)
		p.run(p.documented())
		c.retire("d")
		c.retire("e")
		revived, tombstones := c.countRows()
		require.Zero(t, revived)
		require.Zero(t, tombstones)
	})
}

// A store that rejects old rows after a purge must not get as far as a second retirement, which would lose keys.
func TestRetireWithStoreThatRejectsOldRows(t *testing.T) {
	withStore(t, fiveNodes, func(t *testing.T, c *storeCluster) {
		require.NoError(t, c.await(""))
		for _, node := range c.nodes {
			node.disk.beforePut(func(context.Context, string) error { return quorum.Permanent(errBroken) })
		}
		c.kill("e")
		require.NoError(t, c.await("e"))
		c.remove("e")
		require.ErrorContains(t, c.await(""), "has yet to copy")
		c.requireLogged("repair skipped a row that the store rejected", "copying position")
	})
}

func TestInterruptedPurge(t *testing.T) {
	// revivedBy performs the first n actions, retires the node that displaced others, and counts the revived keys.
	revivedBy := func(t *testing.T, actions func(*purge) []func(), n int) (revived int) {
		withGrownStore(t, []string{"d"}, func(t *testing.T, c *storeCluster) {
			require.NoError(t, c.await(""))
			p := newPurge(c)
			p.run(actions(p)[:n])
			c.retire("d")
			revived, _ = c.countRows()
		})
		return revived
	}
	const beforeRemovals = 4 + 1
	for n := beforeRemovals; n <= beforeRemovals+8; n++ {
		t.Run(fmt.Sprint("after ", n, " actions"), func(t *testing.T) { require.Zero(t, revivedBy(t, (*purge).documented, n)) })
	}
	t.Run("tombstones first", func(t *testing.T) {
		swapped := func(p *purge) []func() {
			return slices.Concat(p.onEveryNode(p.list), []func(){p.wait}, p.onEveryNode(p.removeTombstones, p.removeUnowned))
		}
		require.Positive(t, revivedBy(t, swapped, beforeRemovals+4))
	})
}

// A hint can bring an old value to a node that no longer owns its key, and so never gets the tombstone.
func TestPurgeWithHintsForFormerOwner(t *testing.T) {
	for name, actions := range map[string]func(*purge) []func(){
		"documented": (*purge).documented,
		"unowned rows first": func(p *purge) []func() {
			return slices.Concat(p.onEveryNode(p.list, p.removeUnowned), []func(){p.wait}, p.onEveryNode(p.removeTombstones))
		},
	} {
		t.Run(name, func(t *testing.T) {
			withGrownStore(t, []string{"d"}, func(t *testing.T, c *storeCluster) {
				missed := hints.NewMemory(1 << 20)
				for key, value := range c.nodes["a"].disk.rows() {
					if string(value) != tombstone {
						require.NoError(t, missed.PutAt(time.Now(), hints.Hint{Owner: "a", Key: key, Value: value}))
					}
				}
				time.AfterFunc(9*time.Minute, func() {
					ctx, cancel := context.WithTimeout(t.Context(), time.Second)
					defer cancel()
					require.NoError(t, httpquorum.HandOff(ctx, c.client, missed, time.Second))
				})
				require.NoError(t, c.await(""))
				p := newPurge(c)
				p.hintWindow = 10 * time.Minute
				p.run(actions(p))
				c.retire("d")
				revived, _ := c.countRows()
				require.Equal(t, name != "documented", revived > 0, "%d keys were revived", revived)
			})
		})
	}
}
