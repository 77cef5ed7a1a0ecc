// Package quorum contains the load curves for httpquorum and hints.
package quorum

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/curves"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/quorum/hints"
	"github.com/distkit/distkit/quorum/httpquorum"
	"github.com/stretchr/testify/require"
)

const ms = time.Millisecond

var (
	nodes  = []string{"a", "b", "c", "d"} // three owners and a fallback
	owners = nodes[:3]
	value  = []byte("1 milk")
)

// cluster configures the replicas, which are the same for distkit and the baseline.
type cluster struct {
	workers  int           // workers per replica
	queue    int           // queue size per replica; defaults to workers
	service  time.Duration // service time per call
	slow     time.Duration // if set, replica c's service time; its worker count scales to match
	oneHost  bool          // all replicas share one address and are routed by path
	vanished bool          // replica c's host drops all packets
	secure   *tlsSetup     // nil for plain HTTP
}

func (c cluster) capacity() float64 { return float64(c.workers) / c.service.Seconds() }

func (c cluster) address(node string) string {
	if c.oneHost {
		return "127.0.0.2:80"
	}
	return fmt.Sprintf("127.0.0.%d:80", 2+node[0]-'a')
}

func (c cluster) url(node string) string {
	if c.secure != nil {
		return "https://" + c.address(node) + "/" + node
	}
	return "http://" + c.address(node) + "/" + node
}

// start starts a server for each node, calling handler to create its http.Handler.
func (c cluster) start(t *testing.T, w *curves.World, handler func(*testing.T, string, store) http.Handler) {
	routes := map[string]*http.ServeMux{}
	for _, node := range nodes {
		address := c.address(node)
		if routes[address] == nil {
			routes[address] = http.NewServeMux()
			w.Serve(t, address, c.server(routes[address]))
		}
		routes[address].Handle("/"+node, handler(t, node, c.store(w, node)))
	}
	if c.vanished {
		w.Network.Vanish(c.address("c"))
	}
}

func (c cluster) server(handler http.Handler) *http.Server {
	server := &http.Server{Handler: handler}
	if c.secure != nil {
		c.secure.configure(server)
	}
	return server
}

func (c cluster) store(w *curves.World, node string) store {
	if node == "c" && c.slow > 0 {
		return store{w.NewPool(c.workers*int(c.slow/c.service), c.workers), c.slow}
	}
	return store{w.NewPool(c.workers, cmp.Or(c.queue, c.workers)), c.service}
}

// store is a fake that returns the same value for every key. Each call occupies a pool worker.
type store struct {
	pool    *curves.Pool
	service time.Duration
}

func (s store) Get(ctx context.Context, _ string) ([]byte, error) {
	return value, s.pool.Do(ctx, s.service)
}

func (s store) Put(ctx context.Context, _ string, _ []byte) error { return s.pool.Do(ctx, s.service) }

var withSecret = httpquorum.WithSecret(testkit.Secret([16]byte{1}))

func replica(t *testing.T, node string, s store) http.Handler {
	handler, err := httpquorum.NewHandler(node, s, hintStore{hints.NewMemory(1 << 30), s}, withSecret)
	require.NoError(t, err)
	return handler
}

// hintStore makes storing a hint as expensive as a write.
type hintStore struct {
	*hints.Memory
	disk store
}

func (h hintStore) PutAt(_ time.Time, hint hints.Hint) error {
	return h.disk.Put(context.Background(), hint.Key, hint.Value)
}

// coordinator is the program under test. It follows the manual's HTTP example.
type coordinator struct {
	quorum *quorum.Coordinator
	client *httpquorum.Client
}

// startCoordinator starts the replicas and a coordinator. The coordinator uses the default
// transport, or recommendedTransport if TLS is enabled.
func (c cluster) startCoordinator(t *testing.T, w *curves.World, opts ...quorum.Option) coordinator {
	w.UseAsDefault(t)
	c.start(t, w, replica)
	web := new(http.Client)
	if c.secure != nil {
		web.Transport = recommendedTransport(t, w, c.secure.client())
	}
	client, err := httpquorum.NewClient(c.url, withSecret, httpquorum.WithHTTPClient(web))
	require.NoError(t, err)
	q, err := quorum.New(3, 2, 2, opts...)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, q.Close(context.Background())) })
	return coordinator{q, client}
}

func (c coordinator) read(ctx context.Context, i int) error {
	_, err := quorum.Read(ctx, c.quorum, nodes, c.client.Read(key(i), newer))
	return err
}

func (c coordinator) write(ctx context.Context, i int) error {
	_, err := quorum.Write(ctx, c.quorum, nodes, c.client.Write(key(i), value))
	return err
}

func key(i int) string { return fmt.Sprint("cart-", i) }

func newer(a, b []byte) []byte {
	if bytes.Compare(a, b) > 0 {
		return a
	}
	return b
}
