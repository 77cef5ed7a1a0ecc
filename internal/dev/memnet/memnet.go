// Package memnet provides an in-memory network for tests. Unlike real sockets, its connections let
// a synctest bubble's clock advance while a goroutine is blocked on them.
package memnet

import (
	"context"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/distkit/distkit/internal/sleep"
)

// Network simulates a TCP network. The zero value has no listeners and no latency. It is safe for
// concurrent use.
type Network struct {
	// RoundTrip is the round-trip time. A dial takes one round trip, and data arrives after half of
	// one. Set it before the first dial.
	RoundTrip time.Duration

	dials, sockets atomic.Int64

	mu        sync.Mutex
	listeners map[string]*listener // keyed by address
	lastPort  uint16
}

// Listen is like [net.Listen] for TCP. If the port is 0, it assigns the next sequential port.
func (n *Network) Listen(address string) (net.Listener, error) {
	addr, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if addr.Port() == 0 {
		n.lastPort++
		addr = netip.AddrPortFrom(addr.Addr(), n.lastPort)
	}
	if old := n.listeners[addr.String()]; old != nil && !old.closed && !old.vanished.Load() {
		return nil, opError("listen", syscall.EADDRINUSE)
	}
	if n.listeners == nil {
		n.listeners = map[string]*listener{}
	}
	l := &listener{network: n, addr: net.TCPAddrFromAddrPort(addr)}
	l.changed.L = &n.mu
	n.listeners[addr.String()] = l
	return l, nil
}

// Vanish makes the host at address drop all packets. Its existing connections stop delivering data
// permanently, and dials hang until they time out or a new listener takes over the address.
func (n *Network) Vanish(address string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.listeners[address].vanished.Store(true)
}

// Dials returns the total number of Dial calls, including failed and pending ones.
func (n *Network) Dials() int { return int(n.dials.Load()) }

// Sockets returns the number of open client sockets, including pending dials.
func (n *Network) Sockets() int { return int(n.sockets.Load()) }

// Dial connects to the listener at address. It can be used as an http.Transport's DialContext.
func (n *Network) Dial(ctx context.Context, _, address string) (net.Conn, error) {
	port := 1024 + int(n.dials.Add(1)%64_000)
	n.sockets.Add(1)
	c, err := n.connect(ctx, &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: port}, address)
	if err != nil {
		n.sockets.Add(-1)
		return nil, opError("dial", err)
	}
	c.onClose = func() { n.sockets.Add(-1) }
	return c, nil
}

// maxBackoff is the final and longest wait before a dial times out, as on Linux.
const maxBackoff = 64 * time.Second

// connect attempts a handshake, and retries with TCP's exponential backoff while the host is
// unresponsive.
func (n *Network) connect(ctx context.Context, from net.Addr, address string) (*conn, error) {
	if n.RoundTrip > 0 && !sleep.For(ctx, n.RoundTrip) {
		return nil, ctx.Err()
	}
	for backoff := time.Second; backoff <= maxBackoff; backoff *= 2 {
		if c, err := n.handshake(from, address); c != nil || err != nil {
			return c, err
		}
		if !sleep.For(ctx, backoff) {
			return nil, ctx.Err()
		}
	}
	return nil, os.NewSyscallError("connect", syscall.ETIMEDOUT)
}

// handshake makes one connection attempt. It returns nil, nil if the host has vanished.
func (n *Network) handshake(from net.Addr, address string) (*conn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.listeners[address]
	switch {
	case l != nil && l.vanished.Load():
		return nil, nil
	case l == nil || l.closed:
		return nil, os.NewSyscallError("connect", syscall.ECONNREFUSED)
	}
	client, server := newPair(from, l.addr, n.RoundTrip/2, &l.vanished)
	l.backlog = append(l.backlog, server)
	l.changed.Signal()
	return client, nil
}

func opError(op string, err error) error { return &net.OpError{Op: op, Net: "tcp", Err: err} }

type listener struct {
	network  *Network
	addr     net.Addr
	vanished atomic.Bool

	changed sync.Cond // uses network.mu, which also guards the fields below
	backlog []*conn
	closed  bool
}

func (l *listener) Addr() net.Addr { return l.addr }

func (l *listener) Accept() (net.Conn, error) {
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	for len(l.backlog) == 0 {
		if l.closed {
			return nil, net.ErrClosed
		}
		l.changed.Wait()
	}
	c := l.backlog[0]
	l.backlog = l.backlog[1:]
	return c, nil
}

// Close closes the listener and any connections that have not been accepted.
func (l *listener) Close() error {
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	for _, c := range l.backlog {
		c.Close()
	}
	l.backlog = nil
	l.closed = true
	l.changed.Broadcast()
	return nil
}
