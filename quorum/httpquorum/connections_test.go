package httpquorum_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/quorum/httpquorum"
	"github.com/stretchr/testify/require"
)

// pipeNetwork is an in-memory network for use in a synctest bubble. withPipeNetwork routes
// http.DefaultTransport through it and starts replicas a, b and c with the given latencies.
type pipeNetwork struct {
	listeners  map[string]pipeListener
	dials      atomic.Int64
	blackholed string // dials to this address hang until they time out

	mu               sync.Mutex
	sockets, maxOpen int // current and peak number of client sockets, including pending dials
}

func withPipeNetwork(t *testing.T, delays [3]time.Duration, test func(*testing.T, *pipeNetwork, *httpquorum.Client)) {
	defaultTransport := http.DefaultTransport.(*http.Transport)
	dial := defaultTransport.DialContext
	proxy := defaultTransport.Proxy
	defer func() {
		defaultTransport.DialContext = dial
		defaultTransport.Proxy = proxy
	}()
	synctest.Test(t, func(t *testing.T) {
		p := &pipeNetwork{listeners: map[string]pipeListener{}}
		defaultTransport.DialContext = p.dial
		defaultTransport.Proxy = nil
		for i, node := range threeNodes {
			handler, err := httpquorum.NewHandler(node, funcStore{func(ctx context.Context) ([]byte, error) {
				select {
				case <-time.After(delays[i]):
					return []byte("value"), nil
				case <-ctx.Done():
					return nil, ctx.Err()
				}
			}}, nil)
			require.NoError(t, err)
			listener := make(pipeListener)
			p.listeners[node+":80"] = listener
			server := &http.Server{Handler: handler}
			go func() { _ = server.Serve(listener) }()
			defer server.Close()
		}
		client, err := httpquorum.NewClient(func(node string) string { return "http://" + node })
		require.NoError(t, err)
		defer time.Sleep(time.Minute) // wait for pending dials to time out
		test(t, p, client)
	})
}

var threeNodes = []string{"a", "b", "c"}

func (p *pipeNetwork) count(sockets int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sockets += sockets
	p.maxOpen = max(p.maxOpen, p.sockets)
}

func (p *pipeNetwork) maxSockets() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.maxOpen
}

func (p *pipeNetwork) openSockets() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.sockets
}

func (p *pipeNetwork) dial(ctx context.Context, _, address string) (net.Conn, error) {
	p.dials.Add(1)
	p.count(1)
	if address == p.blackholed {
		defer p.count(-1)
		ctx, cancel := context.WithTimeout(ctx, 30*time.Second) // the dial timeout of http.DefaultTransport
		defer cancel()
		<-ctx.Done()
		return nil, ctx.Err()
	}
	client, server := net.Pipe()
	p.listeners[address] <- server
	return countedConn{client, sync.OnceFunc(func() { p.count(-1) })}, nil
}

type countedConn struct {
	net.Conn
	closed func()
}

func (c countedConn) Close() error {
	c.closed()
	return c.Conn.Close()
}

type pipeListener chan net.Conn

func (l pipeListener) Accept() (net.Conn, error) {
	if conn, ok := <-l; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (l pipeListener) Close() error {
	close(l)
	return nil
}

func (pipeListener) Addr() net.Addr { return &net.TCPAddr{} }

// readMany runs quorum reads from concurrent callers and returns the number that failed. Each
// read's context is canceled as soon as the read returns, as it would be in an HTTP handler.
func readMany(t *testing.T, client *httpquorum.Client, callers, reads int, timeout time.Duration) int64 {
	c, err := quorum.New(3, 2, 2)
	require.NoError(t, err)
	var failed atomic.Int64
	var running sync.WaitGroup
	for range callers {
		running.Go(func() {
			for range reads {
				ctx, cancel := context.WithTimeout(t.Context(), timeout)
				if _, err := quorum.Read(ctx, c, threeNodes, client.Read("key", newer)); err != nil {
					failed.Add(1)
				}
				cancel()
			}
		})
	}
	running.Wait()
	start := time.Now()
	require.NoError(t, c.Close(t.Context()))
	require.Zero(t, time.Since(start), "canceled calls must return immediately")
	return failed.Load()
}

const ms = time.Millisecond

func TestReadsReuseConnections(t *testing.T) {
	for name, x := range map[string]struct {
		delays            [3]time.Duration
		callers, maxDials int
		timeout           time.Duration
	}{
		"one caller":               {[3]time.Duration{2 * ms, 2 * ms, 3 * ms}, 1, 4, time.Second},
		"one high-latency replica": {[3]time.Duration{2 * ms, 2 * ms, 49 * ms}, 1, 27, time.Second},
		"64 callers":               {[3]time.Duration{2 * ms, 2 * ms, 3 * ms}, 64, 4 * 64, time.Second},
		"callers that time out":    {[3]time.Duration{time.Hour, time.Hour, time.Hour}, 1, 6, 10 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			withPipeNetwork(t, x.delays, func(t *testing.T, p *pipeNetwork, client *httpquorum.Client) {
				failed := readMany(t, client, x.callers, 320/x.callers, x.timeout)
				require.Equal(t, x.delays[0] > x.timeout, failed > 0)
				require.LessOrEqual(t, int(p.dials.Load()), x.maxDials)
			})
		})
	}
}

func TestBlackholedHost(t *testing.T) {
	withPipeNetwork(t, [3]time.Duration{ms, ms}, func(t *testing.T, p *pipeNetwork, client *httpquorum.Client) {
		p.blackholed = "c:80"
		before := runtime.NumGoroutine()
		require.Zero(t, readMany(t, client, 1, 1000, time.Second))
		synctest.Wait()
		require.Less(t, runtime.NumGoroutine()-before, 70)

		c, err := quorum.New(3, 2, 2)
		require.NoError(t, err)
		for range 300 {
			_, err := quorum.Write(t.Context(), c, threeNodes, client.Write("key", nil))
			require.NoError(t, err)
		}
		require.NoError(t, c.Close(t.Context()))
		require.Less(t, p.maxSockets(), 25)
	})
}

func TestConnectionLimitForHungReplica(t *testing.T) {
	withPipeNetwork(t, [3]time.Duration{ms, ms, time.Hour}, func(t *testing.T, p *pipeNetwork, client *httpquorum.Client) {
		require.Zero(t, readMany(t, client, 1, 600, time.Minute))
		require.Less(t, p.maxSockets(), 150)
		time.Sleep(2 * time.Second)
		p.mu.Lock()
		defer p.mu.Unlock()
		require.Less(t, p.sockets, 5)
	})
}

type roundTripFunc func(*http.Request) (*http.Response, error)

func (f roundTripFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// Programs modify http.DefaultClient and http.DefaultTransport to configure TLS or tracing. A
// Client must honor such changes whether they are made before or after NewClient, except that a
// replacement http.DefaultClient must be installed first.
func TestClientHonorsModifiedHTTPDefaults(t *testing.T) {
	handler, err := httpquorum.NewHandler("a", &memory{}, nil)
	require.NoError(t, err)
	server := httptest.NewTLSServer(handler)
	defer server.Close()
	trusting := server.Client().Transport.(*http.Transport)
	oldTLSConfig := http.DefaultTransport.(*http.Transport).Clone().TLSClientConfig

	for name, change := range map[string]func(){
		"the client":             func() { http.DefaultClient = server.Client() },
		"the client's transport": func() { http.DefaultClient.Transport = trusting },
		"the transport":          func() { http.DefaultTransport = trusting },
		"a wrapper":              func() { http.DefaultTransport = roundTripFunc(trusting.RoundTrip) },
		"a field":                func() { http.DefaultTransport.(*http.Transport).TLSClientConfig = trusting.TLSClientConfig },
	} {
		for _, early := range []bool{true, false} {
			oldClient, oldTransport := http.DefaultClient, http.DefaultTransport
			if early || name == "the client" {
				change()
			}
			client, err := httpquorum.NewClient(func(string) string { return server.URL })
			require.NoError(t, err)
			change()
			_, err = client.Get(t.Context(), at("a", "a"), "key")

			http.DefaultClient, http.DefaultTransport = oldClient, oldTransport
			oldClient.Transport = nil
			oldTransport.(*http.Transport).TLSClientConfig = oldTLSConfig
			require.NoError(t, err, name)
		}
	}
}

// A panic or runtime.Goexit in the HTTP transport must count as a replica failure, as it does in
// any other replica call.
func TestTransportPanicOrGoexit(t *testing.T) {
	for want, act := range map[string]func(){"boom": func() { panic("boom") }, "called runtime.Goexit": runtime.Goexit} {
		transport := roundTripFunc(func(*http.Request) (*http.Response, error) {
			act()
			return nil, nil
		})
		client, err := httpquorum.NewClient(func(string) string { return "http://a" }, httpquorum.WithHTTPClient(&http.Client{Transport: transport}))
		require.NoError(t, err)
		c, err := quorum.New(3, 2, 2)
		require.NoError(t, err)
		_, err = quorum.Read(t.Context(), c, threeNodes, client.Read("key", newer))
		require.ErrorIs(t, err, quorum.ErrNoQuorum)
		require.ErrorContains(t, err, want)
	}
}

// The server closes each connection just as its second request arrives, which simulates a race with
// the idle timeout. Put must retry on a new connection.
func TestPutRetriesOnClosedConnection(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer listener.Close()
	serve := func(conn net.Conn) {
		defer conn.Close()
		in := bufio.NewReader(conn)
		if r, err := http.ReadRequest(in); err == nil && r.Header["Idempotency-Key"] == nil {
			_, _ = io.Copy(io.Discard, r.Body)
			fmt.Fprint(conn, "HTTP/1.1 204 No Content\r\n\r\n")
			_, _ = in.Peek(1)
		}
	}
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go serve(conn)
		}
	}()

	client, err := httpquorum.NewClient(func(string) string { return "http://" + listener.Addr().String() })
	require.NoError(t, err)
	for _, size := range []int{0, 10, 20 << 10, 1 << 20} {
		for range 30 {
			require.NoError(t, client.Put(t.Context(), at("a", "a"), "key", make([]byte, size)), "%d bytes", size)
		}
	}
}

// http.ListenAndServe sets no timeouts, so the Handler itself must time out a client that stops
// sending the request or reading the response.
func TestHandlerTimesOutStalledClient(t *testing.T) {
	for _, request := range []string{
		"PUT /?owner=a HTTP/1.1\r\nHost: a\r\nContent-Length: 100\r\n\r\nonly this",
		"GET /?owner=a HTTP/1.1\r\nHost: a\r\n\r\n",
	} {
		synctest.Test(t, func(t *testing.T) {
			handler, err := httpquorum.NewHandler("a", &memory{values: map[string][]byte{"": make([]byte, 1<<20)}}, nil)
			require.NoError(t, err)
			var returned atomic.Bool
			server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				handler.ServeHTTP(w, r)
				returned.Store(true)
			})}
			listener := make(pipeListener)
			go func() { _ = server.Serve(listener) }()
			defer time.Sleep(time.Second) // net/http delays closing a connection that has unread data
			defer server.Close()
			client, conn := net.Pipe()
			defer client.Close()
			listener <- conn

			fmt.Fprint(client, request)
			time.Sleep(6 * time.Second)
			require.True(t, returned.Load(), request)
		})
	}
}

// Clients must share a connection pool by default, so that programs that create a Client per
// request still reuse connections.
func TestClientsShareConnections(t *testing.T) {
	withPipeNetwork(t, [3]time.Duration{}, func(t *testing.T, p *pipeNetwork, _ *httpquorum.Client) {
		for range 50 {
			client, err := httpquorum.NewClient(func(node string) string { return "http://" + node })
			require.NoError(t, err)
			require.NoError(t, client.Put(t.Context(), at("a", "a"), "key", nil))
			synctest.Wait()
		}
		require.EqualValues(t, 1, p.dials.Load())
	})
}

// CloseIdleConnections must also close the connections of requests that are lingering on a hung
// replica, or goroutine leak checks would fail.
func TestCloseIdleConnections(t *testing.T) {
	withPipeNetwork(t, [3]time.Duration{ms, ms, time.Hour}, func(t *testing.T, p *pipeNetwork, shared *httpquorum.Client) {
		own, err := httpquorum.NewClient(func(node string) string { return "http://" + node },
			httpquorum.WithHTTPClient(&http.Client{Transport: &http.Transport{DialContext: p.dial}}))
		require.NoError(t, err)
		for _, client := range []*httpquorum.Client{shared, own, shared} {
			require.Zero(t, readMany(t, client, 4, 5, time.Second))
			require.NotZero(t, p.openSockets())
			client.CloseIdleConnections()
			synctest.Wait()
			require.Zero(t, p.openSockets())
		}
	})
	new(httpquorum.Client).CloseIdleConnections()
}
