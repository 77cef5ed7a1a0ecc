package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"time"

	"github.com/distkit/distkit/lru"
	"github.com/distkit/distkit/lru/redislru"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
	"github.com/redis/go-redis/v9"
	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
)

// config is what an instance would read from its flags.
type config struct {
	name      string        // differs from the names of the other instances
	instances int           // number of instances that share the limits
	redis     string        // address of Redis
	timeout   time.Duration // limit for a call to Redis
	db        lru.Store[string, string]
	plans     map[string]string // the name of a plan for each API key
	proxies   []netip.Prefix    // load balancers, whose X-Forwarded-For is believed
}

// service is one instance of an API that reads and writes the prices of products.
type service struct {
	config    config
	redis     *redis.Client
	limiter   *redislimit.Plans // for customers, by API key
	tickers   tickerLimits
	strangers *ratelimit.Keyed // for requests with a wrong API key, by address
	prices    *redislru.Cache[string, string]
	customers *customers
	metrics   *metrics
	http      *http.Server
	grpc      *grpc.Server
	health    *health.Server
}

// newService needs no answer from Redis, so an instance can start during an outage.
func newService(c config) (s *service, err error) {
	s = &service{config: c}
	s.redis = redis.NewClient(&redis.Options{Addr: c.redis, ContextTimeoutEnabled: true, DialerRetries: 1, DialTimeout: time.Second, DisableIdentity: true})

	free, err := redislimit.NewPlan(ratelimit.PerDay(30))
	if err != nil {
		return nil, err
	}
	pro, err := redislimit.NewPlan(ratelimit.PerSecond(1000), ratelimit.PerDay(1_000_000))
	if err != nil {
		return nil, err
	}
	plans := map[string]*redislimit.Plan{"free": free, "pro": pro}
	planOf := func(apiKey string) *redislimit.Plan { return plans[c.plans[apiKey]] }
	// While Redis is down, each instance enforces its share of each limit in memory.
	s.limiter, err = redislimit.NewPlans(s.redis, planOf, redislimit.WithPrefix("limit:"),
		redislimit.WithFallback(1/float64(c.instances)), redislimit.WithTimeout(c.timeout))
	if err != nil {
		return nil, err
	}

	s.tickers, err = s.newTickerLimits()
	if err != nil {
		return nil, err
	}

	// Strangers are counted in memory, so that a flood of them does not reach Redis.
	s.strangers, err = ratelimit.NewKeyed(ratelimit.PerHour(10), ratelimit.WithMaxKeys(100_000), ratelimit.WithStats())
	if err != nil {
		return nil, err
	}

	s.prices, err = redislru.New(s.redis, "prices", 100_000, c.db, redislru.WithTimeout(c.timeout),
		redislru.WithLocal(lru.WithStats())) // without it, hits and misses stay 0
	if err != nil {
		return nil, err
	}

	s.customers, err = countCustomers(s.redis, c.name)
	if err != nil {
		return nil, err
	}
	s.metrics = newMetrics(s)
	s.http, err = s.httpServer()
	if err != nil {
		return nil, err
	}
	s.grpc, err = s.grpcServer()
	if err != nil {
		return nil, err
	}
	return s, nil
}

// strangerCost returns what a request with apiKey costs in the limit for strangers. A customer pays
// nothing, and so passes even if a stranger has the same address. Therefore the limit does not stop
// guessing: API keys must be long and random.
func (s *service) strangerCost(apiKey string) int64 {
	if _, ok := s.config.plans[apiKey]; ok {
		return 0
	}
	return 1
}

// serve answers requests. It returns nil after close has been called, or the error of the first server
// that fails. The caller must then call close, which stops the other one.
func (s *service) serve(web, rpc net.Listener) error {
	ended := make(chan error, 2)
	go func() { ended <- s.http.Serve(web) }()
	go func() { ended <- s.grpc.Serve(rpc) }()
	err := <-ended
	if errors.Is(err, http.ErrServerClosed) || errors.Is(err, grpc.ErrServerStopped) {
		return nil
	}
	return err
}

// close refuses new requests, finishes those in progress, and sends the invalidations that are still
// waiting. When ctx ends, it cuts off what is left.
func (s *service) close(ctx context.Context) error {
	s.customers.stop()
	grpcErr := make(chan error, 1)
	go func() { grpcErr <- s.closeGRPC(ctx) }()
	serversErr := errors.Join(s.closeHTTP(ctx), <-grpcErr)
	// Closing the client ends the limiters' round trips, for which their Close would wait.
	return errors.Join(serversErr, s.tickers.freeSlots(ctx), s.prices.Close(ctx), s.redis.Close(),
		s.limiter.Close(), s.tickers.minute.Close(), s.tickers.month.Close())
}

func (s *service) closeHTTP(ctx context.Context) error {
	if err := s.http.Shutdown(ctx); err != nil {
		return errors.Join(fmt.Errorf("HTTP requests were cut off: %w", err), s.http.Close())
	}
	return nil
}

func (s *service) closeGRPC(ctx context.Context) error {
	s.health.Shutdown() // tells the load balancers that watch it
	stopped := make(chan struct{})
	go func() {
		s.grpc.GracefulStop()
		close(stopped)
	}()
	select {
	case <-stopped:
		return nil
	case <-ctx.Done():
		go s.grpc.Stop() // it may wait for GracefulStop, and so for a handler that hangs
		return fmt.Errorf("gRPC calls were cut off: %w", ctx.Err())
	}
}
