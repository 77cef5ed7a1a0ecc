package main

import (
	"context"
	"errors"
	"net"
	"net/http"
	"time"

	"github.com/distkit/distkit/lru"
	"github.com/distkit/distkit/lru/redislru"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
	"github.com/redis/go-redis/v9"
	"google.golang.org/grpc"
)

// config is what an instance would read from its flags.
type config struct {
	name      string        // stays the same across restarts
	instances int           // number of instances that share the limits
	redis     string        // address of Redis
	timeout   time.Duration // limit for a call to Redis
	db        lru.Store[string, string]
	plans     map[string]string // the name of a plan for each API key
}

// service is one instance of an API that reads and writes the prices of products.
type service struct {
	redis     *redis.Client
	limiter   *redislimit.Plans
	prices    *redislru.Cache[string, string]
	customers *customers
	metrics   *metrics
	http      *http.Server
	grpc      *grpc.Server
}

// newService needs no answer from Redis, so an instance can start during an outage.
func newService(c config) (s *service, err error) {
	s = &service{redis: redis.NewClient(&redis.Options{Addr: c.redis, ContextTimeoutEnabled: true, DialerRetries: 1, DisableIdentity: true})}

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

// serve answers requests until close is called.
func (s *service) serve(web, rpc net.Listener) {
	go s.http.Serve(web)
	go s.grpc.Serve(rpc)
}

// close finishes the requests in progress, and sends the invalidations that are still waiting.
func (s *service) close(ctx context.Context) error {
	s.grpc.GracefulStop()
	s.customers.stop()
	return errors.Join(s.http.Shutdown(ctx), s.prices.Close(ctx), s.limiter.Close(), s.redis.Close())
}
