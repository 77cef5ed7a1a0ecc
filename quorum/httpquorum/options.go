package httpquorum

import (
	"net/http"
	"time"

	"github.com/distkit/distkit/internal/options"
)

// Option configures a Client or a Handler. The constructors return an error for an option
// that does not apply.
type Option func(*config)

type config struct {
	given    options.Given
	client   *http.Client
	timeout  time.Duration
	maxValue int64

	requireIdentity bool
}

const (
	optClient options.Set = 1 << iota
	optTimeout
	optMaxValue
	optRequireIdentity
)

var optionNames = options.Names{"WithHTTPClient", "WithTimeout", "WithMaxValue", "WithRequireIdentity"}

func defaults() config {
	return config{client: http.DefaultClient, timeout: 5 * time.Second, maxValue: 1 << 20}
}

// WithHTTPClient (Client) sets the HTTP client that makes the calls. Its CheckRedirect is asked only
// about redirects that repeat the call. Default: http.DefaultClient.
//
// If that client has no Transport, and the program has not replaced http.DefaultTransport, the Client
// uses a copy of it, which all such Clients share. The copy has at most 256 connections to each node,
// keeps them open, and makes at most 16 dials to a node at a time, of up to 5 s each.
//
// Any other Transport is used as it is, so set its MaxConnsPerHost and MaxIdleConnsPerHost, for
// instance both to 256. Without the first, each call to a host that drops packets leaves a socket
// behind until its dial times out. Without the second, only two connections to a node are reused.
func WithHTTPClient(c *http.Client) Option {
	return func(cfg *config) {
		cfg.client = c
		cfg.given.Note(optClient)
		if c == nil {
			cfg.given.Fail("HTTP client is nil")
		}
	}
}

// WithTimeout (Client, Handler) limits the duration of calls to d > 0. In a Client it
// applies to calls without a deadline and to those of [HandOff], and in a Handler to all
// calls, and to the time that a coordinator may take to send or to receive a value. Default: 5 s.
func WithTimeout(d time.Duration) Option {
	return func(cfg *config) {
		cfg.timeout = d
		cfg.given.Note(optTimeout)
		if d <= 0 {
			cfg.given.Fail("timeout is %v, want more than 0", d)
		}
	}
}

// WithMaxValue (Client, Handler) sets the maximum size of a value in bytes, n >= 1. Larger
// values are refused. Default: 1 MiB.
func WithMaxValue(n int64) Option {
	return func(cfg *config) {
		cfg.maxValue = n
		cfg.given.Note(optMaxValue)
		if n < 1 {
			cfg.given.Fail("largest value is %d bytes, want at least 1", n)
		}
	}
}

// WithRequireIdentity (Client) makes every answer without a proof a failure of its replica.
// Set it as soon as all Handlers send proofs; see [Client]. By default a node is
// taken on trust until its first proof.
func WithRequireIdentity() Option {
	return func(cfg *config) {
		cfg.requireIdentity = true
		cfg.given.Note(optRequireIdentity)
	}
}
