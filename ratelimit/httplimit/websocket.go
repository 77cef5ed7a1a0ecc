package httplimit

import (
	"net/http"
	"slices"
	"strings"
	"time"
)

// holdsSocketSlot reports whether r opens a WebSocket that counts toward WithSlots.
func (m *Middleware) holdsSocketSlot(r *http.Request) bool {
	isWebSocket := func(protocols string) bool { return strings.Contains(strings.ToLower(protocols), "websocket") }
	if !slices.ContainsFunc(r.Header["Upgrade"], isWebSocket) {
		return false
	}
	enforcesSlots := func(p *policy) bool { return p != nil && p.slots != nil && !p.shadow }
	return enforcesSlots(m.policyOf(r)) || m.mux != nil && slices.ContainsFunc(m.ambiguousPolicies(r), enforcesSlots)
}

// serveSocket calls next, and then closes any connection that it left open, which would outlive its slot.
// Holding the slot until Close instead would leak it if a blocking handler never calls Close.
func serveSocket(next http.Handler, w http.ResponseWriter, r *http.Request) {
	wrapped := &wrappedWriter{ResponseWriter: w}
	defer func() {
		conn := wrapped.hijacked
		if conn == nil {
			return
		}
		if conn.SetWriteDeadline(time.Now().Add(time.Second)) == nil { // fails if the handler closed conn
			_, _ = conn.Write(closeFrame())
		}
		_ = conn.Close()
	}()
	next.ServeHTTP(wrapped, r)
}

// closeFrame returns a WebSocket Close frame (RFC 6455, section 5.5.1) that names the handler's mistake.
func closeFrame() []byte {
	const (
		finalClose    = 0x88
		internalError = 1011
		reason        = "httplimit: with WithSlots, a WebSocket handler must block until the socket closes"
	)
	return append([]byte{finalClose, byte(2 + len(reason)), internalError >> 8, internalError & 0xff}, reason...)
}
