package httpquorum_test

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/distkit/distkit"
	"github.com/distkit/distkit/internal/sleep"
	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/quorum/gossip"
	"github.com/distkit/distkit/quorum/httpgossip"
	"github.com/distkit/distkit/quorum/httpquorum"
	"github.com/distkit/distkit/ring"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// This file simulates a whole store in virtual time: machines that run gossip, a replica and a coordinator.

// unionOfBits merges two bit sets.
func unionOfBits(a, b []byte) []byte {
	merged := make([]byte, max(len(a), len(b)))
	copy(merged, a)
	for i := range b {
		merged[i] |= b[i]
	}
	return merged
}

type indexedStore interface {
	httpquorum.Store
	httpquorum.Index
	Update(ctx context.Context, key string, f func(stored []byte) ([]byte, error)) ([]byte, error)
}

// A fleet is a set of machines and the network between them.
type fleet struct {
	t         *testing.T
	openStore func(*testing.T, *pageCache, *ring.Live) indexedStore
	seeds     []string
	machines  sync.Map // maps a name to its *machine
	tasks     sync.WaitGroup
	dice      *dice
}

// dice is a random number generator for concurrent use.
type dice struct {
	mu  sync.Mutex
	rnd *rand.Rand
}

func (d *dice) roll(n int) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.rnd.IntN(n)
}

// A machine has a disk, which holds dir and the durable rows, and runs at most one process.
type machine struct {
	name, dir string
	failing   atomic.Bool  // half of the writes to the disk fail
	side      atomic.Int64 // its side of a partition
	process   atomic.Pointer[process]

	mu      sync.Mutex
	durable map[string][]byte
}

type process struct {
	*machine
	fleet       *fleet
	ctx         context.Context // done once the process is killed
	kill        func()
	live        *ring.Live
	table       *gossip.Table
	gossip      *httpgossip.Node
	rows        *pageCache
	store       indexedStore
	handler     *httpquorum.Handler
	client      *httpquorum.Client
	coordinator *quorum.Coordinator
	stopRepair  func() // cancels AntiEntropy, and waits for it to return
}

func (f *fleet) machine(name string) *machine {
	m, _ := f.machines.Load(name)
	return m.(*machine)
}

func (m *machine) durableRow(key string) []byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.durable[key]
}

// provision creates a machine with an empty disk, or replaces one.
func (f *fleet) provision(name string) {
	f.machines.Store(name, &machine{name: name, dir: f.t.TempDir(), durable: map[string][]byte{}})
}

func (f *fleet) start(name string) {
	t, m := f.t, f.machine(name)
	empty, err := ring.New(nil, ring.WithVirtualNodes(32))
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	p := &process{machine: m, fleet: f, ctx: ctx, live: ring.NewLive(empty)}

	p.table, err = gossip.New(name)
	require.NoError(t, err)
	p.gossip, err = httpgossip.New(p.table, "http://"+name+"/gossip", f.seeds, httpgossip.WithSecret(secret),
		httpgossip.WithHTTPClient(&http.Client{Transport: p}), httpgossip.WithStateFile(filepath.Join(m.dir, "gossip")), httpgossip.WithRing(p.live))
	require.NoError(t, err)
	require.NoError(t, p.table.Join(name, 1, ""))

	m.mu.Lock()
	p.rows = &pageCache{process: p, visible: maps.Clone(m.durable)}
	m.mu.Unlock()
	p.store = f.openStore(t, p.rows, p.live)
	p.handler, err = httpquorum.NewHandler(name, p.store, nil, httpquorum.WithSecret(secret),
		httpquorum.WithAntiEntropy(p.store, p.live, 3, filepath.Join(m.dir, "refilling")))
	require.NoError(t, err)
	p.client = p.newClient()
	p.coordinator, err = quorum.New(3, 2, 2, quorum.WithHealth(p.table.Up))
	require.NoError(t, err)

	var running sync.WaitGroup
	p.kill = func() {
		m.process.Store(nil)
		cancel()
		p.stopRepair()
		running.Wait()
		f.tasks.Go(func() { assert.NoError(t, p.coordinator.Close(context.Background())) })
	}
	m.process.Store(p)
	p.startRepair()
	running.Go(func() {
		stopNode, err := p.gossip.Start(ctx)
		defer stopNode()
		if ctx.Err() == nil {
			assert.NoError(t, err)
		}
		<-ctx.Done()
	})
}

func (p *process) newClient() *httpquorum.Client {
	client, err := httpquorum.NewClient(func(node string) string { return "http://" + node + "/replica" },
		httpquorum.WithSecret(secret), httpquorum.WithHTTPClient(&http.Client{Transport: p}))
	require.NoError(p.fleet.t, err)
	return client
}

func (p *process) startRepair() {
	ctx, cancel := context.WithCancel(p.ctx)
	var running sync.WaitGroup
	running.Go(func() { assert.NoError(p.fleet.t, httpquorum.AntiEntropy(ctx, p.client, p.handler, time.Minute)) })
	p.stopRepair = func() {
		cancel()
		running.Wait()
	}
}

// RoundTrip delivers a request from p after a random delay. Across a partition, the request hangs.
func (p *process) RoundTrip(r *http.Request) (*http.Response, error) {
	sleep.For(r.Context(), time.Duration(p.fleet.dice.roll(20))*ms)
	known, _ := p.fleet.machines.Load(r.URL.Host)
	target, _ := known.(*machine)
	if target == nil || p.ctx.Err() != nil {
		return nil, syscall.EHOSTUNREACH
	}
	if target.side.Load() != p.side.Load() {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	server := target.process.Load()
	if server == nil {
		return nil, syscall.ECONNREFUSED
	}
	w := httptest.NewRecorder()
	if r.URL.Path == "/gossip" {
		server.gossip.ServeHTTP(w, r)
	} else {
		server.handler.ServeHTTP(w, r)
	}
	if server.ctx.Err() != nil {
		return nil, syscall.ECONNRESET
	}
	return w.Result(), r.Context().Err()
}

// A pageCache is a process's view of its rows. It shows a row before that is durable, even if it never will be.
type pageCache struct {
	*process
	visible map[string][]byte // guarded by machine.mu
}

func (c *pageCache) Get(_ context.Context, key string) ([]byte, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.visible[key], nil
}

func (c *pageCache) Set(_ context.Context, key string, value []byte) error {
	c.mu.Lock()
	c.visible[key] = value
	c.mu.Unlock()
	time.Sleep(time.Duration(c.fleet.dice.roll(50)) * ms)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ctx.Err() != nil || c.failing.Load() && c.fleet.dice.roll(2) == 0 {
		return errors.New("the disk has failed")
	}
	c.durable[key] = value
	return nil
}

func (c *pageCache) Scan(_ context.Context, f func(key string, value []byte)) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for key, value := range c.visible {
		if value != nil {
			f(key, value)
		}
	}
	return nil
}

func openIndexedStore(t *testing.T, rows *pageCache, live *ring.Live) indexedStore {
	s, err := httpquorum.NewIndexedStore(t.Context(), rows, live, func(a, b []byte) ([]byte, error) { return unionOfBits(a, b), nil })
	require.NoError(t, err)
	return s
}

// handWritten follows Index's contract.
type handWritten struct {
	*pageCache
	writing chan struct{} // a lock that lets virtual time pass

	mu   sync.Mutex
	tree *merkle.Tree
	keys map[uint64]string
}

func openHandWritten(t *testing.T, rows *pageCache, _ *ring.Live) indexedStore {
	tree, err := merkle.NewTree()
	require.NoError(t, err)
	s := &handWritten{pageCache: rows, writing: make(chan struct{}, 1), tree: tree, keys: map[uint64]string{}}
	require.NoError(t, rows.Scan(t.Context(), s.index))
	return s
}

func (s *handWritten) Put(ctx context.Context, key string, value []byte) error {
	_, err := s.Update(ctx, key, func(stored []byte) ([]byte, error) { return unionOfBits(stored, value), nil })
	return err
}

func (s *handWritten) Update(ctx context.Context, key string, f func([]byte) ([]byte, error)) ([]byte, error) {
	s.writing <- struct{}{}
	defer func() { <-s.writing }()
	stored, _ := s.Get(ctx, key)
	value, err := f(stored)
	if err != nil {
		return nil, err
	}
	if err := s.Set(ctx, key, value); err != nil {
		return nil, err
	}
	s.index(key, value)
	return value, nil
}

func (s *handWritten) index(key string, value []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if value == nil {
		delete(s.keys, distkit.HashString(key))
		s.tree.DeleteString(key)
		return
	}
	s.keys[distkit.HashString(key)] = key
	s.tree.PutString(key, value)
}

func (s *handWritten) Snapshot() *merkle.Tree {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.tree.Snapshot()
}

func (s *handWritten) Key(_ context.Context, position uint64) (string, bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	key, ok := s.keys[position]
	return key, ok, nil
}
