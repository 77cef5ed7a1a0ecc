package httpquorum

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptrace"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distkit/distkit/quorum/internal/httpcall"
)

// A quorum read cancels the call that it does not need, and net/http cancels an HTTP/1.1 request by
// closing its connection. So that not every read costs a new one, a GET lingers: its call returns at
// once, and the request gets some time to finish.
const (
	// lingerFor is the time for which a request goes on after its call was canceled.
	lingerFor = time.Second
	// connectWithin is that time for a request that has no connection to lose. It is not 0, because
	// the request may just be getting one.
	connectWithin = 10 * time.Millisecond
	// maxLingering limits such requests to one node, so that they leave connections for the others.
	maxLingering = httpcall.MaxConns / 2
)

// lingering counts the requests that linger, by node.
type lingering struct {
	mu     sync.Mutex
	counts map[string]int
}

// enter counts a request, unless the node has too many.
func (l *lingering) enter(node string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.counts[node] == maxLingering {
		return false
	}
	l.counts[node]++
	return true
}

func (l *lingering) leave(node string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.counts[node]--
	if l.counts[node] == 0 {
		delete(l.counts, node)
	}
}

// detached is a GET that does not end with the context of its call.
type detached struct {
	cancel    context.CancelFunc
	trace     httptrace.ClientTrace
	connected atomic.Bool // set by the trace

	done   chan struct{} // closed when answer and err are set
	answer answer
	err    error
}

var errExit = errors.New("httpquorum: HTTP client ended its goroutine")

// fetchDetached is like fetch, but lets the request linger if its context ends first.
func (c *Client) fetchDetached(id call, req *http.Request) (answer, error) {
	ctx := req.Context()
	d := &detached{done: make(chan struct{}), err: errExit}
	d.trace.GotConn = func(httptrace.GotConnInfo) { d.connected.Store(true) }
	deadline, _ := ctx.Deadline()
	longer, cancel := context.WithDeadline(context.WithoutCancel(ctx), deadline.Add(lingerFor))
	d.cancel = cancel
	req = req.WithContext(httptrace.WithClientTrace(longer, &d.trace))
	go func() {
		defer close(d.done)
		defer d.cancel()
		defer func() {
			if p := recover(); p != nil {
				d.err = fmt.Errorf("httpquorum: HTTP client panicked: %v\n%s", p, debug.Stack())
			}
		}()
		d.answer, d.err = c.fetch(id, req)
	}()

	select {
	case <-d.done:
		return d.answer, d.err
	case <-ctx.Done():
	}
	if c.lingering.enter(id.node) {
		go func() {
			defer c.lingering.leave(id.node)
			d.linger()
		}()
	} else {
		d.cancel()
	}
	return answer{}, ended(ctx, id)
}

// linger returns when the request has finished, or has had its time and is canceled.
func (d *detached) linger() {
	defer d.cancel()
	for _, limit := range [...]time.Duration{connectWithin, lingerFor - connectWithin} {
		select {
		case <-d.done:
			return
		case <-time.After(limit):
		}
		if !d.connected.Load() {
			return
		}
	}
}

// ended returns the error of a call whose context has ended.
func ended(ctx context.Context, id call) error {
	return fmt.Errorf("httpquorum: call of %s: %w", id.node, context.Cause(ctx))
}
