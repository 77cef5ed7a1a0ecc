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
// uses a copy of it, which all such Clients share. The copy has up to 4,096 connections to each host,
// and keeps 256 of them idle. When a call on an idle connection gets no answer, the copy stops using the
// other idle connections to that host, at most every 10 s. A dial takes at most 5 s. While 16 dials to a
// host are unanswered, further dials wait for the first answer. In the first 250 ms, when the host may
// just be distant, they wait for at most a tenth of their caller's time.
//
// Without HTTP/2, each call in progress has a socket: 1,000 reads at once of three replicas need 3,000
// open files. Bound the callers if the process may not have that many.
//
// Any other Transport is used as it is, so copy the one in the example. A MaxConnsPerHost that healthy
// replicas can reach makes all calls fail, because net/http queues them until their deadlines.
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
