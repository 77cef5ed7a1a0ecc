package httplimit

import (
	"bufio"
	"io"
	"net"
	"net/http"
)

// wrappedWriter forwards the optional methods that handlers look for with a type assertion, and records
// the connection that a handler hijacks. It has CloseNotify and ReadFrom because some logging middlewares
// hide Hijack unless a writer has both.
type wrappedWriter struct {
	http.ResponseWriter
	hijacked net.Conn
}

func (w *wrappedWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w *wrappedWriter) FlushError() error {
	return http.NewResponseController(w.ResponseWriter).Flush()
}

func (w *wrappedWriter) Flush() { _ = w.FlushError() }

func (w *wrappedWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buffers, err := http.NewResponseController(w.ResponseWriter).Hijack()
	if err == nil {
		w.hijacked = conn
	}
	return conn, buffers, err
}

func (w *wrappedWriter) ReadFrom(r io.Reader) (int64, error) { return io.Copy(w.ResponseWriter, r) }

func (w *wrappedWriter) CloseNotify() <-chan bool {
	if notifier, ok := w.ResponseWriter.(interface{ CloseNotify() <-chan bool }); ok {
		return notifier.CloseNotify()
	}
	return nil
}

// WriteHeaderNow sends the status that gin's writer has only recorded. coder/websocket calls it before
// Hijack, and its handshake hangs otherwise.
func (w *wrappedWriter) WriteHeaderNow() {
	if gin, ok := w.ResponseWriter.(interface{ WriteHeaderNow() }); ok {
		gin.WriteHeaderNow()
	}
}

// statusWriter is passed to WithOnDeny and WithErrorHandler functions. It replaces net/http's implicit
// 200, which would acknowledge a request that was not served.
type statusWriter struct {
	wrappedWriter
	status  int
	written bool
}

// withStatus calls respond, and sends status unless respond chooses another.
func withStatus(w http.ResponseWriter, status int, respond func(http.ResponseWriter)) {
	s := &statusWriter{ResponseWriter: w, status: status}
	respond(s)
	s.writeDefault()
}

func (s *statusWriter) writeDefault() {
	if !s.written && s.hijacked == nil {
		s.WriteHeader(s.status)
	}
}

func (s *statusWriter) WriteHeader(status int) {
	s.written = s.written || status >= http.StatusOK || status == http.StatusSwitchingProtocols
	s.ResponseWriter.WriteHeader(status)
}

func (s *statusWriter) Write(b []byte) (int, error) {
	s.writeDefault()
	return s.ResponseWriter.Write(b)
}

func (s *statusWriter) ReadFrom(r io.Reader) (int64, error) {
	s.writeDefault()
	return s.wrappedWriter.ReadFrom(r)
}

func (s *statusWriter) FlushError() error {
	s.writeDefault()
	return s.wrappedWriter.FlushError()
}

func (s *statusWriter) Flush() { _ = s.FlushError() }

func (s *statusWriter) WriteHeaderNow() {
	s.writeDefault()
	s.wrappedWriter.WriteHeaderNow()
}
