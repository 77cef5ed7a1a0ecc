package httpcall

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"sync"
	"time"
)

const (
	// MaxConns limits the connections to one host, including those that are stuck in a TLS handshake.
	MaxConns = 256
	// maxDials limits the sockets that a host that drops packets can hold.
	maxDials = 16
	// answerWithin limits a dial, and the silence before and after the ping of an HTTP/2 connection.
	answerWithin = 5 * time.Second
)

// standard is http.DefaultTransport as the process began with it, or nil if it has another type.
var standard, _ = http.DefaultTransport.(*http.Transport)

// copies has the copies of standard by their settings. All Clients share them, as they would share
// standard, because a Client has no Close and a program may make many.
var copies sync.Map

// sharedTransport returns a copy of standard for calls among the nodes of a cluster. It has what the
// program has set there, such as its TLS configuration. maxIdle is the number of idle connections to
// each host.
func sharedTransport(maxIdle int) *http.Transport {
	t := standard.Clone() // first, because that also completes the TLS configuration of standard
	key := settings{maxIdle: maxIdle, tls: standard.TLSClientConfig}
	key.functions = fmt.Sprintf("%p %p %p", t.Proxy, t.DialContext, t.DialTLSContext)
	if key.tls != nil {
		key.roots = key.tls.RootCAs
	}
	bound(t, maxIdle)
	shared, _ := copies.LoadOrStore(key, t)
	return shared.(*http.Transport)
}

// settings has the fields of standard that programs change, mostly in their tests, after it was used.
type settings struct {
	maxIdle   int
	tls       *tls.Config
	roots     *x509.CertPool
	functions string
}

// bound sets the limits that the program has not set itself.
func bound(t *http.Transport, maxIdle int) {
	t.MaxConnsPerHost = cmp.Or(t.MaxConnsPerHost, MaxConns)
	t.MaxIdleConnsPerHost = cmp.Or(t.MaxIdleConnsPerHost, maxIdle)
	if t.MaxIdleConns > 0 {
		t.MaxIdleConns = max(t.MaxIdleConns, 3*maxIdle) // enough for the three owners of a key
	}
	if t.DialContext != nil {
		t.DialContext = (&dialer{hosts: make(map[string]*host)}).dialContext
	}

	// A request that times out does not close its HTTP/2 connection. Without pings, later requests
	// would go to a dead one for the minutes until TCP gives up.
	t.HTTP2 = cmp.Or(t.HTTP2, new(http.HTTP2Config))
	t.HTTP2.SendPingTimeout = cmp.Or(t.HTTP2.SendPingTimeout, answerWithin)
	t.HTTP2.PingTimeout = cmp.Or(t.HTTP2.PingTimeout, answerWithin)
}

// dialer limits the dials in progress to each host. net/http goes on dialing after the request has
// ended, so each request to a host that drops packets would leave a socket behind. MaxConnsPerHost
// alone would have to be so low that it slowed the calls to healthy hosts.
type dialer struct {
	mu    sync.Mutex
	hosts map[string]*host // by address, while it has dials
}

type host struct {
	slots chan struct{} // has an element for each dial in progress
	dials int           // those in progress and those that wait; the mutex of the dialer guards it
}

// requestKey is the key of a request's own context in the context of its dial, which has the same
// values but does not end with it.
type requestKey struct{}

// dialContext waits for a slot while the request lasts. A dial that has begun goes on, because a later
// request can use its connection.
func (d *dialer) dialContext(ctx context.Context, network, address string) (net.Conn, error) {
	h := d.enter(address)
	defer d.leave(address, h)
	request := ctx.Value(requestKey{}).(context.Context)
	select {
	case h.slots <- struct{}{}:
	default: // a free slot is taken even if the request has ended
		select {
		case h.slots <- struct{}{}:
		case <-request.Done():
			return nil, context.Cause(request)
		}
	}
	defer func() { <-h.slots }()

	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	// The function is looked up each time, because settings cannot tell two closures of the same code apart.
	dial := standard.DialContext
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	return dial(ctx, network, address)
}

func (d *dialer) enter(address string) *host {
	d.mu.Lock()
	defer d.mu.Unlock()
	h := d.hosts[address]
	if h == nil {
		h = &host{slots: make(chan struct{}, maxDials)}
		d.hosts[address] = h
	}
	h.dials++
	return h
}

func (d *dialer) leave(address string, h *host) {
	d.mu.Lock()
	defer d.mu.Unlock()
	h.dials--
	if h.dials == 0 {
		delete(d.hosts, address)
	}
}
