package httplimit

import (
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"sync/atomic"
	"time"
)

// attemptSender sends a batch client's attempts. It uses an http.Client so that the timeout also covers
// the response body. The batch client itself handles redirects and cookies.
type attemptSender struct{ client *http.Client }

func newAttemptSender(next http.RoundTripper, timeout time.Duration) attemptSender {
	return attemptSender{&http.Client{
		Transport:     next,
		Timeout:       timeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
}

// attempt is the outcome of sending a request once. Exactly one of resp and err is nil.
type attempt struct {
	request *http.Request
	sentAt  time.Time
	resp    *http.Response
	err     error

	// gotResponse means that net/http received a response. If err is set too, an inner transport may
	// have been following a redirect.
	gotResponse bool
}

// send sends r once.
func (s attemptSender) send(r *http.Request) *attempt {
	var gotResponse atomic.Bool
	trace := &httptrace.ClientTrace{GotFirstResponseByte: func() { gotResponse.Store(true) }}

	a := &attempt{request: r, sentAt: time.Now()}
	resp, err := s.client.Do(r.WithContext(httptrace.WithClientTrace(r.Context(), trace)))
	if err != nil {
		a.err = errors.Unwrap(err) // remove the url.Error, because the batch client adds its own
	} else {
		a.resp = resp
	}
	a.gotResponse = gotResponse.Load()
	return a
}

// accepted reports whether the host gave a final response, even if that is an error such as 404 or 500.
func (a *attempt) accepted() bool {
	if a.err != nil {
		return false
	}
	if code := a.resp.StatusCode; code == http.StatusBadGateway || code == http.StatusGatewayTimeout {
		retry, given := retryAdvice(a.resp.Header)
		return given && !retry
	}
	return !retryable(a.resp)
}

// retryWait is like the function retryWait, but also handles an attempt without a response.
func (a *attempt) retryWait(try int) (minWait, wait time.Duration) {
	if a.err != nil {
		return 0, rand.N(backoffCeiling(try))
	}
	return retryWait(a.resp, try)
}

// finish frees the attempt's connection. The response can still be returned to the caller.
func (a *attempt) finish() {
	if a.resp != nil {
		bufferBody(a.resp)
	}
}

// canRetry reports whether the request of a failed attempt may be sent again. hostResponded means that
// the host has responded to any attempt so far.
func (a *attempt) canRetry(hostResponded bool) bool {
	if a.err != nil && !isTransient(a.err) {
		return false
	}
	if isUnknownHost(a.err) && !hostResponded { // a known host can lose its name while its container restarts
		return false
	}
	return replayable(a.request) && (idempotent(a.request) || a.unprocessed())
}

// unprocessed reports whether the server certainly did not act on the request.
//
// If an inner transport follows redirects, a rejection or a failed dial may belong to the GET that it
// sent after the server had processed a POST.
func (a *attempt) unprocessed() bool {
	if a.err != nil {
		fromInnerClient := errors.As(a.err, new(*url.Error))
		return isDialError(a.err) && !fromInnerClient && !a.gotResponse
	}
	redirected := a.resp.Request != nil && a.resp.Request.Method != a.request.Method
	return overLimit(a.resp) && !redirected
}

// connectionErrorPrefixes identify the errors for a broken connection that net/http does not export.
var connectionErrorPrefixes = []string{"http2: ", "stream error: ", "http: server closed idle connection"}

// isTransient reports whether err is a timeout or a network failure, as opposed to an error such as an
// invalid certificate.
func isTransient(err error) bool {
	if errors.As(err, new(net.Error)) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return true
	}
	for _, prefix := range connectionErrorPrefixes {
		if strings.HasPrefix(err.Error(), prefix) {
			return true
		}
	}
	return false
}

// isDialError reports whether err is a failure to connect to the server or a proxy.
func isDialError(err error) bool {
	var opErr *net.OpError
	return errors.As(err, &opErr) && (opErr.Op == "dial" || opErr.Op == "proxyconnect")
}

func isUnknownHost(err error) bool {
	var dnsErr *net.DNSError
	return errors.As(err, &dnsErr) && dnsErr.IsNotFound
}
