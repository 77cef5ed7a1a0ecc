package node

// This file uses packages ratelimit and httplimit to rate limit each client of the public API.

import (
	"cmp"
	"net"
	"net/http"
	"slices"
	"sync"

	"github.com/distkit/distkit/cms"
	"github.com/distkit/distkit/examples/internal/wire"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/httplimit"
)

// ClientLimit is the per-client rate limit, which each node enforces separately.
var ClientLimit = ratelimit.PerSecond(600).WithBurst(300)

// limits rejects requests that exceed their client's rate limit, with status 429 and a Retry-After
// header.
type limits struct {
	mu     sync.Mutex
	denied *cms.TopK // not a map, which clients could grow without bound by changing names
}

// apply wraps h with the per-client rate limit. Forwarded requests are exempt, because the first
// node already counted them.
func (l *limits) apply(h http.Handler) http.HandlerFunc {
	limited := must(httplimit.New(must(ratelimit.NewKeyed(ClientLimit)),
		httplimit.WithPolicy("client"),
		httplimit.WithKey(func(r *http.Request) (string, error) { return clientOf(r), nil }),
		httplimit.WithObserver(l.observe))).Handler(h)
	return func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get(wire.HeaderForwarded) != "" {
			h.ServeHTTP(w, r)
		} else {
			limited.ServeHTTP(w, r)
		}
	}
}

func (l *limits) observe(r *http.Request, result ratelimit.Result, _ error) {
	if !result.Allowed {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.denied.AddString(clientOf(r))
	}
}

// Denied returns the clients with the most rate-limited requests.
func (n *Node) Denied() []cms.Item {
	n.limits.mu.Lock()
	defer n.limits.mu.Unlock()
	return slices.Collect(n.limits.denied.Items())
}

// clientOf identifies a request's client by its X-Client header, or by its address if the header is
// missing.
func clientOf(r *http.Request) string {
	host, _, _ := net.SplitHostPort(r.RemoteAddr) // empty on error
	return cmp.Or(r.Header.Get(wire.HeaderClient), host, r.RemoteAddr)
}
