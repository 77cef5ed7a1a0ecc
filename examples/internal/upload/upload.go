// Package upload lets an httputil.ReverseProxy forward a request body while the response is being sent.
//
// When an HTTP/1 server writes a response's headers, it discards up to 256 KiB of the unread request body,
// and closes that body. A backend that responds early would miss those bytes. The proxy's transport can
// also fail on the closed body, and then drops the backend's connection in the middle of the response.
//
// The tests are in the gateway's upload_test.go.
package upload

import (
	"io"
	"net/http"
	"strings"
	"sync/atomic"
)

// Body is a request body that records how much of it has been forwarded.
type Body struct {
	body              io.Reader
	http1             bool
	expectsContinue   bool
	started, finished atomic.Bool
}

// Track returns a Body to forward in place of r.Body.
func Track(r *http.Request) *Body {
	b := &Body{body: r.Body, http1: r.ProtoMajor == 1}
	b.expectsContinue = r.ProtoAtLeast(1, 1) && strings.EqualFold(r.Header.Get("Expect"), "100-continue")
	b.finished.Store(r.ContentLength == 0)
	return b
}

// Read reads from the request body. It keeps returning io.EOF after the server has closed a finished body,
// because the transport reads once more to check for excess bytes.
func (b *Body) Read(p []byte) (int, error) {
	b.started.Store(true)
	if b.finished.Load() {
		return 0, io.EOF
	}
	n, err := b.body.Read(p)
	if err == io.EOF {
		b.finished.Store(true)
	}
	return n, err
}

// Close does nothing, so that the body stays open for another backend. The server closes the underlying
// body when the handler returns.
func (*Body) Close() error { return nil }

// Started reports whether Read has been called. Until then, the request can be sent to another backend.
func (b *Body) Started() bool { return b.started.Load() }

// BeforeResponse must be called before a response with the given status is written to w. If the upload is
// unfinished, it lets it continue, and makes this response the connection's last. Reusing the connection
// would mean waiting for the rest of the upload, which the client may never send.
func (b *Body) BeforeResponse(w http.ResponseWriter, status int) {
	if !b.http1 || b.finished.Load() || status == http.StatusSwitchingProtocols {
		return
	}
	if b.expectsContinue {
		if status < http.StatusMultipleChoices {
			w.WriteHeader(http.StatusContinue) // the first Read also sends one, but only if it precedes the response
		}
		closeGracefully(w)
	}
	_ = http.NewResponseController(w).EnableFullDuplex() // net/http's writers all support it
	w.Header().Set("Connection", "close")
}

// closeGracefully gives the client time to read the response before the unread upload resets the connection.
// net/http does that by itself unless the request has an Expect header, and always after an oversized body.
func closeGracefully(w http.ResponseWriter) {
	_, _ = io.ReadAll(http.MaxBytesReader(w, io.NopCloser(strings.NewReader("x")), 0))
}
