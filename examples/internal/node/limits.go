package node

// Shows distkit/ratelimit and its httplimit: each client of the API has a rate limit.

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

// ClientLimit is the limit of each client at each node. Well-behaved clients stay far below
// it.
var ClientLimit = ratelimit.PerSecond(600).WithBurst(300)

// limits answers requests beyond the limit of their client with status 429 and Retry-After.
type limits struct {
	mu     sync.Mutex
	denied *cms.TopK // a TopK, because clients choose the names and could fill a map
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

// Denied returns the clients with the most refused requests.
func (n *Node) Denied() []cms.Item {
	n.limits.mu.Lock()
	defer n.limits.mu.Unlock()
	return slices.Collect(n.limits.denied.Items())
}

// clientOf returns the name that the client sent, or its address.
func clientOf(r *http.Request) string {
	host, _, _ := net.SplitHostPort(r.RemoteAddr) // empty after an error
	return cmp.Or(r.Header.Get(wire.HeaderClient), host, r.RemoteAddr)
}
