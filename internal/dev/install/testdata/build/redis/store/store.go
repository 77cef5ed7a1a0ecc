// Package store creates four redislru caches of distinct types.
package store

import (
	"context"
	"time"

	"github.com/distkit/distkit/lru"
	"github.com/distkit/distkit/lru/redislru"
	"github.com/redis/go-redis/v9"
)

type (
	ID      int64
	Product struct {
		ID    ID
		Name  string
		Cents int
		Tags  []string
	}
	User struct {
		Email string
		Admin bool
		Seen  time.Time
	}
	Query struct {
		Category string
		Page     int
	}
	Range  struct{ From, To string }
	Report struct {
		Total float64
		Rows  []string
	}
)

type Store struct {
	products *redislru.Cache[ID, Product]
	users    *redislru.Cache[string, User]
	pages    *redislru.Grouped[ID, Query, []Product]
	reports  *redislru.Grouped[string, Range, *Report]
}

func loadRow[K, V any](context.Context, K) (value V, err error)        { return value, err }
func loadList[G, K, V any](context.Context, G, K) (value V, err error) { return value, err }

//go:noinline
func New() *Store {
	client := redis.NewClient(&redis.Options{})
	s := new(Store)
	s.products, _ = redislru.New(client, "products", 100, lru.ReadOnly(loadRow[ID, Product]))
	s.users, _ = redislru.New(client, "users", 100, lru.ReadOnly(loadRow[string, User]))
	s.pages, _ = redislru.NewGrouped(client, "pages", 100, loadList[ID, Query, []Product])
	s.reports, _ = redislru.NewGrouped(client, "reports", 100, loadList[string, Range, *Report])
	return s
}

//go:noinline
func (s *Store) Read(ctx context.Context) {
	s.products.Get(ctx, 1)
	s.users.Get(ctx, "ann")
	s.pages.Get(ctx, 1, Query{})
	s.reports.Get(ctx, "ann", Range{})
}
