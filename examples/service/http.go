package main

import (
	"errors"
	"io"
	"log/slog"
	"net/http"
	"os"
	"time"

	"github.com/distkit/distkit/lru"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/httplimit"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// httpServer limits strangers by their address, and then customers by their plan.
func (s *service) httpServer() (*http.Server, error) {
	strangers, err := httplimit.New(s.strangers,
		httplimit.WithKey(httplimit.KeyByIP(s.config.proxies...)),
		httplimit.WithCost(func(r *http.Request) int64 { return s.strangerCost(r.Header.Get("API-Key")) }),
		httplimit.WithoutHeaders()) // customers should see only their own limit
	if err != nil {
		return nil, err
	}
	customers, err := httplimit.New(s.limiter,
		httplimit.WithKey(httplimit.KeyByHeader("API-Key")),
		httplimit.WithKeyStatus(http.StatusUnauthorized), // a key without a plan is nobody's
		httplimit.WithErrorHandler(notDecided),
		httplimit.WithObserver(func(_ *http.Request, r ratelimit.Result, err error) { s.metrics.decided("http", r, err) }))
	if err != nil {
		return nil, err
	}
	tickers, err := s.limitTickers()
	if err != nil {
		return nil, err
	}
	limited := func(h http.HandlerFunc) http.Handler { return strangers.Handler(customers.Handler(h)) }

	mux := http.NewServeMux()
	mux.Handle("GET /prices/{product}", limited(s.getPrice))
	mux.Handle("PUT /prices/{product}", limited(s.putPrice))
	mux.Handle("GET /ticker/{product}", strangers.Handler(tickers.Handler(http.HandlerFunc(s.getTicker))))
	// The probe depends on neither Redis nor the database, because a restart would not mend them.
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "ok\n") })
	mux.Handle("GET /metrics", promhttp.HandlerFor(s.metrics.registry, promhttp.HandlerOpts{}))
	// ReadTimeout also ends idle connections. It must be longer than clients and load balancers keep
	// them (90 s in net/http), or they now and then send a request into one that is just closing.
	return &http.Server{Handler: mux, ReadTimeout: 2 * time.Minute, WriteTimeout: time.Minute}, nil
}

// notDecided answers a request that the limit for customers could not count.
func notDecided(w http.ResponseWriter, _ *http.Request, status int, _ error) {
	if status == http.StatusUnauthorized {
		w.Header().Set("WWW-Authenticate", `API-Key realm="prices"`)
	}
	http.Error(w, http.StatusText(status), status)
}

func (s *service) getPrice(w http.ResponseWriter, r *http.Request) {
	s.customers.add(r.Header.Get("API-Key"))
	price, err := s.prices.Get(r.Context(), r.PathValue("product"))
	if err != nil {
		noPrice(w, r, err)
		return
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	io.WriteString(w, price)
}

// noPrice answers a request for a price that the cache could not get.
func noPrice(w http.ResponseWriter, r *http.Request, err error) {
	if errors.Is(err, lru.ErrNotFound) {
		http.NotFound(w, r)
	} else {
		unavailable(w, r)
	}
}

func (s *service) putPrice(w http.ResponseWriter, r *http.Request) {
	s.customers.add(r.Header.Get("API-Key"))
	price, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 64))
	if errors.Is(err, os.ErrDeadlineExceeded) {
		http.Error(w, "the price did not arrive in time", http.StatusRequestTimeout)
		return
	}
	if err != nil {
		http.Error(w, "want a price of at most 64 bytes", http.StatusBadRequest)
		return
	}
	// Set writes to the database, and then all instances drop their copy.
	if err := s.prices.Set(r.Context(), r.PathValue("product"), string(price)); err != nil {
		unavailable(w, r)
	}
}

// unavailable answers a request that failed through no fault of the customer, who does not pay for it.
func unavailable(w http.ResponseWriter, r *http.Request) {
	if err := httplimit.Refund(r.Context()); err != nil {
		slog.Warn("no refund", "error", err)
	}
	http.Error(w, "the database is unavailable", http.StatusServiceUnavailable)
}
