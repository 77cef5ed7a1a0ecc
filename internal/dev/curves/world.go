package curves

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/memnet"
	"github.com/distkit/distkit/internal/sleep"
	"github.com/stretchr/testify/require"
)

// World is the simulated environment for one program at one point. It provides the network and
// counts calls to dependencies.
type World struct {
	Network *memnet.Network
	Load    float64 // offered load, as a multiple of capacity

	calls, inFlight atomic.Int64
}

// Begin records a call to a dependency. The call counts as in flight until end is called.
func (w *World) Begin() (end func()) {
	w.calls.Add(1)
	return w.Queue()
}

// Queue records work that is waiting at a dependency. It counts as in flight until end is called, but not
// as another call.
func (w *World) Queue() (end func()) {
	w.inFlight.Add(1)
	return func() { w.inFlight.Add(-1) }
}

// Serve runs an HTTP server on the simulated network, at an address such as "127.0.0.2:80". The
// server is closed when the point ends.
func (w *World) Serve(t *testing.T, address string, server *http.Server) {
	listener, err := w.Network.Listen(address)
	require.NoError(t, err)
	if server.TLSConfig != nil {
		go func() { _ = server.ServeTLS(listener, "", "") }()
	} else {
		go func() { _ = server.Serve(listener) }()
	}
	t.Cleanup(func() { server.Close() })
}

// Dial connects over the simulated network, using http.DefaultTransport's dial timeout.
func (w *World) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	return w.Network.Dial(ctx, network, address)
}

// Transport returns the baseline's HTTP transport, which has a practically unlimited idle
// connection pool.
func (w *World) Transport(t *testing.T) *http.Transport {
	transport := &http.Transport{
		DialContext:         w.Dial,
		MaxIdleConnsPerHost: 1 << 20,
		IdleConnTimeout:     90 * time.Second,
		TLSHandshakeTimeout: 10 * time.Second,
	}
	t.Cleanup(transport.CloseIdleConnections)
	return transport
}

// UseAsDefault routes http.DefaultTransport over the simulated network until the point ends.
//
// It also installs a new TLS configuration. httpquorum clients share one clone of
// http.DefaultTransport per TLS configuration, and the clone tracks unresponsive hosts, so this
// keeps state from leaking between points.
func (w *World) UseAsDefault(t *testing.T) {
	standard := http.DefaultTransport.(*http.Transport)
	dial, proxy, tlsConfig := standard.DialContext, standard.Proxy, standard.TLSClientConfig
	standard.TLSClientConfig = new(tls.Config)
	standard.DialContext = w.Dial
	standard.Proxy = nil
	t.Cleanup(func() {
		standard.CloseIdleConnections()
		standard.DialContext = dial
		standard.Proxy = proxy
		standard.TLSClientConfig = tlsConfig
	})
}

// ErrBusy is returned by [Pool.Do] when the queue is full.
var ErrBusy = errors.New("curves: the queue is full")

// Pool simulates a dependency of known capacity, as a fixed number of workers with a FIFO queue.
type Pool struct {
	world    *World
	workers  chan struct{} // semaphore for running calls
	admitted chan struct{} // semaphore for running and queued calls
}

// NewPool returns a pool with the given worker count and queue size. If each call takes time d, its
// capacity is workers/d.
func (w *World) NewPool(workers, queue int) *Pool {
	return &Pool{w, make(chan struct{}, workers), make(chan struct{}, workers+queue)}
}

// Do waits for a worker and occupies it for duration d. It returns early if ctx is done.
func (p *Pool) Do(ctx context.Context, d time.Duration) error {
	defer p.world.Begin()()
	select {
	case p.admitted <- struct{}{}:
		defer func() { <-p.admitted }()
	default:
		return ErrBusy
	}
	select {
	case p.workers <- struct{}{}:
		defer func() { <-p.workers }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if !sleep.For(ctx, d) {
		return ctx.Err()
	}
	return nil
}
