package httpquorum_test

import (
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/quorum/httpquorum"
	"github.com/distkit/distkit/ring"
	"github.com/stretchr/testify/require"
)

type fixedTree struct {
	httpquorum.Index
	tree *merkle.Tree
}

func (f fixedTree) Snapshot() *merkle.Tree { return f.tree }

func TestAntiEntropyArguments(t *testing.T) {
	dir := t.TempDir()
	marker, data := filepath.Join(dir, "refilling"), filepath.Join(dir, "data")
	require.NoError(t, os.WriteFile(data, []byte("rows"), 0o600))
	live, filled := ring.NewLive(ringOf(t, abc...)), newDisk()
	filled.set("key", []byte("1"))
	keyed, err := ring.New(nil, ring.WithSecret(secret))
	require.NoError(t, err)
	nginx, err := ring.New(nil, ring.WithNginx())
	require.NoError(t, err)
	newHandler := func(index httpquorum.Index, r *ring.Live, n int, path string) (*httpquorum.Handler, error) {
		return httpquorum.NewHandler("a", filled, nil, unauthenticated, httpquorum.WithAntiEntropy(index, r, n, path))
	}

	for _, c := range []struct {
		index      httpquorum.Index
		live       *ring.Live
		n          int
		path, want string
	}{
		{nil, live, 3, marker, "index is <nil>"},
		{newDisk(), nil, 3, marker, "want both to be non-nil"},
		{newDisk(), live, 1, marker, "n is 1, want at least 2"},
		{fixedTree{}, live, 3, marker, "nil or zero tree"},
		{fixedTree{tree: new(merkle.Tree)}, live, 3, marker, "nil or zero tree"},
		{newDisk(merkle.WithSecret(secret)), live, 3, marker, "hashes keys differently"},
		{newDisk(), ring.NewLive(keyed), 3, marker, "hashes keys differently"},
		{newDisk(), ring.NewLive(nginx), 3, marker, "hashes keys differently"},
		{filled, live, 3, "", `marker path is ""`},
		{filled, live, 3, dir, "want an empty file or none"},
		{filled, live, 3, data, "want an empty file or none"},
		{filled, live, 3, filepath.Join(data, "refilling"), "marker path is"},
		{filled, live, 3, filepath.Join(dir, "missing", "refilling"), "marker path is"},
		{newDisk(), live, 3, filepath.Join(dir, "missing", "refilling"), "marker path is"},
	} {
		_, err := newHandler(c.index, c.live, c.n, c.path)
		require.ErrorContains(t, err, c.want)
		require.NoFileExists(t, marker)
	}
	_, err = httpquorum.NewClient(fixedAddr(""), httpquorum.WithAntiEntropy(filled, live, 3, marker))
	require.EqualError(t, err, "httpquorum: WithAntiEntropy does not apply to NewClient")

	h, err := newHandler(fixedTree{tree: filled.tree}, new(ring.Live), 2, marker)
	require.NoError(t, err)
	require.True(t, h.Settled())
	require.Equal(t, 1, filled.tree.Len(), "even a tree that is not a snapshot must be left alone")
	_, err = newHandler(newDisk(merkle.WithSumSecret(secret)), live, 3, marker)
	require.NoError(t, err)
	_, err = newHandler(newDisk(merkle.WithSecret(secret)), ring.NewLive(keyed), 3, marker)
	require.NoError(t, err)

	plain, err := httpquorum.NewHandler("a", filled, nil, unauthenticated)
	require.NoError(t, err)
	require.True(t, plain.Settled())
	client := newClient(t, fixedAddr(""))
	require.ErrorContains(t, httpquorum.AntiEntropy(t.Context(), client, plain, time.Second), "needs a handler with WithAntiEntropy")
	require.ErrorContains(t, httpquorum.AntiEntropy(t.Context(), nil, h, time.Second), "needs a client")
	require.ErrorContains(t, httpquorum.AntiEntropy(t.Context(), client, h, 0), "interval is 0s")
}

func TestAntiEntropySchedule(t *testing.T) {
	withEmptyStore(t, func(t *testing.T, c *storeCluster) {
		c.every = 100 * time.Second
		c.ring = ringOf(t, abc...)
		c.provision("a", "b", "c", "d")
		for name, node := range c.nodes {
			node.disk.set("key", []byte("1"))
			c.serve(name)
		}
		var mu sync.Mutex
		var seconds []int
		start := time.Now()
		c.beforeRequest(func(r *http.Request) error {
			mu.Lock()
			defer mu.Unlock()
			if r.URL.Host == "b" {
				seconds = append(seconds, int(time.Since(start).Seconds()))
			}
			return nil
		})
		c.start("a")
		synctest.Sleep(150 * time.Second)
		c.setRing(ringOf(t, abc...))
		synctest.Sleep(100 * time.Second)
		c.setRing(ringOf(t, "a", "b", "c", "d"))
		synctest.Sleep(150 * time.Second)
		c.kill("a")
		require.Equal(t, []int{0, 30, 130, 230, 250, 280, 380}, seconds)
	})
}

func TestRepairOfMissedWrites(t *testing.T) {
	withStore(t, fiveNodes, func(t *testing.T, c *storeCluster) {
		c.writeAll(c.ring)
		synctest.Sleep(c.every)
		rows := 0
		for name, node := range c.nodes {
			require.Zero(t, c.missing(name))
			rows += len(node.disk.rows())
			node.disk.gets.Store(0)
		}
		require.Equal(t, 3*200, rows, "only owners may hold a key")
		synctest.Sleep(c.every)
		for _, node := range c.nodes {
			require.Zero(t, node.disk.gets.Load(), "equal replicas must read no rows")
		}
	})
}

func TestLogOfFailingRepair(t *testing.T) {
	withStore(t, abc, func(t *testing.T, c *storeCluster) {
		c.kill("c")
		c.kill("a")
		c.start("a")
		synctest.Sleep(299 * time.Second)
		require.Empty(t, c.log.String())
		synctest.Sleep(31 * time.Second)
		c.requireLogged("repair keeps failing", "pulling from", "connection refused")
	})
}

// Nodes get the option one at a time.
func TestRollingAdoption(t *testing.T) {
	withStore(t, abc, func(t *testing.T, c *storeCluster) {
		dropOption := func(name string) {
			c.kill(name)
			h, err := httpquorum.NewHandler(name, c.nodes[name].disk, nil, httpquorum.WithSecret(secret))
			require.NoError(t, err)
			c.serving.Store(name, h)
		}
		for _, name := range abc {
			dropOption(name)
		}
		for _, name := range abc {
			c.start(name)
			c.requireReadable()
			synctest.Sleep(2 * time.Minute)
		}
		require.Zero(t, c.missing("a"))
		require.Empty(t, c.log.String())

		dropOption("b")
		c.wipe("a")
		c.start("a")
		synctest.Sleep(11 * time.Second)
		c.requireLogged("the refill is stuck", "lacks WithAntiEntropy")
		require.Equal(t, 200, c.rejects("a"))
	})
}
