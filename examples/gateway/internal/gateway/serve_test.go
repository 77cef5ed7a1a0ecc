package gateway

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/memnet"
	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// startGateway serves a gateway on a free port. stop shuts it down and returns the result of serve.
func startGateway(t *testing.T, o options, store Store, rules string) (url string, logs *logBuffer, stop func() error) {
	t.Helper()
	o.balance = "roundrobin"
	o.threshold = 2
	o.interval = time.Hour
	o.poll = time.Hour
	logs = &logBuffer{}
	transport := o.transport()
	g, err := o.gateway(store, log.New(logs, "", 0), transport, []byte(rules))
	require.NoError(t, err)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- g.serve(ctx, l) }()
	return "http://" + l.Addr().String(), logs, func() error {
		defer transport.CloseIdleConnections()
		cancel()
		return <-done
	}
}

func startBackend(t *testing.T, h http.HandlerFunc) []string {
	b := httptest.NewServer(h)
	t.Cleanup(b.Close)
	return []string{b.URL}
}

// During shutdown, the gateway finishes in-flight requests but accepts no new connections.
func TestGracefulShutdown(t *testing.T) {
	arrived := make(chan struct{})
	finish := make(chan struct{})
	slow := func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/slow" {
			close(arrived)
			<-finish
			fmt.Fprint(w, "done")
		}
	}
	url, logs, stop := startGateway(t, options{backends: startBackend(t, slow), grace: time.Minute}, Local, noRules)
	stopped := make(chan error)
	body := make(chan string)
	go func() {
		resp, err := http.Get(url + "/slow")
		if !assert.NoError(t, err) {
			body <- ""
			return
		}
		defer resp.Body.Close()
		text, _ := io.ReadAll(resp.Body)
		body <- string(text)
	}()
	<-arrived
	go func() { stopped <- stop() }()
	assert.Eventually(t, func() bool { // wait for the listener to close
		conn, err := net.Dial("tcp", url[len("http://"):])
		if err == nil {
			conn.Close()
		}
		return err != nil
	}, 10*time.Second, time.Millisecond)
	select {
	case <-stopped:
		t.Error("serve returned with a request in flight")
	default:
	}
	close(finish)
	assert.Equal(t, "done", <-body)
	require.NoError(t, <-stopped)
	assert.Equal(t, fmt.Sprintf("at %s, backends: 1, balance: roundrobin, rules: 0\nstopping: in-flight requests have 1m0s to finish\n", url), logs.take())
}

// When the grace period expires, the gateway closes upgraded connections and aborts in-flight
// requests.
func TestShutdownTimeout(t *testing.T) {
	canceled := make(chan struct{})
	handler := func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/chat":
			upgrade(w, r)
		case "/endless":
			w.(http.Flusher).Flush()
			<-r.Context().Done()
			close(canceled)
		}
	}
	url, _, stop := startGateway(t, options{backends: startBackend(t, handler), grace: 50 * time.Millisecond}, Local, noRules)
	conn, lines := dialUpgraded(t, url[len("http://"):])
	defer conn.Close()
	resp, err := http.Get(url + "/endless")
	require.NoError(t, err)
	defer resp.Body.Close()
	require.NoError(t, stop())
	<-canceled
	_, err = io.ReadAll(resp.Body)
	require.Error(t, err)
	_, err = lines.ReadByte()
	require.Error(t, err)
}

// Four gateways that share a store enforce one combined limit.
func TestSharedStore(t *testing.T) {
	shared := map[string]ratelimit.Decider{}
	store := func(rule string, limits []ratelimit.Limit) (ratelimit.Decider, error) {
		if shared[rule] == nil {
			d, err := Local(rule, limits)
			if err != nil {
				return nil, err
			}
			shared[rule] = d
		}
		return shared[rule], nil
	}
	backend := startBackend(t, func(http.ResponseWriter, *http.Request) {})
	const rules = `[{"name": "client", "pattern": "/", "per": "ip", "limit": "20/h"}]`
	var allowed, rejected atomic.Int64
	var group sync.WaitGroup
	for range 4 {
		url, _, stop := startGateway(t, options{backends: backend}, store, rules)
		defer func() { assert.NoError(t, stop()) }()
		group.Go(func() {
			for range 30 {
				resp, err := http.Get(url)
				if !assert.NoError(t, err) {
					return
				}
				_ = resp.Body.Close()
				switch resp.StatusCode {
				case 200:
					allowed.Add(1)
				case 429:
					rejected.Add(1)
				}
			}
		})
	}
	group.Wait()
	assert.Equal(t, int64(20), allowed.Load())
	assert.Equal(t, int64(100), rejected.Load())
}

// TestRun runs the whole program from its flags, sends a request and shuts it down.
func TestRun(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	r, w := io.Pipe()
	closed := atomic.Bool{}
	p := Program{Redis: func(address string, share float64) (Store, io.Closer, error) {
		assert.Equal(t, "redis:6379", address)
		assert.Equal(t, 0.5, share)
		return Local, closer(func() { closed.Store(true) }), nil
	}}
	done := make(chan error, 1)
	backend := startBackend(t, echo("a"))
	go func() {
		done <- p.Run(ctx, []string{"-backend", backend[0] + "/base,weight=2", "-listen", "127.0.0.1:0", "-redis", "redis:6379", "-fallback", "0.5", "-grace", "1s", "-balance", "weighted"}, w)
	}()
	var url string
	_, err := fmt.Fscanf(r, "gateway: at %s", &url)
	require.NoError(t, err)
	go func() { _, _ = io.Copy(io.Discard, r) }()
	resp, err := http.Get(url[:len(url)-1] + "/path")
	require.NoError(t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	assert.Contains(t, string(text), "a GET /base/path")
	assert.Equal(t, `"client";q=50;w=1;distkit-burst=100`, resp.Header.Get("RateLimit-Policy"), "the default rules should apply")
	cancel()
	require.NoError(t, <-done)
	assert.True(t, closed.Load())
}

type closer func()

func (c closer) Close() error {
	c()
	return nil
}

func TestIdleConnectionsClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &fakeTransport{respond: map[string]func(*http.Request) (*http.Response, error){"a": respondWith(200)}}
		o := options{backends: []string{"http://a"}, balance: "roundrobin", threshold: 2, interval: time.Hour, poll: time.Hour}
		g, err := o.gateway(Local, discardLogger(), w, []byte(noRules))
		require.NoError(t, err)
		var network memnet.Network
		l, err := network.Listen("127.0.0.1:8080")
		require.NoError(t, err)
		served := make(chan error, 1)
		go func() { served <- g.serve(t.Context(), l) }()
		t.Cleanup(func() { assert.NoError(t, <-served) })

		conn, err := network.Dial(t.Context(), "tcp", l.Addr().String())
		require.NoError(t, err)
		defer conn.Close()
		start := time.Now()
		require.NoError(t, conn.SetReadDeadline(start.Add(time.Hour)))
		_, err = io.WriteString(conn, "GET / HTTP/1.1\r\nHost: a\r\n\r\n")
		require.NoError(t, err)
		_, err = io.ReadAll(conn)
		require.NoError(t, err)
		assert.Equal(t, 15*time.Minute, time.Since(start))
	})
}
