package httplimit

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"sync"
	"time"

	"github.com/distkit/distkit/internal/options"
	"github.com/distkit/distkit/internal/sleep"
)

// TransportOption configures NewTransport.
type TransportOption func(*transport)

// WithRetries sets how often a request may be sent again, 0 to 100. The default is 3.
func WithRetries(n int) TransportOption { return func(t *transport) { t.retries = n } }

// WithMaxWait limits the total time that a request waits. The random time of up to a tenth
// of Retry-After, which the transport adds, does not count. It must not be negative. If
// Retry-After would exceed it, the transport returns the response as it is. The default is
// 1 minute.
func WithMaxWait(d time.Duration) TransportOption { return func(t *transport) { t.maxWait = d } }

// WithRetryBudget limits all retries to a share of the requests, 0 to 1, after the first ten retries.
// So a server that is down does not get a multiple of its usual load. With 1, each request may be
// sent again once on average.
//
// Without this option the share is 0.2, and the retry after a 429 that names a time does not count,
// because that server is healthy and expects it.
func WithRetryBudget(share float64) TransportOption {
	return func(t *transport) {
		t.budget.share = share
		t.budget.strict = true
	}
}

// WithIdempotent selects further requests that may be sent again after 503. These may always:
// GET, HEAD, OPTIONS, TRACE, PUT and DELETE, and requests with the header Idempotency-Key or
// X-Idempotency-Key.
func WithIdempotent(safe func(*http.Request) bool) TransportOption {
	return func(t *transport) {
		t.safe = &safe
		if safe == nil {
			t.err = errors.New("httplimit: function of WithIdempotent is nil, want one that selects requests")
		}
	}
}

const (
	firstBackoff = 500 * time.Millisecond
	maxBackoff   = 30 * time.Second
	retryBurst   = 10          // retries that the budget allows before any request has earned one
	budgetSpan   = time.Minute // the share of older requests may expire unused
	maxDrained   = 64 << 10    // bytes of a response to read, so that the connection can be reused
)

// transport is the RoundTripper of NewTransport.
type transport struct {
	next    http.RoundTripper
	retries int
	maxWait time.Duration
	budget  retryBudget
	safe    *func(*http.Request) bool // the function of WithIdempotent, or nil
	pacer   *pacer                    // nil without WithPacing
	err     error                     // error of an option
}

// NewTransport returns a RoundTripper that waits after a response with status 429 or 503 and sends
// the request again. It uses next, or http.DefaultTransport if next is nil. A 403 that names a time
// to wait, as GitHub's does, counts as 429. The headers Stripe-Should-Retry and X-Should-Retry have
// precedence over the status of an error. The transport does not interpret bodies.
//
// A POST, and any other request that may not be repeated, is sent again only after 429, because
// the server refused it before it did anything. After 503 the server may have done the work
// already; see [WithIdempotent].
//
// The transport waits for the time in Retry-After or Retry-After-Ms, and up to a tenth longer at
// random. So clients that were refused together do not retry together. Without these headers, it
// waits in the same way for the reset of the [Quotas] that are used up, or for a minute after a 429
// of GitHub. Otherwise it waits for a random part of a time that doubles from half a second to 30
// seconds ("full jitter"). If Retry-After is 0, it waits at least half of that time. From the second
// retry on, it adds such a random time to a short Retry-After too. Dates and Unix times go by the
// server's clock if the header Date shows that it is more than two seconds off.
//
// The transport returns the response as it is when the retries, the time, the request's deadline or
// the budget are used up, or when the body of the request cannot be sent again because GetBody is
// nil or fails.
//
// Options: WithRetries, WithMaxWait, WithRetryBudget, WithIdempotent, WithPacing. If an option is
// nil or out of range, every request fails. The transport is safe for concurrent use.
func NewTransport(next http.RoundTripper, opts ...TransportOption) http.RoundTripper {
	if next == nil {
		next = http.DefaultTransport
	}
	t := &transport{next: next, retries: 3, maxWait: time.Minute, budget: retryBudget{share: 0.2, left: retryBurst}}
	if err := options.Each("httplimit", "NewTransport", t, opts); err != nil {
		t.err = err
	}
	return t
}

// check returns the error of an option.
func (t *transport) check() error {
	switch {
	case t.err != nil:
		return t.err
	case t.retries < 0 || t.retries > 100:
		return fmt.Errorf("httplimit: number of retries is %d, want 0 to 100", t.retries)
	case t.maxWait < 0:
		return fmt.Errorf("httplimit: maximum wait is %v, want at least 0", t.maxWait)
	case !(t.budget.share >= 0 && t.budget.share <= 1):
		return fmt.Errorf("httplimit: retry budget is %v, want 0 to 1", t.budget.share)
	}
	return nil
}

// RoundTrip sends r, and sends it again if necessary.
func (t *transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := t.check(); err != nil {
		closeBody(r)
		return nil, err
	}
	t.budget.earn()
	left := t.maxWait
	for try := 0; ; try++ {
		var host *pace
		if t.pacer != nil {
			start := time.Now()
			var err error
			host, err = t.pacer.wait(r.Context(), r.URL.Host, room(r, left))
			if err != nil {
				closeBody(r)
				return nil, err
			}
			left -= time.Since(start)
		}

		sent := time.Now()
		resp, err := t.next.RoundTrip(r)
		if host != nil {
			t.pacer.answered(host, sent, resp)
		}
		if err != nil || resp == nil || try >= t.retries || !temporary(resp) || !t.repeatable(r, resp) {
			return resp, err
		}

		minWait, wait := retryWait(resp, try)
		// Even if there is little time left, clients must not retry together.
		if maxWait := max(left, minWait+minWait/10); wait > maxWait {
			wait = minWait + rand.N(maxWait-minWait+1)
		}
		if minWait > left || wait > room(r, wait) || !t.budget.spend(resp) {
			return resp, nil
		}
		r, err = rewind(r)
		if err != nil {
			return resp, nil // a RoundTripper that has a response must return it
		}
		if resp.Body != nil { // http.Client accepts a RoundTripper that leaves it out
			io.CopyN(io.Discard, resp.Body, maxDrained) // if this fails, Close closes the connection
			resp.Body.Close()
		}
		left -= wait
		if !sleep.For(r.Context(), wait) {
			closeBody(r)
			return nil, context.Cause(r.Context())
		}
	}
}

// closeBody closes the body of a request that is not sent, as a RoundTripper must.
func closeBody(r *http.Request) {
	if r.Body != nil {
		r.Body.Close()
	}
}

// room returns how long r may wait: at most left, and less than until its deadline.
func room(r *http.Request, left time.Duration) time.Duration {
	if deadline, ok := r.Context().Deadline(); ok {
		left = min(left, time.Until(deadline)-1)
	}
	return left
}

// CloseIdleConnections makes http.Client.CloseIdleConnections work.
func (t *transport) CloseIdleConnections() {
	if next, ok := t.next.(interface{ CloseIdleConnections() }); ok {
		next.CloseIdleConnections()
	}
}

// rewind returns the request with a new body.
func rewind(r *http.Request) (*http.Request, error) {
	if r.GetBody == nil {
		return r, nil
	}
	body, err := r.GetBody()
	if err != nil {
		return nil, err
	}
	again := r.Clone(r.Context())
	again.Body = body
	return again, nil
}

// repeatable reports whether r may be sent again after this response (RFC 9110, 9.2.2).
func (t *transport) repeatable(r *http.Request, resp *http.Response) bool {
	if r.Body != nil && r.Body != http.NoBody && r.GetBody == nil {
		return false
	}
	if overLimit(resp) {
		return true
	}
	switch r.Method {
	case "", http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace, http.MethodPut, http.MethodDelete:
		return true
	}
	for _, name := range []string{"Idempotency-Key", "X-Idempotency-Key"} { // as in net/http
		if _, ok := r.Header[name]; ok {
			return true
		}
	}
	return t.safe != nil && (*t.safe)(r)
}

// retryBudget limits retries to a share of all requests.
type retryBudget struct {
	share  float64
	strict bool // set by WithRetryBudget: every retry counts

	mu     sync.Mutex
	left   float64    // retries that may be made now
	earned [2]float64 // retries for the requests of this span, and of the one before
	start  time.Time  // when this span began
}

// earn adds the share of one request to the budget.
func (b *retryBudget) earn() {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch passed := time.Since(b.start); {
	case passed >= 2*budgetSpan:
		b.start = time.Now()
		b.earned = [2]float64{}
	case passed >= budgetSpan:
		b.start = b.start.Add(budgetSpan)
		b.earned = [2]float64{0, b.earned[0]}
	}
	b.earned[0] += b.share
	b.left = min(b.left+b.share, retryBurst+b.earned[0]+b.earned[1])
}

// spend reports whether the budget allows a retry after resp, and takes it.
func (b *retryBudget) spend(resp *http.Response) bool {
	if _, named := askedWait(resp); named && overLimit(resp) && !b.strict {
		return true
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.left < 1 {
		return false
	}
	b.left--
	return true
}
