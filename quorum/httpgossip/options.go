package httpgossip

import (
	"errors"
	"fmt"
	"net/http"
	"time"
)

// Option configures a [Node] in [New].
type Option func(*config)

type config struct {
	client     *http.Client
	timeout    time.Duration
	maxMessage int64
	onError    func(error)
}

func defaults() config {
	return config{client: http.DefaultClient, timeout: 5 * time.Second, maxMessage: 8 << 20, onError: func(error) {}}
}

// WithHTTPClient sets the client that calls the peers, with your TLS configuration and
// credentials. Its CheckRedirect is asked only about redirects that repeat the request; others
// fail the exchange. Default: http.DefaultClient.
//
// If that client has no Transport, and the program has not replaced http.DefaultTransport, the Node
// uses a copy of it that gives up a dial after 5 s, and a silent HTTP/2 connection after 10 s.
func WithHTTPClient(c *http.Client) Option { return func(cfg *config) { cfg.client = c } }

// WithTimeout limits an exchange, and the time that the handler waits for a caller, to d > 0.
// No tick and no other exchange waits for it. Default: 5 s.
func WithTimeout(d time.Duration) Option { return func(cfg *config) { cfg.timeout = d } }

// WithMaxMessage sets the maximum size of a request or an answer in bytes, n >= 1. A member
// takes about 70 bytes, plus twice its name, its zone, its address and its metadata.
// Default: 8 MiB.
func WithMaxMessage(n int64) Option { return func(cfg *config) { cfg.maxMessage = n } }

// WithErrorHandler sets a function that gets the error of each exchange of [Node.Run] that
// fails. Errors are normal while a member is down, but they also tell why a node stays alone.
// f runs on several goroutines at once, and the peer is not called again before it returns.
//
// f is also told when another process has used the name of this node for 30 s and at least five intervals,
// and then once a minute. [Stats] does not count that as a failure. A restart that overlaps briefly is not reported.
func WithErrorHandler(f func(error)) Option { return func(cfg *config) { cfg.onError = f } }

func (c *config) check() error {
	switch {
	case c.client == nil:
		return errors.New("httpgossip: HTTP client is nil")
	case c.timeout <= 0:
		return fmt.Errorf("httpgossip: timeout is %v, want more than 0", c.timeout)
	case c.maxMessage < 1:
		return fmt.Errorf("httpgossip: largest message is %d bytes, want at least 1", c.maxMessage)
	case c.onError == nil:
		return errors.New("httpgossip: error handler is nil")
	}
	return nil
}
