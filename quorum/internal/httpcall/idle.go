package httpcall

import (
	"context"
	"crypto/tls"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"
)

const (
	// tooSilent is the time after which a request that is canceled counts as unanswered.
	tooSilent = 500 * time.Millisecond
	// purgeEvery limits how often the healthy hosts lose their idle connections too.
	purgeEvery = 10 * time.Second
)

// transport closes its idle connections when one of them has turned out to be silent. A burst leaves
// hundreds, and if their machine has vanished, each would cost one request its whole timeout. A short
// IdleConnTimeout would prevent that too, but then the calls of a quiet program would all wait for a dial.
type transport struct {
	*http.Transport
	purged atomic.Pointer[time.Time] // nil before the first time
}

func (t *transport) RoundTrip(req *http.Request) (*http.Response, error) {
	var wasIdle atomic.Bool
	trace := &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) { wasIdle.Store(info.WasIdle && !hasPings(info)) }}
	ctx := httptrace.WithClientTrace(context.WithValue(req.Context(), requestKey{}, req.Context()), trace)
	start := time.Now()
	resp, err := t.Transport.RoundTrip(req.WithContext(ctx))
	if err != nil && wasIdle.Load() && (ctx.Err() == context.DeadlineExceeded || time.Since(start) >= tooSilent) {
		t.purge()
	}
	return resp, err
}

// hasPings reports whether the connection is one of HTTP/2, which finds a vanished machine itself.
func hasPings(info httptrace.GotConnInfo) bool {
	conn, ok := info.Conn.(*tls.Conn)
	return ok && conn.ConnectionState().NegotiatedProtocol == "h2"
}

func (t *transport) purge() {
	now := time.Now()
	last := t.purged.Load()
	// The age is negative when a synctest bubble meets a time from outside.
	if (last == nil || now.Sub(*last).Abs() >= purgeEvery) && t.purged.CompareAndSwap(last, &now) {
		t.CloseIdleConnections()
	}
}
