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
)

var keyByHeader = httplimit.KeyByHeader("API-Key")

// keyByDigest keys a request by the digest of its API key.
func keyByDigest(r *http.Request) (string, error) {
	apiKey, err := keyByHeader(r)
	return digest(apiKey), err
}

// httpServer limits invalid API keys by IP address, and then customers by plan.
func (s *service) httpServer() (*http.Server, error) {
	invalidKeys, err := httplimit.New(s.invalidKeys,
		httplimit.WithKey(httplimit.KeyByIP(s.config.proxies...)),
		httplimit.WithCost(func(r *http.Request) int64 { return s.invalidKeyCost(r.Header.Get("API-Key")) }),
		httplimit.WithoutHeaders()) // customers should see only their own limit
	if err != nil {
		return nil, err
	}
	customers, err := httplimit.New(s.limiter,
		httplimit.WithKey(keyByDigest),
		httplimit.WithKeyStatus(http.StatusUnauthorized), // a key without a plan is invalid
		httplimit.WithErrorHandler(writeLimiterError),
		httplimit.WithObserver(func(_ *http.Request, r ratelimit.Result, err error) { s.metrics.recordDecision("http", r, err) }))
	if err != nil {
		return nil, err
	}
	tickers, err := s.limitTickers()
	if err != nil {
		return nil, err
	}
	limited := func(h http.HandlerFunc) http.Handler { return invalidKeys.Handler(customers.Handler(h)) }

	mux := http.NewServeMux()
	mux.Handle("GET /prices/{product}", limited(s.getPrice))
	mux.Handle("PUT /prices/{product}", limited(s.putPrice))
	mux.Handle("GET /ticker/{product}", invalidKeys.Handler(tickers.Handler(http.HandlerFunc(s.getTicker))))
	// The probe checks neither Redis nor the database, because a restart would not fix them.
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "ok\n") })
	// ReadTimeout also closes idle connections. It must exceed the idle timeout of clients and load
	// balancers (90 s in net/http), or they will occasionally send on a closing connection.
	return &http.Server{Handler: mux, ReadTimeout: 2 * time.Minute, WriteTimeout: time.Minute}, nil
}

// writeLimiterError writes the response when the customer limiter could not make a decision.
func writeLimiterError(w http.ResponseWriter, r *http.Request, status int, err error) {
	if status == http.StatusServiceUnavailable && r.Context().Err() == nil { // this handler replaces httplimit's log
		slog.Error("rate limiter failed", "error", err)
	}
	if status == http.StatusUnauthorized {
		w.Header().Set("WWW-Authenticate", `API-Key realm="prices"`)
	}
	http.Error(w, http.StatusText(status), status)
}

func (s *service) getPrice(w http.ResponseWriter, r *http.Request) {
	s.customers.add(r.Header.Get("API-Key"))
	price, err := s.prices.Get(r.Context(), r.PathValue("product"))
	if err != nil {
		writeLoadError(w, r, err)
		return
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	io.WriteString(w, price)
}

// writeLoadError writes the response when the cache could not load a price.
func writeLoadError(w http.ResponseWriter, r *http.Request, err error) {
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
		http.Error(w, "timed out reading the request body", http.StatusRequestTimeout)
		return
	}
	if err != nil {
		http.Error(w, "price must be at most 64 bytes", http.StatusBadRequest)
		return
	}
	// Set writes to the database, then invalidates the other instances' copies.
	if err := s.prices.Set(r.Context(), r.PathValue("product"), string(price)); err != nil {
		unavailable(w, r)
	}
}

// unavailable responds with 503, and refunds the request unless the client canceled it. A canceled
// request still reaches the database, so a refund would let a client send any number of them.
func unavailable(w http.ResponseWriter, r *http.Request) {
	if r.Context().Err() == nil {
		if err := httplimit.Refund(r.Context()); err != nil {
			slog.Warn("refund failed", "error", err)
		}
	}
	http.Error(w, "the database is unavailable", http.StatusServiceUnavailable)
}
