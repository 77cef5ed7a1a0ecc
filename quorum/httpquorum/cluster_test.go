package httpquorum_test

import (
	"bytes"
	"context"
	"net/http"
	"net/http/httptest"
	"sync"

	"github.com/distkit/distkit/quorum/hints"
	"github.com/distkit/distkit/quorum/httpquorum"
)

// memory is a store whose values begin with their version. The larger value is newer.
type memory struct {
	mu     sync.Mutex
	values map[string][]byte
}

func (m *memory) Get(_ context.Context, key string) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.values[key], nil
}

func (m *memory) Put(_ context.Context, key string, value []byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.values[key] = newer(m.values[key], value)
	return nil
}

func newer(a, b []byte) []byte {
	if bytes.Compare(a, b) > 0 {
		return a
	}
	return b
}

// cluster is a server for each node, on the loopback interface.
type cluster struct {
	servers map[string]*httptest.Server
	stores  map[string]*memory
	hints   map[string]*hints.Memory
	mu      sync.Mutex
	down    map[string]bool
}

func startCluster(nodes ...string) *cluster {
	c := &cluster{servers: map[string]*httptest.Server{}, stores: map[string]*memory{}, hints: map[string]*hints.Memory{}, down: map[string]bool{}}
	for _, node := range nodes {
		c.stores[node] = &memory{values: map[string][]byte{}}
		c.hints[node] = hints.NewMemory(1 << 20)
		handler, err := httpquorum.NewHandler(node, c.stores[node], c.hints[node])
		if err != nil {
			panic(err)
		}
		c.servers[node] = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			c.mu.Lock()
			down := c.down[node]
			c.mu.Unlock()
			if down {
				panic(http.ErrAbortHandler) // the connection breaks
			}
			handler.ServeHTTP(w, r)
		}))
	}
	return c
}

func (c *cluster) url(node string) string { return c.servers[node].URL }

// set takes a node down or brings it back.
func (c *cluster) set(node string, down bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.down[node] = down
}

func (c *cluster) close() {
	for _, s := range c.servers {
		s.Close()
	}
}
