// Package gateway implements the reverse proxy of examples/gateway. Rules limit the requests
// (packages ratelimit and httplimit). Health checks find out which backends are up, and a
// balancer chooses one of them (package ring, if a client or a path must stay on one
// backend).
//
// Two programs use the package. examples/gateway needs only distkit. examples/gateway/redis
// adds a client for Redis, which the root module does not require.
//
//	gateway.go   creates the parts of the program from the flags
//	flags.go     the flags
//	rule.go      the file of rules
//	key.go       the keys by which requests are counted
//	limits.go    the current rules, and the counts that survive a change of the rules
//	router.go    finds the rules for a request
//	watch.go     reads the file of rules again after a change
//	backend.go   the backends, and which of them are up
//	health.go    health checks
//	balance.go   balancers that take turns, or choose the least busy backend
//	place.go     balancers that choose by a hash of the client or of the path
//	proxy.go     forwards requests, and tries another backend if one refuses the connection
//	problem.go   error responses
//	serve.go     runs the server until it has stopped gracefully
//	demo.go      the demonstration, with its own backends and clients
package gateway

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"time"
)

// Program contains what differs between the two programs.
type Program struct {
	// Redis returns a Store that counts in the Redis server at an address, and a function
	// that closes it. While Redis does not answer, the store applies that share of each limit
	// in this process. With share 0 its decisions return an error. The field is nil in the
	// program without a client for Redis.
	Redis func(address string, share float64, logger *log.Logger) (Store, io.Closer, error)
}

// Run serves until ctx is done. Without flags it plays a demonstration, prints it to out, and
// returns.
func (p Program) Run(ctx context.Context, args []string, out io.Writer) error {
	var o options
	if err := o.parse(args, out); err != nil {
		return err
	}
	if len(o.backends) == 0 {
		return demo(ctx, out)
	}

	logger := log.New(out, "gateway: ", 0)
	store := Local
	if o.redis != "" {
		if p.Redis == nil {
			return errors.New("-redis needs a client for Redis, which this program does not have: go run ./examples/gateway/redis")
		}
		remote, closer, err := p.Redis(o.redis, o.fallback, logger)
		if err != nil {
			return err
		}
		defer closer.Close()
		store = remote
	}

	rules, err := readRules(o.rules)
	if err != nil {
		return err
	}
	g, err := o.gateway(store, logger, o.transport(), rules)
	if err != nil {
		return err
	}
	l, err := net.Listen("tcp", o.listen)
	if err != nil {
		return err
	}
	return g.serve(ctx, l)
}

// gateway has the parts of the proxy.
type gateway struct {
	options
	log    *log.Logger
	pool   *pool
	limits *limits
	text   []byte       // the file of rules as it was at the start
	client *http.Client // for health checks
}

// gateway returns the proxy for these flags, with the rules in text.
func (o options) gateway(store Store, logger *log.Logger, transport http.RoundTripper, rules []byte) (*gateway, error) {
	trust, err := parseTrust(o.trust)
	if err != nil {
		return nil, err
	}
	backends, err := parseBackends(o.backends)
	if err != nil {
		return nil, err
	}
	balance, err := newBalancer(o.balance, trust)
	if err != nil {
		return nil, err
	}
	p := newPool(backends, balance, o.threshold, logger)
	l := newLimits(store, trust, newProxy(p, trust, transport, logger))
	if err := l.load(rules); err != nil {
		return nil, fmt.Errorf("rules: %w", err)
	}
	client := &http.Client{
		Transport: transport,
		// A redirect is an answer of a healthy backend.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return &gateway{options: o, log: logger, pool: p, limits: l, text: rules, client: client}, nil
}

// dialTimeout is the longest time to connect to a backend.
const dialTimeout = 2 * time.Second

// transport returns the transport for requests to backends.
func (o options) transport() *http.Transport {
	return &http.Transport{
		DialContext:           (&net.Dialer{Timeout: dialTimeout}).DialContext,
		TLSHandshakeTimeout:   dialTimeout,
		ResponseHeaderTimeout: o.timeout,
		MaxIdleConnsPerHost:   100,
		IdleConnTimeout:       90 * time.Second,
		ForceAttemptHTTP2:     true,
	}
}
