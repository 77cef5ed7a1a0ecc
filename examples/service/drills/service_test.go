//go:build linux

package drills

import (
	"context"
	"net/http"
	"time"

	"github.com/distkit/distkit/lru"
	"github.com/distkit/distkit/lru/redislru"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/httplimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
	"github.com/redis/go-redis/v9"
)

// runService serves two caches over PostgreSQL, and a route with a Redis limiter. Each has its own
// path, so that one's failure does not keep requests from reaching another.
func runService(c config) {
	const timeout = 5 * time.Second // longer than the defaults, so that a busy machine does not look like an outage
	ctx := context.Background()
	store := cacheStore{openTable(ctx, c.DSN, "items")}
	client := redis.NewClient(&redis.Options{Addr: c.Redis, Password: secret})

	local := must(lru.NewBacked(100, store, lru.Backing[string]{Writes: lru.WriteBehind, SaveTimeout: timeout}))
	http.HandleFunc("/local/{key}", func(w http.ResponseWriter, r *http.Request) {
		respond(w, "", local.Set(r.Context(), r.PathValue("key"), secret))
	})

	shared := must(redislru.New(client, "items", 100, store, redislru.WithTTL(time.Second), redislru.WithStaleIfError(time.Hour),
		redislru.WithStaleAfter(timeout), redislru.WithTimeout(timeout), redislru.WithMaxStaleness(2*timeout)))
	check(shared.Set(ctx, secret, secret))
	http.HandleFunc("/shared/{key}", func(w http.ResponseWriter, r *http.Request) {
		value, err := shared.Get(r.Context(), r.PathValue("key"))
		respond(w, value, err)
	})

	plan := must(ratelimit.NewPlan(ratelimit.PerSecond(1000)))
	plans := must(redislimit.NewPlans(client, func(ctx context.Context, key string) (*ratelimit.Plan, error) {
		_, err := store.Load(ctx, key)
		return plan, err
	}, redislimit.WithPrefix("api:"), redislimit.WithFailOpen(), redislimit.WithTimeout(timeout)))
	limit := must(httplimit.New(plans, httplimit.WithKey(func(r *http.Request) (string, error) { return r.PathValue("key"), nil })))
	ok := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	http.Handle("/limited/{key}", http.TimeoutHandler(limit.Handler(ok), 2*timeout, ""))

	check(http.ListenAndServe(c.Addr, nil))
}

// cacheStore adapts a table to lru.Store.
type cacheStore struct{ rows table }

func (s cacheStore) Load(ctx context.Context, key string) (string, error) {
	value, err := s.rows.Get(ctx, key)
	return string(value), err
}

func (s cacheStore) Save(ctx context.Context, key, value string) error {
	return s.rows.Set(ctx, key, []byte(value))
}

func (cacheStore) Delete(context.Context, string) error { return lru.ErrReadOnly }
