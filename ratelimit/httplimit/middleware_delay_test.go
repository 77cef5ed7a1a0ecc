package httplimit_test

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/memnet"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/httplimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Requests arrive at twice the limit, and each client disconnects after five seconds. The capacity
// of canceled requests must go to later ones, so that throughput stays at the limit.
func TestDelayWithCanceledRequests(t *testing.T) {
	limit := ratelimit.PerSecond(10)
	for name, newDecider := range map[string]func() ratelimit.Decider{
		"a bucket":        func() ratelimit.Decider { return keyed(t, limit) },
		"a burst of 1":    func() ratelimit.Decider { return keyed(t, limit.WithBurst(1)) },
		"two limits":      func() ratelimit.Decider { return keyed(t, limit, ratelimit.PerDay(10_000)) },
		"another Decider": func() ratelimit.Decider { return onlyDecider{keyed(t, limit)} },
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			var mu sync.Mutex
			var late []int // requests served between 30 s and 60 s
			h := middleware(t, newDecider(), httplimit.WithDelay(10*time.Second)).Handler(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				mu.Lock()
				defer mu.Unlock()
				if i, err := strconv.Atoi(r.URL.Path[1:]); err == nil && time.Since(start)/(30*time.Second) == 1 {
					late = append(late, i)
				}
			}))
			var requests sync.WaitGroup
			for i := range 20 * 60 {
				requests.Go(func() {
					ctx, cancel := context.WithCancel(t.Context())
					defer time.AfterFunc(5*time.Second, cancel).Stop()
					defer cancel()
					h.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodGet, "/"+strconv.Itoa(i), nil))
				})
				time.Sleep(50 * time.Millisecond)
			}
			requests.Wait()
			assert.InDelta(t, 300, len(late), 1, name)
			assert.True(t, slices.IsSorted(late), "%s: requests should be served in arrival order", name)
		})
	}
}

// Requests that would exceed the maximum delay are not charged, so a flood of them cannot starve
// the key.
func TestDelayDuringFlood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limit := ratelimit.PerSecond(100).WithBurst(1)
		var allowed, rejected atomic.Int64
		h := middleware(t, keyed(t, limit), httplimit.WithDelay(20*time.Millisecond)).Handler(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { allowed.Add(1) }))
		end := time.Now().Add(2 * time.Second)
		var clients sync.WaitGroup
		for i := range 16 {
			clients.Go(func() {
				for time.Now().Before(end) {
					if get(h, "/").Code != http.StatusOK {
						rejected.Add(1)
						time.Sleep(3*time.Millisecond + time.Duration(i)*time.Microsecond)
					}
				}
			})
		}
		clients.Wait()
		assert.Greater(t, rejected.Load(), int64(1000))
		assert.InDelta(t, 200, allowed.Load(), 5)
	})
}

// The tests below check the server settings that WithDelay's comment recommends.

// recommendedHTTP2 returns the settings in WithDelay's comment.
func recommendedHTTP2() *http.HTTP2Config {
	return &http.HTTP2Config{
		MaxConcurrentStreams:          50,
		MaxReceiveBufferPerStream:     64 << 10,
		MaxReceiveBufferPerConnection: 3500 << 10,
	}
}

// writeDeadlineListener adds write deadlines, which memnet ignores, to its connections.
type writeDeadlineListener struct{ net.Listener }

func (l writeDeadlineListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return &writeDeadlineConn{Conn: conn}, err
}

type writeDeadlineConn struct {
	net.Conn
	deadline atomic.Pointer[time.Time]
}

func (c *writeDeadlineConn) SetWriteDeadline(t time.Time) error {
	c.deadline.Store(&t)
	return nil
}

func (c *writeDeadlineConn) Write(b []byte) (int, error) {
	if t := c.deadline.Load(); t != nil && !t.IsZero() && time.Now().After(*t) {
		return 0, os.ErrDeadlineExceeded
	}
	return c.Conn.Write(b)
}

// uploader is a client of a server on an in-memory network.
type uploader struct {
	client *http.Client
	url    string
}

const (
	uploadRoundTrip = 10 * time.Millisecond
	uploadTimeout   = 2 * time.Hour
	noResponse      = 0 // the status of a request that failed
)

// startUploadServer starts server, and returns a client that already has a connection to it.
func startUploadServer(t *testing.T, server *http.Server, useHTTP2 bool) uploader {
	network := &memnet.Network{RoundTrip: uploadRoundTrip}
	listener, err := network.Listen("192.0.2.1:80")
	require.NoError(t, err)
	server.Protocols = new(http.Protocols)
	server.Protocols.SetHTTP1(!useHTTP2)
	server.Protocols.SetUnencryptedHTTP2(useHTTP2)
	mux := http.NewServeMux()
	mux.Handle("/limited", server.Handler)
	mux.HandleFunc("/unlimited", readUpload)
	server.Handler = mux
	go server.Serve(writeDeadlineListener{listener})

	transport := &http.Transport{DialContext: network.Dial, Protocols: server.Protocols}
	t.Cleanup(func() {
		server.Close()
		transport.CloseIdleConnections()
		time.Sleep(uploadTimeout) // lets handlers and closing connections finish
	})
	u := uploader{&http.Client{Transport: transport, Timeout: uploadTimeout}, "http://" + listener.Addr().String()}
	require.Equal(t, http.StatusOK, u.post("/unlimited", 1))
	return u
}

func readUpload(w http.ResponseWriter, r *http.Request) {
	if _, err := io.Copy(io.Discard, r.Body); err != nil {
		w.WriteHeader(http.StatusBadRequest)
	}
}

// post uploads size bytes, and returns the response's status.
func (u uploader) post(path string, size int) int {
	return u.postBody(path, bytes.NewReader(make([]byte, size)))
}

func (u uploader) postBody(path string, body io.Reader) int {
	resp, err := u.client.Post(u.url+path, "", body)
	if err != nil {
		return noResponse
	}
	resp.Body.Close()
	return resp.StatusCode
}

// postConcurrently sends n uploads to the limited handler, and counts them by status.
func (u uploader) postConcurrently(n, size int) map[int]int {
	var mu sync.Mutex
	var wg sync.WaitGroup
	statuses := map[int]int{}
	for range n {
		wg.Go(func() {
			status := u.post("/limited", size)
			mu.Lock()
			defer mu.Unlock()
			statuses[status]++
		})
	}
	wg.Wait()
	return statuses
}

// Five requests arrive together at a limit of one per second. Time in the queue counts toward the
// server's timeouts, so with a long delay, handlers run for requests that can no longer succeed.
func TestDelayWithServerTimeouts(t *testing.T) {
	const timeout, tooLong, short = 1500 * time.Millisecond, 5 * time.Second, 1200 * time.Millisecond
	for name, c := range map[string]struct {
		read, write, delay time.Duration
		handled, succeeded int
		rejected           int
	}{
		"above WriteTimeout": {write: timeout, delay: tooLong, handled: 5, succeeded: 2},
		"above ReadTimeout":  {read: timeout, delay: tooLong, handled: 5, succeeded: 2},
		"below both":         {read: timeout, write: timeout, delay: short, handled: 2, succeeded: 2, rejected: 3},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var handled atomic.Int64
				limit := middleware(t, keyed(t, ratelimit.PerSecond(1)), httplimit.WithDelay(c.delay))
				handler := limit.Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					handled.Add(1)
					readUpload(w, r)
				}))
				u := startUploadServer(t, &http.Server{Handler: handler, ReadTimeout: c.read, WriteTimeout: c.write}, false)
				statuses := u.postConcurrently(5, 16<<10)
				assert.EqualValues(t, c.handled, handled.Load())
				assert.Equal(t, c.succeeded, statuses[http.StatusOK])
				assert.Equal(t, c.rejected, statuses[http.StatusTooManyRequests])
			})
		})
	}
}

// Queued uploads use up their connection's flow control window, unless the window covers every stream.
func TestDelayWithHTTP2Uploads(t *testing.T) {
	for name, c := range map[string]struct {
		config       *http.HTTP2Config
		queued, size int
		stalls       bool
	}{
		"default settings":          {nil, 1, 2 << 20, true},
		"recommended settings":      {recommendedHTTP2(), 1, 2 << 20, false},
		"all other streams queued":  {recommendedHTTP2(), 49, 128 << 10, false},
		"more uploads than streams": {recommendedHTTP2(), 70, 128 << 10, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				limiter := keyed(t, ratelimit.PerMinute(1))
				limit := middleware(t, limiter, httplimit.WithDelay(2*time.Hour))
				u := startUploadServer(t, &http.Server{Handler: limit.Handler(http.HandlerFunc(readUpload)), HTTP2: c.config}, true)
				require.Equal(t, http.StatusOK, u.post("/limited", 1)) // uses up the burst
				statuses := make(chan map[int]int)
				go func() { statuses <- u.postConcurrently(c.queued, c.size) }()
				time.Sleep(time.Second)

				start := time.Now()
				assert.Equal(t, http.StatusOK, u.post("/unlimited", 128<<10))
				if c.stalls {
					assert.Greater(t, time.Since(start), 50*time.Second)
				} else {
					assert.Less(t, time.Since(start), 5*uploadRoundTrip)
				}
				assert.Equal(t, map[int]int{http.StatusOK: c.queued}, <-statuses)
			})
		})
	}
}

// pause is an empty reader that takes this long to read.
type pause time.Duration

func (p pause) Read([]byte) (int, error) {
	time.Sleep(time.Duration(p))
	return 0, io.EOF
}

// Uploads that wait for a slot can take the whole window from the uploads that hold the slots. The
// holders send their bodies last, since the scheduler would otherwise decide who gets the window.
func TestSlotsWaitWithHTTP2Uploads(t *testing.T) {
	for name, c := range map[string]struct {
		config *http.HTTP2Config
		status int
	}{
		"default settings":     {nil, noResponse},
		"recommended settings": {recommendedHTTP2(), http.StatusOK},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				slots, err := ratelimit.NewSlots(func(context.Context, string) (int, error) { return 2, nil })
				require.NoError(t, err)
				handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					release, err := slots.Wait(r.Context(), "alice")
					if err != nil {
						w.WriteHeader(http.StatusServiceUnavailable)
						return
					}
					defer release()
					readUpload(w, r)
				})
				u := startUploadServer(t, &http.Server{Handler: handler, HTTP2: c.config}, true)
				var holders sync.WaitGroup
				for range 2 {
					holders.Go(func() {
						body := io.MultiReader(pause(time.Second), bytes.NewReader(make([]byte, 4<<20)))
						assert.Equal(t, c.status, u.postBody("/limited", body))
					})
				}
				time.Sleep(uploadRoundTrip / 10) // too short for an upload to finish after the holders time out
				assert.Equal(t, map[int]int{c.status: 4}, u.postConcurrently(4, 4<<20))
				holders.Wait()
			})
		})
	}
}

// The recommended settings limit an upload to 64 KiB per round trip.
func TestHTTP2UploadThroughput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := startUploadServer(t, &http.Server{Handler: http.NotFoundHandler(), HTTP2: recommendedHTTP2()}, true)
		start := time.Now()
		require.Equal(t, http.StatusOK, u.post("/unlimited", 16*64<<10))
		assert.InDelta(t, 17, int(time.Since(start)/uploadRoundTrip), 1)
	})
}
