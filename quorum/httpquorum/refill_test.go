package httpquorum_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/quorum/hints"
	"github.com/distkit/distkit/quorum/httpquorum"
	"github.com/distkit/distkit/ring"
	"github.com/stretchr/testify/require"
)

var fiveNodes = []string{"a", "b", "c", "d", "e"}

// slowRepair delays each anti-entropy request, so that a test can read in the middle of a refill.
func slowRepair(r *http.Request) error {
	if r.Method == http.MethodPost {
		time.Sleep(100 * ms)
	}
	return nil
}

func TestNewCluster(t *testing.T) {
	withEmptyStore(t, func(t *testing.T, c *storeCluster) {
		c.add("a")
		synctest.Sleep(time.Minute)
		c.add("b")
		synctest.Sleep(time.Minute)
		require.False(t, c.nodes["a"].handler.Settled(), "the ring has fewer than N members")
		c.add("c")
		synctest.Sleep(time.Second)
		c.writeAll(c.ring)
		c.requireReadable()
		c.settle()
		require.Empty(t, c.log.String())
	})
}

func TestWipeOneDiskAtATime(t *testing.T) {
	for _, names := range [][]string{abc, fiveNodes} {
		withStore(t, names, func(t *testing.T, c *storeCluster) {
			c.beforeRequest(slowRepair)
			for _, name := range names[:3] {
				node := c.wipe(name)
				c.start(name)
				require.FileExists(t, node.marker)
				require.Equal(t, 200, c.rejects(name))
				c.requireReadable()
				synctest.Sleep(29 * time.Second)
				require.Zero(t, c.missing(name))
				require.False(t, node.handler.Settled())
				synctest.Sleep(3 * time.Second)
				require.True(t, node.handler.Settled())
				require.NoFileExists(t, node.marker)
			}
			c.requireReadable()
			require.Empty(t, c.log.String())
		})
	}
}

// During a refill, a node answers for the keys that it has copied, and never for those that it does not own.
func TestRefillRejectsByKey(t *testing.T) {
	withStore(t, fiveNodes, func(t *testing.T, c *storeCluster) {
		c.wipe("a")
		c.kill("e")
		c.start("a")
		synctest.Sleep(time.Second)
		for key := range c.acked {
			owners := c.ring.AppendOwnersString(nil, key, 3)
			_, err := c.client.Get(t.Context(), at("a", "a"), key)
			require.Equal(t, slices.Contains(owners, "a") && !slices.Contains(owners, "e"), err == nil, "%v: %v", owners, err)
		}
	})
}

// A node that keeps its disk needs no refill, so the store is available as soon as a quorum is back.
func TestPowerCut(t *testing.T) {
	withStore(t, abc, func(t *testing.T, c *storeCluster) {
		for _, name := range abc {
			c.kill(name)
		}
		c.start("a")
		c.start("b")
		require.True(t, c.nodes["a"].handler.Settled())
		c.requireReadable()
	})
}

func TestRestoredBackup(t *testing.T) {
	for _, restart := range []bool{true, false} {
		withStore(t, abc, func(t *testing.T, c *storeCluster) {
			node := c.nodes["a"]
			backup := node.disk.rows()
			c.writeAll(c.ring)
			c.beforeRequest(slowRepair)
			require.NoError(t, os.WriteFile(node.marker, nil, 0o600))
			if restart {
				c.kill("a")
			}
			for key := range c.acked {
				node.disk.purge(key)
			}
			for key, value := range backup {
				node.disk.set(key, value)
			}
			if restart {
				c.start("a")
			} else {
				synctest.Sleep(250 * ms)
			}
			require.Equal(t, 200, c.rejects("a"))
			c.settle()
			require.Zero(t, c.missing("a"))
		})
	}
}

// A step is a request or a Put. After each, the node dies, and restarts unable to reach its peers.
func TestKillAtEachStepOfRefill(t *testing.T) {
	withStore(t, abc, func(t *testing.T, c *storeCluster) {
		for limit, finished := int64(0), false; !finished; limit += 1 + limit/testkit.Size[int64](t, 1, 8) {
			var steps atomic.Int64
			step := func() error {
				if steps.Add(1) > limit {
					return syscall.ECONNRESET
				}
				return nil
			}
			node := c.wipe("a")
			node.disk.beforePut(func(context.Context, string) error { return step() })
			c.beforeRequest(func(r *http.Request) error {
				if r.Method == http.MethodPost {
					return step()
				}
				return nil
			})
			c.start("a")
			synctest.Sleep(32 * time.Second)
			finished = node.handler.Settled()
			c.kill("a")

			steps.Store(limit)
			c.start("a")
			require.Equal(t, finished, node.handler.Settled(), "after %d steps", limit)
			c.requireReadable()
			steps.Store(-1e9)
			c.settle()
			require.Zero(t, c.missing("a"), "after %d steps", limit)
		}
	})
}

// A node that has also lost its gossip state starts alone in its ring, and finds the members one by one.
func TestWipeWithLostRing(t *testing.T) {
	withStore(t, abc, func(t *testing.T, c *storeCluster) {
		node := c.wipe("a")
		node.live = ring.NewLive(ringOf(t, "a"))
		c.start("a")
		for _, found := range []string{"b", "c"} {
			synctest.Sleep(time.Minute)
			require.False(t, node.handler.Settled())
			require.Equal(t, 200, c.rejects("a"))
			require.NoError(t, node.live.Add(ring.Node{ID: found}))
			synctest.Sleep(time.Second)
			require.Subset(t, node.disk.rows(), c.nodes[found].disk.rows())
		}
		c.requireLogged("the refill is stuck", "fewer than N members")
		require.Zero(t, c.rejects("a"))
		c.settle()
	})
}

func TestWipeBesideDeadNode(t *testing.T) {
	for cause, dead := range map[string]http.Handler{"connection refused": nil, "deadline exceeded": hang} {
		withStore(t, abc, func(t *testing.T, c *storeCluster) {
			c.kill("c")
			if dead != nil {
				c.serving.Store("c", dead)
			}
			node := c.wipe("a")
			c.start("a")
			synctest.Sleep(100 * ms)
			require.Equal(t, c.nodes["b"].disk.rows(), node.disk.rows(), "c must not delay the pull from b")
			synctest.Sleep(9 * time.Second)
			require.Empty(t, c.log.String())
			synctest.Sleep(2 * time.Second)
			c.requireLogged("the refill is stuck", "pulling from", cause)
			require.Regexp(t, `pulling from \W*c\W`, c.log.String())

			synctest.Sleep(time.Minute)
			require.False(t, node.handler.Settled())
			require.Equal(t, 200, c.rejects("a"))
			c.start("c")
			c.settle()
			require.Zero(t, c.missing("a"))
		})
	}
}

func TestAddNodes(t *testing.T) {
	for _, added := range [][]string{{"d"}, {"d", "e"}, {"d", "e", "f"}} {
		t.Run(strings.Join(added, ""), func(t *testing.T) {
			withStore(t, abc, func(t *testing.T, c *storeCluster) {
				old := c.ring
				c.beforeRequest(slowRepair)
				c.add(added...)
				for range testkit.Size(t, 4, 12) {
					c.requireNoWrongRead()
					synctest.Sleep(300 * ms)
				}
				synctest.Sleep(20 * time.Second)
				c.requireReadable()

				c.writeAll(old) // from a coordinator that has not heard of the change
				c.settle()
				c.requireReadable()
				for _, name := range added {
					require.Zero(t, c.missing(name))
				}
				require.Empty(t, c.log.String())
			})
		})
	}
}

// New owners can displace both holders of a write, so they must wait for the former owners.
func TestAddNodesBesideDeadFormerOwner(t *testing.T) {
	withStore(t, abc, func(t *testing.T, c *storeCluster) {
		c.kill("b")
		c.kill("c")
		c.add("d", "e", "f")
		synctest.Sleep(time.Minute)
		c.requireNoWrongRead()
		require.Equal(t, 200, c.rejects("d"))
		c.start("b")
		c.start("c")
		c.settle()
		c.requireReadable()
	})
}

// On a fast network, the pulls of shared ranges finish before the wide ones begin, and must not count as wide.
func TestAddNodesBeforePullsWiden(t *testing.T) {
	withStore(t, abc, func(t *testing.T, c *storeCluster) {
		c.add("d", "e", "f")
		for range 5 {
			synctest.Sleep(100 * ms)
			c.requireNoWrongRead()
		}
		c.requireReadable()
	})
}

// Only the keys that two new nodes share wait for every member.
func TestAddNodesRejectsByKey(t *testing.T) {
	withStore(t, fiveNodes, func(t *testing.T, c *storeCluster) {
		c.kill("e")
		c.add("f", "g")
		synctest.Sleep(time.Second)
		for key := range c.acked {
			owners := c.ring.AppendOwnersString(nil, key, 3)
			_, err := c.client.Get(t.Context(), at("f", "f"), key)
			waits := slices.Contains(owners, "e") || slices.Contains(owners, "g")
			require.Equal(t, slices.Contains(owners, "f") && !waits, err == nil, "%v: %v", owners, err)
		}
	})
}

// Nodes join, crash and lose their disks at random times.
func TestRandomGrowth(t *testing.T) {
	for seed := range testkit.Seeds(t, testkit.Size[uint64](t, 1, 10)) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		withStore(t, abc, func(t *testing.T, c *storeCluster) {
			c.beforeRequest(slowRepair)
			names := slices.Clone(abc)
			for i := range 12 {
				switch victim := names[rnd.IntN(len(names))]; rnd.IntN(4) {
				case 0, 1:
					names = append(names, fmt.Sprint("n", i))
					c.add(names[len(names)-1])
				case 2:
					c.kill(victim)
					synctest.Sleep(testkit.Amount(rnd, time.Minute))
					c.requireNoWrongRead()
					c.start(victim)
				case 3:
					c.settle()
					c.wipe(victim)
					c.start(victim)
					c.requireNoWrongRead()
					c.settle()
				}
				synctest.Sleep(time.Duration(rnd.IntN(1<<rnd.IntN(16))) * ms)
				c.requireNoWrongRead()
				if rnd.IntN(3) == 0 {
					c.writeAll(c.ring)
				}
			}
			c.settle()
			c.requireReadable()
		})
	}
}

func TestRingChangeDuringRefill(t *testing.T) {
	withStore(t, abc, func(t *testing.T, c *storeCluster) {
		node := c.wipe("a")
		c.start("a")
		for range 20 { // as gossip does
			synctest.Sleep(time.Second)
			c.setRing(ringOf(t, abc...))
		}
		require.Zero(t, c.rejects("a"), "an equal ring is no change")

		c.beforeRequest(slowRepair)
		c.add("d")
		require.Equal(t, 200, c.rejects("a"))
		synctest.Sleep(29 * time.Second)
		require.False(t, node.handler.Settled())
		c.settle()
	})
}

// This follows "Move data to a new ring" in docs/ring.md.
func TestFiveSteps(t *testing.T) {
	heavy, err := ringOf(t, fiveNodes...).Update(ring.Node{ID: "a", Weight: 5}, ring.Node{ID: "b", Weight: 3})
	require.NoError(t, err)
	for name, to := range map[string]struct {
		ring *ring.Ring
		n    int
	}{
		"replace": {ringOf(t, "a", "b", "f", "g", "h"), 3},
		"remove":  {ringOf(t, abc...), 3},
		"weights": {heavy, 3},
		"N":       {ringOf(t, "a", "b", "c", "d", "e", "f"), 5},
	} {
		t.Run(name, func(t *testing.T) {
			withStore(t, fiveNodes, func(t *testing.T, c *storeCluster) {
				from := c.ring
				var added []string
				for i := range to.ring.Len() {
					if name := to.ring.Node(i).ID; c.nodes[name] == nil {
						added = append(added, name)
						c.provision(name)
						c.start(name)
					}
				}
				writeToBoth := func() {
					c.version++
					for i := range 100 {
						c.write(from, 3, i)
						c.write(to.ring, to.n, i)
					}
				}
				check := func() {
					c.requireReadable()
					synctest.Sleep(time.Minute)
				}

				writeToBoth() // step 1
				check()

				for key := range c.acked { // step 2
					var value []byte
					for _, owner := range from.AppendOwnersString(nil, key, 3)[:2] {
						value = newer(value, c.nodes[owner].disk.value(key))
					}
					for _, owner := range to.ring.AppendOwnersString(nil, key, to.n) {
						c.nodes[owner].disk.set(key, value)
					}
				}
				for _, name := range added {
					require.NoError(t, os.Remove(c.nodes[name].marker))
				}
				synctest.Sleep(time.Second)

				c.n = to.n // step 3
				c.setRing(to.ring)
				c.requireReadable()
				for name := range c.nodes {
					if to.n != 3 {
						c.kill(name)
						c.start(name)
					}
				}
				writeToBoth()
				check()

				c.writeAll(to.ring) // step 4
				check()

				kept := 0
				for name := range c.nodes { // step 5
					c.deleteUnowned(name)
				}
				check()
				synctest.Sleep(c.every)
				for _, node := range c.nodes {
					kept += len(node.disk.rows())
				}
				require.Equal(t, 200*to.n, kept)
				require.Empty(t, c.log.String())
			})
		})
	}
}

// Former owners keep their old rows, which neither repair nor a refill may bring back.
func TestPurgedKeysStayPurged(t *testing.T) {
	withStore(t, abc, func(t *testing.T, c *storeCluster) {
		c.add("d", "e", "f")
		c.settle()
		c.purgeAll()
		require.NotEmpty(t, c.nodes["a"].disk.rows())
		for _, name := range []string{"d", "e"} {
			c.wipe(name)
			c.start(name)
			c.settle()
		}
		synctest.Sleep(c.every)
		for name := range c.nodes {
			require.Zero(t, c.missing(name), name)
		}
	})
}

// A node that pulled under an intermediate ring holds rows that no Move between the first and last rings lists.
// Step 5 must delete those too, or the wide pulls of later nodes would revive them.
func TestPurgeAfterStaggeredGrowth(t *testing.T) {
	withStore(t, abc, func(t *testing.T, c *storeCluster) {
		c.add("d")
		synctest.Sleep(time.Second)
		c.add("e")
		c.settle()
		require.Positive(t, c.deleteUnowned("d"))
		for name := range c.nodes {
			c.deleteUnowned(name)
		}
		c.purgeAll()
		c.add("f", "g")
		c.settle()
		c.requireReadable()
	})
}

// A marked node accepts its hints, which do not end its refill, and still serves as another node's fallback.
func TestHintsDuringRefill(t *testing.T) {
	withStore(t, abc, func(t *testing.T, c *storeCluster) {
		node := c.wipe("a")
		node.hints = hints.NewMemory(1 << 20)
		c.serve("a")
		missed := hints.NewMemory(1 << 20)
		require.NoError(t, missed.PutAt(time.Now(), hints.Hint{Owner: "a", Key: keyName(0), Value: []byte("9 hint")}))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.NoError(t, httpquorum.HandOff(ctx, c.client, missed, time.Second))
		require.Equal(t, 200, c.rejects("a"))

		require.NoError(t, c.client.Put(t.Context(), at("a", "b"), "key", []byte("1 hint")))
		value, err := c.client.Get(t.Context(), at("a", "b"), "key")
		require.NoError(t, err)
		require.Equal(t, "1 hint", string(value))

		c.start("a")
		c.settle()
		require.Equal(t, "9 hint", string(node.disk.value(keyName(0))))
		require.Equal(t, 1, c.missing("a"))
	})
}

func TestQuorumReadDuringRefill(t *testing.T) {
	withStore(t, abc, func(t *testing.T, c *storeCluster) {
		c.wipe("a")
		c.serve("a")
		coordinator, err := quorum.New(3, 2, 2, quorum.WithRepair(quorum.RepairBlocking))
		require.NoError(t, err)
		defer coordinator.Close(t.Context())
		for key, want := range c.acked {
			res, err := quorum.Read(t.Context(), coordinator, abc, c.client.Read(key, newer))
			require.NoError(t, err)
			require.Equal(t, want, string(res.Value))
		}
		c.kill("b")
		_, err = quorum.Read(t.Context(), coordinator, abc, c.client.Read(keyName(0), newer))
		require.ErrorIs(t, err, quorum.ErrNoQuorum)
	})
}

func TestMarkerWithoutAntiEntropy(t *testing.T) {
	withStore(t, abc, func(t *testing.T, c *storeCluster) {
		node := c.wipe("a")
		c.serve("a")
		require.Equal(t, 200, c.rejects("a"))
		require.Empty(t, c.log.String())
		synctest.Sleep(10 * time.Second)
		require.Equal(t, 200, c.rejects("a"))
		c.requireLogged("the refill is stuck", "AntiEntropy is not running")

		dir := filepath.Dir(node.marker)
		require.NoError(t, os.Rename(dir, dir+".unmounted"))
		synctest.Sleep(time.Second)
		require.False(t, node.handler.Settled(), "a missing directory is not a deleted marker")
		require.NoError(t, os.Rename(dir+".unmounted", dir))

		require.NoError(t, os.Remove(node.marker))
		synctest.Sleep(time.Second)
		require.Zero(t, c.rejects("a"))
		require.True(t, node.handler.Settled())
	})
}

func TestRefillOutsideRing(t *testing.T) {
	withStore(t, abc, func(t *testing.T, c *storeCluster) {
		c.provision("d")
		c.start("d")
		synctest.Sleep(10 * time.Minute)
		require.False(t, c.nodes["d"].handler.Settled())
		require.Empty(t, c.log.String())
		require.Equal(t, 200, c.rejects("d"))
		c.requireLogged("this node is not in the ring")
	})
}
