package httplimit

import (
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/internal/gate"
)

// maxWaiting is the largest number of requests that WithDelay lets wait at the same time.
const maxWaiting = 1000

// Option configures New, and the rules of NewRules. NewTransport takes a [TransportOption] instead.
type Option func(*config)

// config holds the values of all options. newPolicy checks them together.
type config struct {
	key      KeyFunc
	cost     func(*http.Request) int64
	failOpen bool

	// What happens to a request over the limit. At most one of the three flags is set.
	shadow   bool
	softened bool // WithSoft was given, with the limit extra
	extra    ratelimit.Limit
	delayed  bool // WithDelay was given, with the longest wait delay
	delay    time.Duration

	bounded    bool // WithConcurrency was given, with the number maxRunning
	maxRunning int64

	slots     ratelimit.Acquirer
	numSlots  int // how often WithSlots was given
	meters    gate.Meters[*http.Request]
	metersErr error // the first fault in the arguments of WithMeter

	// The headers.
	names     []string // a name for each limit
	legacy    bool     // write X-RateLimit-* too
	unixReset bool     // write X-RateLimit-Reset as a Unix time
	renamed   bool     // write the parameters a and w too
	silent    bool     // write no headers about the limit

	onDeny    http.Handler
	observer  func(*http.Request, ratelimit.Result, error)
	onError   func(w http.ResponseWriter, r *http.Request, status int, err error)
	keyStatus int // status for a request without a key or a plan
}

// policy is a limiter with its options and state.
type policy struct {
	config
	decider ratelimit.Decider
	gate    *gate.Gate                   // asks the decider
	soft    *gate.Gate                   // asks the second bucket of WithSoft; nil without that option
	running atomic.Int64                 // requests in progress, for WithConcurrency
	header  atomic.Pointer[policyHeader] // the last RateLimit-Policy, if all keys have the same limits
	answers answers

	unpromised atomic.Uint64 // refusals at a slow limit for which no token was left to promise

	stack  *gate.Stack // nil without WithSlots and WithMeter
	stages []*policy   // for each gate.Stage of the stack: the policy that writes its headers and refusals
}

// algorithm is the optional method of a Decider that may count in windows.
type algorithm interface{ Algorithm() ratelimit.Algorithm }

// newPolicy checks the options in c, and returns their policy for d.
func newPolicy(d ratelimit.Decider, c config) (*policy, error) {
	if d == nil {
		return nil, errors.New("limiter is nil, want a Decider")
	}
	if v := reflect.ValueOf(d); (v.Kind() == reflect.Pointer || v.Kind() == reflect.Func) && v.IsNil() {
		return nil, fmt.Errorf("limiter is a nil %T, want a non-nil Decider", d)
	}
	p := &policy{decider: d, gate: gate.New(d, maxWaiting), config: c}
	if p.key == nil {
		p.key = KeyByIP()
	}
	if p.keyStatus == 0 {
		p.keyStatus = http.StatusBadRequest
	}

	modes := 0
	for _, on := range []bool{p.shadow, p.softened, p.delayed} {
		if on {
			modes++
		}
	}
	switch {
	case modes > 1:
		return nil, errors.New("WithShadow, WithSoft and WithDelay exclude each other")
	case p.delayed && p.delay <= 0:
		return nil, fmt.Errorf("delay is %v, want more than 0", p.delay)
	case p.bounded && p.maxRunning < 1:
		return nil, fmt.Errorf("concurrency is %d, want at least 1", p.maxRunning)
	case p.keyStatus < 400 || p.keyStatus > 499:
		return nil, fmt.Errorf("status of requests without a key is %d, want 400 to 499", p.keyStatus)
	case p.silent && p.renamed:
		return nil, errors.New("WithoutHeaders and WithAvailableQuota exclude each other")
	case p.silent && p.legacy:
		return nil, errors.New("WithoutHeaders and WithLegacyHeaders exclude each other")
	}
	if p.softened {
		extra, err := ratelimit.NewKeyed(p.extra)
		if err != nil {
			return nil, fmt.Errorf("extra of WithSoft: %w", err)
		}
		p.soft = gate.New(extra, 0)
	}
	if err := p.nameLimits(); err != nil {
		return nil, err
	}
	return p, p.stackLimiters()
}

// WithKey counts requests by key instead of by the client's address. The default is KeyByIP(),
// which trusts no proxy.
func WithKey(key KeyFunc) Option { return func(c *config) { c.key = key } }

// WithPolicy sets the names of the limits in RateLimit and RateLimit-Policy, one for each limit
// of the Decider in its order. They must be printable ASCII. The defaults are "default",
// "default-2" and so on.
func WithPolicy(names ...string) Option { return func(c *config) { c.names = names } }

// WithCost charges cost events for a request instead of one. A negative cost is answered with
// 400, such as the ContentLength of a request with an unknown length. A request with a key and the
// cost 0 always passes, also while the store is down, unless WithSlots or WithMeter refuses it.
func WithCost(cost func(*http.Request) int64) Option { return func(c *config) { c.cost = cost } }

// WithShadow lets all requests pass and only marks those over the limit, so that WithObserver can
// log them. Use it to try a limit before you enforce it. A request also passes if it has no key, no
// plan or a negative cost, or if the store is down. WithObserver then gets the error.
//
// The headers still report the limit, and slow a client that paces itself; add WithoutHeaders against
// that. WithConcurrency does not depend on the limit, and still refuses requests if you add it.
// WithShadow excludes WithSoft and WithDelay.
func WithShadow() Option { return func(c *config) { c.shadow = true } }

// WithSoft marks requests over the limit and lets them pass while a second bucket of the
// key has room. The bucket has the limit extra. After that the answer is 429. So both
// limits together bound the requests that pass.
//
// The second bucket is in the memory of this server. If there are several servers, give each one
// a share of extra. The buckets take as much memory as a Keyed. WithSoft excludes WithShadow and
// WithDelay.
func WithSoft(extra ratelimit.Limit) Option {
	return func(c *config) {
		c.softened = true
		c.extra = extra
	}
}

// WithDelay lets requests over the limit wait until they may pass, for at most max, which must be
// positive. Requests that would have to wait longer are refused at once. If 1,000 requests wait
// already, the answer is 503. A waiting request holds its goroutine. WithDelay excludes WithShadow and
// WithSoft.
//
// The requests of a key wait in the order in which they came to this server, and those behind a
// client that hangs up move up. A ratelimit.Keyed with one token bucket keeps that order strictly. Any
// other Decider is asked for several requests at once when it has events left for all of them.
//
// Servers that share a limiter in Redis have no order among each other. While requests of one key wait on several
// servers, the server nearest to Redis gets nearly all events, even if it leads by less than a millisecond. The key
// still gets its whole limit, but its requests to the other servers are refused. If each server must get a share, call
// ratelimit.Wait in the handler instead, which asks at random times, or refuse without a delay.
//
// Choose max below the time that clients wait. Otherwise a lasting overload serves each request just
// before its client hangs up, and leaves the handler no time.
func WithDelay(max time.Duration) Option {
	return func(c *config) {
		c.delayed = true
		c.delay = max
	}
}

// ErrBusy is the error that an observer gets for requests over the limit of WithConcurrency.
var ErrBusy = errors.New("httplimit: too many requests are in progress")

// WithConcurrency lets at most n requests run at the same time, for all keys together. n must be
// at least 1. Further requests are answered with 503 and charged nothing. Use it because a rate does not
// limit how long requests take.
//
// One client can take all n places, unless WithSlots limits each key. Requests that wait count too, for
// WithDelay or for a slot. So a key can take twice its slots: for three busy keys with 8 slots each,
// choose 48 plus the places that all other keys need.
func WithConcurrency(n int) Option {
	return func(c *config) {
		c.bounded = true
		c.maxRunning = int64(n)
	}
}

// WithFailOpen lets requests pass if the limiter cannot decide because its store is down. By
// default they are answered with 503. A limiter with a failure policy of its own, such as
// WithFailOpen or WithFallback of redislimit, needs no option here: its decisions apply, and
// WithObserver gets an error that wraps [ratelimit.ErrDegraded].
//
// A full queue and an error that wraps [ratelimit.ErrInvalidLimit] are no outage, and still get 503.
func WithFailOpen() Option { return func(c *config) { c.failOpen = true } }

// WithLegacyHeaders adds the headers X-RateLimit-Limit, X-RateLimit-Remaining and
// X-RateLimit-Reset. The last one is the number of seconds until the whole limit is available.
//
// These headers hold one limit. A refusal shows the limit that has refused, which may be a meter, and so does a
// request that passes only because of WithShadow. Any other request shows the rate, unless that has failed open,
// because a meter counts in another unit and includes estimates.
//
// Of nested middlewares with this option, a request that passes shows the rate with the fewest events left, and
// prefers an enforced rate to WithShadow. An outer rate that WithSoft has let the request exceed does not count.
func WithLegacyHeaders() Option { return func(c *config) { c.legacy = true } }

// WithUnixReset does the same as WithLegacyHeaders, but writes X-RateLimit-Reset as a Unix time
// in seconds, as GitHub and many others do.
func WithUnixReset() Option {
	return func(c *config) {
		c.legacy = true
		c.unixReset = true
	}
}

// WithAvailableQuota writes the values of the parameters r and t of RateLimit also under the
// names a and w, which the draft's editors discuss. Clients that read either form then understand
// the header.
func WithAvailableQuota() Option { return func(c *config) { c.renamed = true } }

// WithoutHeaders omits RateLimit and RateLimit-Policy, but not Retry-After. It excludes
// WithLegacyHeaders, WithUnixReset and WithAvailableQuota.
func WithoutHeaders() Option { return func(c *config) { c.silent = true } }

// WithOnDeny lets h write the answers 429 and 503 instead of problem+json. The headers are
// already set. For a 429, FromContext returns the Result. For a 503, it returns false, also if an
// outer middleware has let the request pass.
func WithOnDeny(h http.Handler) Option { return func(c *config) { c.onDeny = h } }

// WithKeyStatus sets the status of the answer to requests without a key or a plan, 400 to 499.
// The default is 400. If you choose 401, set WWW-Authenticate in an outer middleware or with
// WithErrorHandler.
func WithKeyStatus(status int) Option { return func(c *config) { c.keyStatus = status } }

// WithErrorHandler lets f answer the requests that could not be decided. These are requests
// without a key or with a negative cost, with the status 400 or the one from WithKeyStatus, and
// requests with the status 503, whose Retry-After is already set. The error may contain internal
// details, so log it and do not send it. By default the answer is problem+json, or the handler of
// WithOnDeny writes a 503.
func WithErrorHandler(f func(w http.ResponseWriter, r *http.Request, status int, err error)) Option {
	return func(c *config) { c.onError = f }
}

// WithObserver calls f for every decision, before the answer is written. Use it for logs and
// metrics. The error comes from the key function, from the limiter, or from a context that ended.
// f runs on the goroutine of the request.
//
// With WithSlots or WithMeter, the Result is that of the limiter that refused, or else of the Decider.
// If the cost cannot be settled, f is called again after the handler, with an error that wraps
// [ratelimit.ErrUnsettled].
func WithObserver(f func(*http.Request, ratelimit.Result, error)) Option {
	return func(c *config) { c.observer = f }
}
