package httpcall

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/distkit/distkit/quorum/internal/caller"
)

const (
	// maxPendingDials is the number of pending dials to a host beyond which new ones block.
	maxPendingDials = 16
	// highLatencyGrace is how long an unresponsive host is assumed to be merely on a high-latency
	// link.
	highLatencyGrace = 250 * time.Millisecond
	// slowLookupTimeout is the timeout for a second dial. By default, a resolver waits 5 s for each
	// of up to three name servers, so this reaches the last one.
	slowLookupTimeout = 12 * time.Second
)

// dialer limits the number of sockets tied up in dials to a host that drops packets. net/http keeps
// dialing after a request is canceled, so each request would otherwise leave a socket behind.
// MaxConnsPerHost is unsuitable because it also limits connections to healthy hosts.
type dialer struct {
	mu    sync.Mutex
	hosts map[string]*pendingDials // keyed by address
}

// pendingDials tracks the dials to a host since the last one that succeeded.
type pendingDials struct {
	since     time.Time
	slots     chan struct{} // semaphore with maxPendingDials slots
	connected chan struct{} // closed when a dial succeeds, to release all blocked dials
	dials     int           // number of running and blocked dials; guarded by dialer.mu
}

// requestKey is the context key for the request's own context. A dial needs it because net/http
// gives the dial a context with the request's values but not its cancellation.
type requestKey struct{}

// dialContext dials address, blocking first if too many dials to it are pending. Canceling the
// request aborts the wait but not a dial that has started, since a later request can use the
// connection.
func (d *dialer) dialContext(ctx context.Context, network, address string) (conn net.Conn, err error) {
	pending := d.register(address)
	defer func() { d.unregister(address, pending, err == nil) }()
	slot, err := pending.wait(ctx.Value(requestKey{}).(context.Context))
	if err != nil {
		return nil, err
	}
	if slot {
		defer func() { <-pending.slots }()
	}
	return dialWithTimeout(ctx, network, address)
}

// dialWithTimeout dials address, and retries once with a longer timeout if the DNS lookup timed out.
// Starting with the longer timeout would delay the attempt on a name's second address, because
// net.Dialer divides its timeout among the addresses.
func dialWithTimeout(ctx context.Context, network, address string) (net.Conn, error) {
	// Look up the dial function on every call, because transportKey cannot distinguish two closures
	// of the same function.
	dial := defaultTransport.DialContext
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}

	first, cancel := context.WithTimeout(ctx, networkTimeout)
	defer cancel()
	conn, err := dial(first, network, address)
	if first.Err() != context.DeadlineExceeded || !errors.As(err, new(*net.DNSError)) {
		return conn, err
	}

	second, cancel := context.WithTimeout(ctx, slowLookupTimeout)
	defer cancel()
	return dial(second, network, address)
}

// wait blocks until a dial may start, and reports whether it acquired a slot, which the caller must
// release.
func (pending *pendingDials) wait(request context.Context) (slot bool, err error) {
	select {
	case pending.slots <- struct{}{}: // take a free slot even if the request is already canceled
		return true, nil
	default:
	}

	// During highLatencyGrace, the host may just have a long round-trip time, which a caller with a
	// short deadline cannot afford to wait out. Such a dial proceeds without a slot after 10% of
	// the caller's remaining time. It keeps waiting if the caller's context is done by then, for
	// example because other replicas have responded.
	var bypass <-chan time.Time
	callerCtx := caller.Context(request)
	if deadline, ok := callerCtx.Deadline(); ok {
		if maxWait := time.Until(deadline) / 10; time.Since(pending.since)+maxWait < highLatencyGrace {
			bypass = time.After(maxWait)
		}
	}
	for {
		select {
		case pending.slots <- struct{}{}:
			return true, nil
		case <-pending.connected:
			return false, nil
		case <-bypass:
			if callerCtx.Err() == nil {
				return false, nil
			}
		case <-request.Done():
			return false, context.Cause(request)
		}
	}
}

func (d *dialer) register(address string) *pendingDials {
	d.mu.Lock()
	defer d.mu.Unlock()
	pending := d.hosts[address]
	if pending == nil {
		pending = &pendingDials{since: time.Now(), slots: make(chan struct{}, maxPendingDials), connected: make(chan struct{})}
		d.hosts[address] = pending
	}
	pending.dials++
	return pending
}

// unregister records the end of a dial. It stops tracking the host once a dial succeeds or none
// remain.
func (d *dialer) unregister(address string, pending *pendingDials, connected bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	pending.dials--
	if d.hosts[address] == pending && (connected || pending.dials == 0) {
		delete(d.hosts, address)
		close(pending.connected)
	}
}
