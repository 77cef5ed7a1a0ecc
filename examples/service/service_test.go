package main

import (
	"context"
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/distkit/distkit/hll"
	"github.com/distkit/distkit/lru"
	"github.com/redis/go-redis/v9/logging"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
)

// testInstance is a running service instance with a dedicated Redis.
type testInstance struct {
	instance
	service *service
	redis   *miniredis.Miniredis
}

func init() { logging.Disable() }

func startInstance(t *testing.T, db lru.Store[string, string]) testInstance {
	redis := miniredis.RunT(t)
	s, err := newService(config{name: "a", instances: 3, redis: redis.Addr(), timeout: time.Minute, db: db, plans: map[string]string{"ann": "free", "bob": "pro"}})
	require.NoError(t, err)
	i, err := listen(s, func(err error) { t.Error(err) })
	require.NoError(t, err)
	t.Cleanup(func() {
		i.conn.Close()
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		_ = s.close(ctx) // the test may already have closed it
	})
	return testInstance{i, s, redis}
}

func TestHealthChecksWithoutKeyOrRedis(t *testing.T) {
	s := startInstance(t, new(database))
	s.redis.Close()
	fleet{s.instance}.read(t.Context(), "mallory", "tea", 30) // exhaust this address's limit for invalid keys
	assert.Equal(t, "ok\n", s.request(t.Context(), "", http.MethodGet, "/healthz", ""))
	resp, err := healthpb.NewHealthClient(s.conn).Check(t.Context(), new(healthpb.HealthCheckRequest))
	require.NoError(t, err)
	assert.Equal(t, healthpb.HealthCheckResponse_SERVING, resp.Status)
}

func TestWWWAuthenticateHeader(t *testing.T) {
	resp, err := http.Get(startInstance(t, new(database)).url + "/prices/tea")
	require.NoError(t, err)
	defer resp.Body.Close()
	assert.Equal(t, http.StatusUnauthorized, resp.StatusCode)
	assert.NotEmpty(t, resp.Header.Get("WWW-Authenticate"))
}

func TestRefundsDuringRedisAndDatabaseOutage(t *testing.T) {
	db := new(database)
	db.down.Store(true)
	s := startInstance(t, db)
	s.redis.Close()
	assert.Equal(t, "20 x HTTP 503, 20 x gRPC Unavailable", fleet{s.instance}.read(t.Context(), "ann", "tea", 40))
}

// The fallback quota is one-third of 50 lines, and each ticker is admitted with an estimated cost
// of 10.
func TestTickersDuringRedisOutage(t *testing.T) {
	db := new(database)
	db.rows.Store("tea", "$4")
	s := startInstance(t, db)
	assert.Equal(t, "HTTP 401", s.readTicker(t.Context(), "mallory", 1))
	s.redis.Close()
	assert.Equal(t, "20 lines", s.readTicker(t.Context(), "ann", 20))
	assert.Equal(t, "HTTP 429", s.readTicker(t.Context(), "ann", 20))
	assert.Equal(t, 2.0, s.metric(t.Context(), "ratelimit_failed_charges_total", ""))
}

func TestMetricsPort(t *testing.T) {
	s := startInstance(t, new(database))
	assert.Contains(t, s.scrape(t.Context()), "cache_hits_total")
	assert.Equal(t, "HTTP 404", s.request(t.Context(), "ann", http.MethodGet, "/metrics", ""))
}

func TestTickerLengthLimit(t *testing.T) {
	db := new(database)
	db.rows.Store("tea", "$4")
	s := startInstance(t, db)
	assert.Equal(t, "HTTP 400", s.readTicker(t.Context(), "ann", 51))
	assert.Equal(t, "HTTP 400", s.readTicker(t.Context(), "bob", 5001))
	assert.Equal(t, "50 lines", s.readTicker(t.Context(), "ann", 50))
}

// A canceled miss still reaches the database, so it must stay charged.
func TestCanceledMiss(t *testing.T) {
	loading := make(chan bool)
	s := startInstance(t, lru.ReadOnly(func(context.Context, string) (string, error) {
		loading <- true
		<-t.Context().Done()
		return "", errDown
	}))
	ctx, cancel := context.WithCancel(t.Context())
	go s.request(ctx, "ann", http.MethodGet, "/prices/tea", "")
	go s.call(ctx, "ann", "coffee")
	<-loading
	<-loading
	cancel()
	require.NoError(t, s.service.closeHTTP(t.Context())) // waits for the handlers
	require.NoError(t, s.service.closeGRPC(t.Context()))
	r, err := s.service.limiter.Decide(t.Context(), digest("ann"), 1)
	require.NoError(t, err)
	assert.EqualValues(t, 30-3, r.Remaining)
}

// A stream that fails partway must not look complete to the client.
func TestTickerWithDatabaseError(t *testing.T) {
	db := new(database)
	db.rows.Store("tea", "$4")
	s := startInstance(t, db)
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, s.url+"/ticker/tea?lines=3000", nil)
	require.NoError(t, err)
	r.Header.Set("API-Key", "bob")
	resp, err := http.DefaultClient.Do(r)
	require.NoError(t, err)
	defer resp.Body.Close()
	require.Equal(t, http.StatusOK, resp.StatusCode)

	db.down.Store(true)
	require.NoError(t, s.service.prices.Invalidate(t.Context(), "tea"))
	_, err = io.ReadAll(resp.Body)
	assert.ErrorIs(t, err, io.ErrUnexpectedEOF)
}

// With two requests stuck in the database, close stops accepting new ones immediately and returns
// when its context is canceled.
func TestCloseWithStuckRequests(t *testing.T) {
	loading := make(chan bool)
	s := startInstance(t, lru.ReadOnly(func(context.Context, string) (string, error) {
		loading <- true
		<-t.Context().Done()
		return "", errDown
	}))
	results := make(chan string)
	go func() { results <- s.request(t.Context(), "ann", http.MethodGet, "/prices/tea", "") }()
	go func() { results <- s.call(t.Context(), "ann", "coffee") }()
	<-loading
	<-loading

	ctx, cancel := context.WithCancel(t.Context())
	closed := make(chan error)
	go func() { closed <- s.service.close(ctx) }()
	for _, address := range []string{s.url[len("http://"):], s.conn.Target()} {
		require.NoError(t, await(t.Context(), "the listener to close", func() bool {
			conn, err := net.Dial("tcp", address)
			return err != nil || conn.Close() != nil
		}))
	}
	cancel()
	assert.ErrorIs(t, <-closed, context.Canceled)
	<-results
	<-results
}

func TestServeWithClosedListener(t *testing.T) {
	for broken := range 3 {
		s := startInstance(t, new(database)).service
		var listeners [3]net.Listener
		for i := range listeners {
			var err error
			listeners[i], err = net.Listen("tcp", "127.0.0.1:0")
			require.NoError(t, err)
		}
		listeners[broken].Close()
		assert.ErrorIs(t, s.serve(listeners[0], listeners[1], listeners[2]), net.ErrClosed)
	}
}

// Each deployment gives the instances new names, so the old instances' sketches must not
// accumulate.
func TestExchangeDeletesExpiredSketches(t *testing.T) {
	s := startInstance(t, new(database))
	for name, age := range map[string]time.Duration{"departed": 3 * time.Hour, "present": 0} {
		window, err := hll.NewWindow(14, time.Hour)
		require.NoError(t, err)
		window.AddStringAt(time.Now().Add(-age), name)
		data, err := window.MarshalBinary()
		require.NoError(t, err)
		s.redis.HSet("customers", name, string(data))
	}
	require.NoError(t, s.service.customers.exchange(t.Context(), s.service.redis, "a"))
	names, err := s.redis.HKeys("customers")
	require.NoError(t, err)
	assert.ElementsMatch(t, []string{"a", "present"}, names)
}
