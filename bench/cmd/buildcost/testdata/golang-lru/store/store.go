// Package store creates four golang-lru caches of distinct types.
package store

import (
	"context"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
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
	products *lru.Cache[ID, Product]
	users    *lru.Cache[string, User]
	pages    *lru.Cache[Query, []Product]
	reports  *lru.Cache[Range, *Report]
}

//go:noinline
func New() *Store {
	s := new(Store)
	s.products, _ = lru.New[ID, Product](100)
	s.users, _ = lru.New[string, User](100)
	s.pages, _ = lru.New[Query, []Product](100)
	s.reports, _ = lru.New[Range, *Report](100)
	return s
}

//go:noinline
func (s *Store) Read(ctx context.Context) {
	s.products.Get(1)
	s.users.Get("ann")
	s.pages.Get(Query{})
	s.reports.Get(Range{})
}
