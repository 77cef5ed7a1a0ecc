package httpquorum_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit"
	"github.com/distkit/distkit/internal/dev/testkit/logtest"
	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/quorum/hints"
	"github.com/distkit/distkit/quorum/httpquorum"
	"github.com/distkit/distkit/ring"
	"github.com/stretchr/testify/require"
)

// disk is an indexed store that outlives its node's process.
type disk struct {
	mu     sync.Mutex
	values map[string][]byte
	keys   map[uint64]string
	tree   *merkle.Tree

	gets, puts   atomic.Int64
	onGet, onPut atomic.Pointer[func(ctx context.Context, key string) error] // run first, and can fail the call
	onSnapshot   atomic.Pointer[func()]
}

func newDisk(opts ...merkle.TreeOption) *disk {
	tree, err := merkle.NewTree(opts...)
	if err != nil {
		panic(err)
	}
	return &disk{values: map[string][]byte{}, keys: map[uint64]string{}, tree: tree}
}

func (d *disk) beforeGet(f func(ctx context.Context, key string) error) { d.onGet.Store(&f) }
func (d *disk) beforePut(f func(ctx context.Context, key string) error) { d.onPut.Store(&f) }
func (d *disk) beforeSnapshot(f func())                                 { d.onSnapshot.Store(&f) }

func (d *disk) Get(ctx context.Context, key string) ([]byte, error) {
	d.gets.Add(1)
	if f := d.onGet.Load(); f != nil {
		if err := (*f)(ctx, key); err != nil {
			return nil, err
		}
	}
	return d.value(key), nil
}

func (d *disk) Put(ctx context.Context, key string, value []byte) error {
	d.puts.Add(1)
	if f := d.onPut.Load(); f != nil {
		if err := (*f)(ctx, key); err != nil {
			return err
		}
	}
	d.set(key, value)
	return nil
}

func (d *disk) Snapshot() *merkle.Tree {
	if f := d.onSnapshot.Load(); f != nil {
		(*f)()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.tree.Snapshot()
}

func (d *disk) Key(_ context.Context, position uint64) (string, bool, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	key, ok := d.keys[position]
	return key, ok, nil
}

func (d *disk) value(key string) []byte {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.values[key]
}

func (d *disk) set(key string, value []byte) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.values[key] = newer(d.values[key], value)
	d.keys[distkit.HashString(key)] = key
	d.tree.PutString(key, d.values[key])
}

func (d *disk) purge(key string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.values, key)
	delete(d.keys, distkit.HashString(key))
	d.tree.DeleteString(key)
}

// edit runs f under the lock, so that a test can make the rows and the tree disagree.
func (d *disk) edit(f func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f()
}

func (d *disk) len() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.values)
}

func (d *disk) rows() map[string][]byte {
	d.mu.Lock()
	defer d.mu.Unlock()
	return maps.Clone(d.values)
}

// storeNode is a machine in a storeCluster. Its disk, ring and marker survive a restart.
type storeNode struct {
	disk   *disk
	live   *ring.Live
	marker string
	hints  hints.Store

	handler *httpquorum.Handler
	stop    func()
}

// storeCluster is a replicated store in virtual time, with N = 3 and R = W = 2 unless a test changes n. It
// checks reads against the writes that it has acknowledged.
type storeCluster struct {
	t       *testing.T
	log     *logtest.Log
	n       int
	every   time.Duration
	ring    *ring.Ring // the coordinator's
	nodes   map[string]*storeNode
	client  *httpquorum.Client
	acked   map[string]string
	version int

	serving   sync.Map                                  // maps a node's name to its http.Handler
	onRequest atomic.Pointer[func(*http.Request) error] // runs first, and can fail the request
	oversized atomic.Int64                              // counts the bodies of 512 KiB or more
}

// withStore runs test on a settled cluster that holds 200 keys.
func withStore(t *testing.T, names []string, test func(*testing.T, *storeCluster)) {
	withEmptyStore(t, func(t *testing.T, c *storeCluster) {
		c.add(names...)
		c.settle()
		synctest.Sleep(time.Minute) // until only the interval is left
		c.writeAll(c.ring)
		test(t, c)
	})
}

func withEmptyStore(t *testing.T, test func(*testing.T, *storeCluster)) {
	log := logtest.Capture(t)
	synctest.Test(t, func(t *testing.T) {
		c := &storeCluster{t: t, log: log, n: 3, every: 10 * time.Minute, nodes: map[string]*storeNode{}, acked: map[string]string{}}
		c.ring = ringOf(t)
		c.client = c.newClient()
		defer func() {
			for name := range c.nodes {
				c.kill(name)
			}
			time.Sleep(time.Minute) // for lingering requests
		}()
		test(t, c)
	})
}

func ringOf(t testing.TB, names ...string) *ring.Ring {
	r, err := ring.New(ring.Nodes(names...), ring.WithVirtualNodes(16))
	require.NoError(t, err)
	return r
}

func (c *storeCluster) newClient(opts ...httpquorum.Option) *httpquorum.Client {
	url := func(node string) string { return "http://" + node }
	return newClient(c.t, url, append(opts, httpquorum.WithSecret(secret), httpquorum.WithHTTPClient(&http.Client{Transport: c}))...)
}

func (c *storeCluster) beforeRequest(f func(*http.Request) error) { c.onRequest.Store(&f) }

func (c *storeCluster) RoundTrip(r *http.Request) (*http.Response, error) {
	if f := c.onRequest.Load(); f != nil {
		if err := (*f)(r); err != nil {
			return nil, err
		}
	}
	h, ok := c.serving.Load(r.URL.Host)
	if !ok {
		return nil, syscall.ECONNREFUSED
	}
	w := httptest.NewRecorder()
	h.(http.Handler).ServeHTTP(w, r)
	if max(r.ContentLength, int64(w.Body.Len())) >= 512<<10 {
		c.oversized.Add(1)
	}
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	return w.Result(), nil
}

// hang is a node that accepts requests and never responds.
var hang = http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body)
	<-r.Context().Done()
})

// setRing gives every node and the coordinator a new ring.
func (c *storeCluster) setRing(r *ring.Ring) {
	c.ring = r
	for _, node := range c.nodes {
		node.live.CompareAndSwap(node.live.Load(), r)
	}
}

// provision creates machines that are not running yet.
func (c *storeCluster) provision(names ...string) {
	for _, name := range names {
		c.nodes[name] = &storeNode{disk: newDisk(), live: ring.NewLive(c.ring), marker: filepath.Join(c.t.TempDir(), "refilling")}
	}
}

// add adds empty nodes to the ring, and starts them.
func (c *storeCluster) add(names ...string) {
	c.provision(names...)
	grown, err := c.ring.Add(ring.Nodes(names...)...)
	require.NoError(c.t, err)
	c.setRing(grown)
	for _, name := range names {
		c.start(name)
	}
}

// serve starts a node's handler, but not its repair.
func (c *storeCluster) serve(name string, opts ...httpquorum.Option) {
	node := c.nodes[name]
	var err error
	node.handler, err = httpquorum.NewHandler(name, node.disk, node.hints, append(opts, httpquorum.WithSecret(secret),
		httpquorum.WithAntiEntropy(node.disk, node.live, c.n, node.marker))...)
	require.NoError(c.t, err)
	c.serving.Store(name, node.handler)
}

func (c *storeCluster) start(name string, opts ...httpquorum.Option) {
	c.serve(name, opts...)
	node, client, every := c.nodes[name], c.newClient(opts...), c.every
	ctx, cancel := context.WithCancel(c.t.Context())
	done := make(chan error)
	go func() { done <- httpquorum.AntiEntropy(ctx, client, node.handler, every) }()
	node.stop = sync.OnceFunc(func() {
		cancel()
		require.NoError(c.t, <-done)
	})
}

func (c *storeCluster) kill(name string) {
	c.serving.Delete(name)
	if stop := c.nodes[name].stop; stop != nil {
		stop()
	}
}

// wipe stops a node and replaces its disk.
func (c *storeCluster) wipe(name string) *storeNode {
	c.kill(name)
	node := c.nodes[name]
	node.disk = newDisk()
	require.NoError(c.t, os.RemoveAll(node.marker))
	return node
}

// settle waits for every node to settle.
func (c *storeCluster) settle() {
	c.t.Helper()
	for range 40 {
		if !slices.ContainsFunc(slices.Collect(maps.Values(c.nodes)), func(n *storeNode) bool { return !n.handler.Settled() }) {
			return
		}
		synctest.Sleep(2 * time.Second)
	}
	require.Fail(c.t, "a node has not settled", c.log.String())
}

func keyName(i int) string { return fmt.Sprint(private, "-", i) }

// writeAll writes a new version of 200 keys, each to exactly a majority of its owners in each ring.
func (c *storeCluster) writeAll(rings ...*ring.Ring) {
	c.version++
	for i := range 200 {
		for _, r := range rings {
			c.write(r, c.n, i)
		}
	}
}

func (c *storeCluster) write(r *ring.Ring, n, i int) {
	key, value := keyName(i), fmt.Sprint(c.version, " ", private)
	owners := r.AppendOwnersString(nil, key, n)
	for j := range n/2 + 1 {
		owner := owners[(i+c.version+j)%n]
		require.NoError(c.t, c.client.Put(c.t.Context(), at(owner, owner), key, []byte(value)))
	}
	c.acked[key] = value
}

// deleteUnowned runs step 5 of docs/ring.md on a node, and returns the number of rows that it deleted.
func (c *storeCluster) deleteUnowned(name string) (n int) {
	owned := slices.Collect(c.ring.Ranges(name, c.n))
	for key := range c.nodes[name].disk.rows() {
		if !slices.ContainsFunc(owned, func(r ring.Range) bool { return r.Contains(c.ring.HashString(key)) }) {
			c.nodes[name].disk.purge(key)
			n++
		}
	}
	return n
}

// purgeAll deletes every key from its owners, as if it were a tombstone.
func (c *storeCluster) purgeAll() {
	for key := range c.acked {
		for _, owner := range c.ring.AppendOwnersString(nil, key, c.n) {
			c.nodes[owner].disk.purge(key)
		}
		c.acked[key] = ""
	}
}

// read reads every key from each of its owners. It returns the number of keys for which some read quorum
// gives a wrong result, and the number that have no read quorum.
func (c *storeCluster) read() (wrong, failed int) {
	for key, want := range c.acked {
		var answers, stale int
		for _, owner := range c.ring.AppendOwnersString(nil, key, c.n) {
			if value, err := c.client.Get(context.Background(), at(owner, owner), key); err == nil {
				answers++
				if string(value) != want {
					stale++
				}
			}
		}
		if stale > c.n/2 {
			wrong++
		} else if answers <= c.n/2 {
			failed++
		}
	}
	return wrong, failed
}

func (c *storeCluster) requireNoWrongRead() (failed int) {
	c.t.Helper()
	wrong, failed := c.read()
	require.Zero(c.t, wrong, "keys that read wrong")
	return failed
}

func (c *storeCluster) requireReadable() {
	c.t.Helper()
	require.Zero(c.t, c.requireNoWrongRead(), "keys that cannot be read")
}

// rejects returns the number of keys that a node rejects reads of, with status 503.
func (c *storeCluster) rejects(name string) (n int) {
	for key := range c.acked {
		_, err := c.client.Get(context.Background(), at(name, name), key)
		if status, ok := errors.AsType[*httpquorum.StatusError](err); ok && status.Code == http.StatusServiceUnavailable {
			require.False(c.t, quorum.IsPermanent(err))
			require.NotErrorIs(c.t, err, httpquorum.ErrForeignAnswer)
			n++
		} else {
			require.NoError(c.t, err)
		}
	}
	return n
}

// missing returns the number of keys that a node owns, but does not have the latest version of.
func (c *storeCluster) missing(name string) (n int) {
	for key, want := range c.acked {
		if slices.Contains(c.ring.AppendOwnersString(nil, key, c.n), name) && string(c.nodes[name].disk.value(key)) != want {
			n++
		}
	}
	return n
}

// requireLogged checks that the log has each text, and no key or value.
func (c *storeCluster) requireLogged(texts ...string) {
	c.t.Helper()
	for _, text := range texts {
		require.Contains(c.t, c.log.String(), text)
	}
	require.NotContains(c.t, c.log.String(), private)
}
