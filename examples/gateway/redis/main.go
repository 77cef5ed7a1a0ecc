// Command redis is examples/gateway with its limits stored in Redis, where any number of gateways
// can share them. It is a separate module so that the root module does not depend on a Redis
// client.
//
// Without flags, it starts three gateway processes and an embedded Redis, and shows how many of one
// client's requests are allowed with and without Redis.
//
//	go run ./examples/gateway/redis
//	go run ./examples/gateway/redis -redis localhost:6379 -backend http://localhost:9001
//
// The -redis flag takes host:port, a comma-separated list of cluster nodes, or a URL such as
// redis://user:password@host:6379/0. While Redis is unavailable, requests that match a rule get
// 503. With -fallback 0.25, each of four gateways enforces 25% of the limits locally instead. A
// rule with "open": true fails open.
package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/distkit/distkit/examples/gateway/internal/gateway"
	"github.com/distkit/distkit/examples/internal/cli"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
	"github.com/redis/go-redis/v9"
)

func main() {
	cli.Exit("gateway", run(os.Args[1:], os.Stdin, os.Stdout))
}

func run(args []string, _ io.Reader, out io.Writer) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if len(args) == 0 {
		gateway.DemoNotice(os.Stderr)
		return demo(ctx, out)
	}
	return gateway.Program{Redis: connector{}.connect, Stderr: os.Stderr}.Run(ctx, args, out)
}

// connector holds extra options to apply to every Redis limiter.
type connector []redislimit.Option

// connect returns a Store backed by Redis. Keys are prefixed with the rule name, so gateways with
// the same rules share their counts.
func (c connector) connect(address string, share float64) (gateway.Store, io.Closer, error) {
	o, err := parseAddress(address)
	if err != nil {
		return nil, nil, err
	}
	client := redis.NewUniversalClient(o)
	store := func(rule string, limits []ratelimit.Limit) (ratelimit.Decider, error) {
		opts := append([]redislimit.Option{redislimit.WithPrefix("gateway:" + rule + ":")}, c...)
		if share > 0 {
			opts = append(opts, redislimit.WithFallback(share))
		}
		return redislimit.NewMulti(client, limits, opts...)
	}
	return store, client, nil
}

func parseAddress(address string) (*redis.UniversalOptions, error) {
	o := &redis.UniversalOptions{Addrs: strings.Split(address, ",")}
	if strings.Contains(address, "://") {
		parsed, err := redis.ParseURL(address)
		if err != nil {
			return nil, fmt.Errorf("-redis: %w", err)
		}
		o.Addrs = []string{parsed.Addr}
		o.DB = parsed.DB
		o.TLSConfig = parsed.TLSConfig
		o.Username = parsed.Username
		o.Password = parsed.Password
	}
	o.ContextTimeoutEnabled = true // lets redislimit make the Redis call on the caller's goroutine
	o.DisableIdentity = true       // saves a round trip per new connection
	// Disable retries: a retried command could be charged twice, and requests should fail fast
	// while Redis is down.
	o.MaxRetries = -1
	o.DialerRetries = 1
	return o, nil
}
