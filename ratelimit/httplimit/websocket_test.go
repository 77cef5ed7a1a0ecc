package httplimit_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/httplimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// acceptSocket upgrades a connection with the same calls as coder/websocket.
func acceptSocket(w http.ResponseWriter) net.Conn {
	w.WriteHeader(http.StatusSwitchingProtocols)
	if gin, ok := w.(interface{ WriteHeaderNow() }); ok {
		gin.WriteHeaderNow()
	}
	conn, _, err := w.(http.Hijacker).Hijack()
	if err != nil {
		panic(err)
	}
	return conn
}

// socketServer returns a function that opens a WebSocket to h, and returns it once the handshake succeeds.
// returned receives a value whenever h returns.
func socketServer(t *testing.T, h http.Handler) (open func(path string) (net.Conn, io.Reader), returned chan bool) {
	returned = make(chan bool, 10)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer func() { returned <- true }()
		h.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	return func(path string) (net.Conn, io.Reader) {
		conn, err := net.Dial("tcp", server.Listener.Addr().String())
		require.NoError(t, err)
		t.Cleanup(func() { conn.Close() })
		conn.SetDeadline(time.Now().Add(30 * time.Second))
		fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: WebSocket\r\n\r\n", path)
		frames := bufio.NewReader(conn)
		resp, err := http.ReadResponse(frames, nil)
		require.NoError(t, err)
		require.Equal(t, http.StatusSwitchingProtocols, resp.StatusCode)
		return conn, frames
	}, returned
}

func TestWebSocketHandlerReturnsEarly(t *testing.T) {
	limit := newRules(t, httplimit.Rule{Pattern: "/ws", Limiter: keyed(t, ratelimit.Unlimited), Options: []httplimit.Option{withOneSlot(t)}})
	open, returned := socketServer(t, limit.Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		go io.Copy(io.Discard, acceptSocket(w))
		if r.URL.RawQuery == "panic" {
			panic(http.ErrAbortHandler)
		}
	})))
	for _, path := range []string{"/ws", "/WS/", "/ws?panic"} {
		_, frames := open(path)
		got, err := io.ReadAll(frames)
		require.NoError(t, err, path)
		assert.Equal(t, "\x88\x53\x03\xf3httplimit: with WithSlots, a WebSocket handler must block until the socket closes", string(got), path)
		assert.EqualValues(t, len(got)-2, got[1], "the frame's length")
		<-returned
	}
}

// The slot must be released even if the handler never calls Close.
func TestBlockingWebSocketHandler(t *testing.T) {
	limit := middleware(t, keyed(t, ratelimit.Unlimited), withOneSlot(t))
	open, returned := socketServer(t, limit.Handler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		io.Copy(io.Discard, acceptSocket(w))
	})))
	for range 3 {
		conn, _ := open("/")
		conn.Close()
		<-returned
	}
}

func TestWebSocketWithoutEnforcedSlots(t *testing.T) {
	for _, opts := range [][]httplimit.Option{nil, {withOneSlot(t), httplimit.WithShadow()}} {
		accepted := make(chan net.Conn, 1)
		limit := middleware(t, keyed(t, ratelimit.Unlimited), opts...)
		open, returned := socketServer(t, limit.Handler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { accepted <- acceptSocket(w) })))
		_, frames := open("/")
		<-returned
		conn := <-accepted
		io.WriteString(conn, "still open")
		conn.Close()
		got, _ := io.ReadAll(frames)
		assert.Equal(t, "still open", string(got))
	}
}

// Some logging middlewares forward Hijack only if the writer has all of an HTTP/1 writer's methods.
func TestWebSocketWriterMethods(t *testing.T) {
	accept := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		full, ok := w.(interface {
			http.Flusher
			http.Hijacker
			io.ReaderFrom
			CloseNotify() <-chan bool
		})
		if assert.True(t, ok, "%T lacks a method", w) {
			assert.NotNil(t, full.CloseNotify())
		}
		acceptSocket(w).Close()
	})
	for _, limit := range []*httplimit.Middleware{
		middleware(t, keyed(t, ratelimit.Unlimited), withOneSlot(t)),
		middleware(t, keyed(t, ratelimit.Paused), httplimit.WithOnDeny(accept)),
	} {
		open, returned := socketServer(t, limit.Handler(accept))
		open("/")
		<-returned
	}
}

// lazyWriter is like gin's ResponseWriter, whose WriteHeader only records the status.
type lazyWriter struct {
	http.ResponseWriter
	http.Hijacker
	status int
}

func (w *lazyWriter) WriteHeader(status int) { w.status = status }
func (w *lazyWriter) WriteHeaderNow()        { w.ResponseWriter.WriteHeader(w.status) }

func TestWebSocketWithLazyWriter(t *testing.T) {
	accept := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { acceptSocket(w).Close() })
	for _, limit := range []*httplimit.Middleware{
		middleware(t, keyed(t, ratelimit.Unlimited), withOneSlot(t)),
		middleware(t, keyed(t, ratelimit.Paused), httplimit.WithOnDeny(accept)),
	} {
		open, _ := socketServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			limit.Handler(accept).ServeHTTP(&lazyWriter{ResponseWriter: w, Hijacker: w.(http.Hijacker)}, r)
		}))
		_, frames := open("/")
		got, err := io.ReadAll(frames)
		assert.NoError(t, err)
		assert.Empty(t, got)
	}
}
