// Package store creates four in-memory caches of distinct types.
package store

import (
	"context"
	"time"

	"github.com/distkit/distkit/lru"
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
	products *lru.Backed[ID, Product]
	users    *lru.Backed[string, User]
	pages    *lru.Grouped[ID, Query, []Product]
	reports  *lru.Grouped[string, Range, *Report]
}

func loadRow[K, V any](context.Context, K) (value V, err error)        { return value, err }
func loadList[G, K, V any](context.Context, G, K) (value V, err error) { return value, err }

//go:noinline
func New() *Store {
	s := new(Store)
	s.products, _ = lru.NewBacked(100, lru.ReadOnly(loadRow[ID, Product]), lru.Backing[ID]{})
	s.users, _ = lru.NewBacked(100, lru.ReadOnly(loadRow[string, User]), lru.Backing[string]{})
	s.pages, _ = lru.NewGrouped(100, loadList[ID, Query, []Product], lru.Backing[ID]{})
	s.reports, _ = lru.NewGrouped(100, loadList[string, Range, *Report], lru.Backing[string]{})
	return s
}

//go:noinline
func (s *Store) Read(ctx context.Context) {
	s.products.Get(ctx, 1)
	s.users.Get(ctx, "ann")
	s.pages.Get(ctx, 1, Query{})
	s.reports.Get(ctx, "ann", Range{})
}
