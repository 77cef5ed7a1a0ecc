package gateway

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/distkit/distkit/examples/internal/upload"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// respondEarly sends a chunked response's headers without reading the request body.
func respondEarly(w http.ResponseWriter, status int) {
	c := http.NewResponseController(w)
	c.EnableFullDuplex()
	w.Header().Set("Connection", "close")
	w.WriteHeader(status)
	c.Flush()
}

// rawRequest sends text on a new connection to the gateway, and returns the response's headers.
func (f *fixture) rawRequest(text string) (net.Conn, *http.Response) {
	conn, err := net.Dial("tcp", f.server.Listener.Addr().String())
	require.NoError(f.t, err)
	f.t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(30 * time.Second))
	io.WriteString(conn, text)
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	require.NoError(f.t, err)
	return conn, resp
}

func TestUploadAfterResponseHeaders(t *testing.T) {
	f := newFixture(t, options{}, noRules, func(w http.ResponseWriter, r *http.Request) {
		respondEarly(w, http.StatusOK)
		n, err := io.Copy(io.Discard, r.Body)
		fmt.Fprint(w, n, " ", err)
	})
	for _, size := range []int{2, 100 << 10, 4 << 20} {
		rest := strings.Repeat("x", size-1)
		for _, c := range []struct{ first, rest string }{
			{fmt.Sprintf("Content-Length: %d\r\n\r\nx", size), rest},
			{"Transfer-Encoding: chunked\r\n\r\n1\r\nx\r\n", fmt.Sprintf("%x\r\n%s\r\n0\r\n\r\n", len(rest), rest)},
		} {
			conn, resp := f.rawRequest("POST / HTTP/1.1\r\nHost: a\r\n" + c.first)
			io.WriteString(conn, c.rest)
			got, err := io.ReadAll(resp.Body)
			assert.NoError(t, err, c.first)
			assert.Equal(t, fmt.Sprint(size, " <nil>"), string(got), c.first)
		}
	}
}

// An early response must end although the client keeps its upload open, and must announce that the
// connection cannot carry another request.
func TestResponseDuringOpenUpload(t *testing.T) {
	for _, status := range []int{http.StatusOK, http.StatusUnauthorized} {
		f := newFixture(t, options{}, noRules, func(w http.ResponseWriter, _ *http.Request) {
			respondEarly(w, status)
			io.WriteString(w, "done")
		})
		for _, framing := range []string{"Transfer-Encoding: chunked\r\n\r\n1\r\nx\r\n", "Content-Length: 100\r\n\r\nx", "Content-Length: 4194304\r\n\r\nx"} {
			conn, resp := f.rawRequest("POST / HTTP/1.1\r\nHost: a\r\n" + framing)
			got, err := io.ReadAll(resp.Body)
			assert.NoError(t, err, framing)
			assert.Equal(t, "done", string(got), framing)
			assert.Equal(t, status, resp.StatusCode, framing)
			assert.True(t, resp.Close, "%q should get Connection: close", framing)
			conn.Close()
		}
	}
}

// curl sends "Expect: 100-continue" with a large upload. An early response must neither leave the client
// waiting to send its body, nor be lost to a connection reset.
func TestEarlyResponseWithExpect(t *testing.T) {
	const size = 4 << 20
	f := newFixture(t, options{}, noRules, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/denied" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		respondEarly(w, http.StatusOK)
		n, _ := io.Copy(io.Discard, r.Body)
		fmt.Fprint(w, n)
	})
	f.server.Client().Timeout = 30 * time.Second
	f.server.Client().Transport.(*http.Transport).ExpectContinueTimeout = time.Minute
	body := strings.Repeat("x", size)
	for range 10 {
		resp, _ := f.do("POST", "/denied", body, "Expect", "100-continue")
		assert.Equal(t, http.StatusUnauthorized, resp.StatusCode)
		_, got := f.do("POST", "/", body, "Expect", "100-continue")
		assert.Equal(t, fmt.Sprint(size), got)
	}
}

func TestConnectionReuseAfterUpload(t *testing.T) {
	f := newFixture(t, options{}, noRules, echo("a"))
	for _, framing := range []string{"Transfer-Encoding: chunked\r\n\r\n1\r\nx\r\n0\r\n\r\n", "Content-Length: 1\r\n\r\nx", "\r\n"} {
		conn, resp := f.rawRequest("POST / HTTP/1.1\r\nHost: a\r\n" + framing)
		assert.False(t, resp.Close, framing)
		io.Copy(io.Discard, resp.Body)
		io.WriteString(conn, "GET / HTTP/1.1\r\nHost: a\r\n\r\n")
		resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
		require.NoError(t, err, framing)
		assert.Equal(t, http.StatusOK, resp.StatusCode, framing)
	}
}

// The transport's last read can come after the server has closed the body. An error would cut off a
// streamed response.
func TestReadAfterServerClosesUpload(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body := upload.Track(r)
		io.CopyN(io.Discard, body, r.ContentLength)
		body.BeforeResponse(w, http.StatusOK)
		http.NewResponseController(w).Flush()
		_, err := body.Read(make([]byte, 1))
		fmt.Fprint(w, err)
	}))
	defer server.Close()
	_, got := (&fixture{t: t, server: server}).do("POST", "/", "prompt")
	assert.Equal(t, "EOF", got)
}

func TestHeadersAfterInformationalResponse(t *testing.T) {
	f := newFixture(t, options{}, `[{"name": "all", "pattern": "/", "per": "ip", "limit": "100/h"}]`, func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusEarlyHints)
		if r.URL.Path == "/lost" {
			panic(http.ErrAbortHandler)
		}
	})
	for path, status := range map[string]int{"/": http.StatusOK, "/lost": http.StatusBadGateway} {
		resp, _ := f.do("POST", path, "text")
		assert.Equal(t, status, resp.StatusCode)
		assert.Len(t, resp.Header.Values("RateLimit"), 1, path)
		assert.Len(t, resp.Header.Values("RateLimit-Policy"), 1, path)
	}
}

func TestAcceptEncodingIsLeftToClient(t *testing.T) {
	f := newFixture(t, options{}, noRules, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.Header["Accept-Encoding"]) })
	_, resp := f.rawRequest("GET / HTTP/1.1\r\nHost: a\r\n\r\n")
	got, _ := io.ReadAll(resp.Body)
	assert.Equal(t, "[]", string(got))
}
