// Package store creates four otter caches of distinct types.
package store

import (
	"context"
	"time"

	"github.com/maypok86/otter/v2"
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
	products *otter.Cache[ID, Product]
	users    *otter.Cache[string, User]
	pages    *otter.Cache[Query, []Product]
	reports  *otter.Cache[Range, *Report]
}

func loadRow[K, V any](context.Context, K) (value V, err error) { return value, err }

//go:noinline
func New() *Store {
	s := new(Store)
	s.products, _ = otter.New(&otter.Options[ID, Product]{MaximumSize: 100})
	s.users, _ = otter.New(&otter.Options[string, User]{MaximumSize: 100})
	s.pages, _ = otter.New(&otter.Options[Query, []Product]{MaximumSize: 100})
	s.reports, _ = otter.New(&otter.Options[Range, *Report]{MaximumSize: 100})
	return s
}

//go:noinline
func (s *Store) Read(ctx context.Context) {
	s.products.Get(ctx, 1, otter.LoaderFunc[ID, Product](loadRow[ID, Product]))
	s.users.Get(ctx, "ann", otter.LoaderFunc[string, User](loadRow[string, User]))
	s.pages.Get(ctx, Query{}, otter.LoaderFunc[Query, []Product](loadRow[Query, []Product]))
	s.reports.Get(ctx, Range{}, otter.LoaderFunc[Range, *Report](loadRow[Range, *Report]))
}
