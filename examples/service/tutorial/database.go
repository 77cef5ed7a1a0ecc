package main

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/distkit/distkit/lru"
)

// database is an in-memory stand-in for a real database. It implements lru.Store and counts reads.
// A real store must honor context cancellation.
type database struct {
	rows  sync.Map
	reads atomic.Int64
}

func (d *database) Load(_ context.Context, product string) (string, error) {
	d.reads.Add(1)
	if price, ok := d.rows.Load(product); ok {
		return price.(string), nil
	}
	return "", lru.ErrNotFound
}

func (d *database) Save(_ context.Context, product, price string) error {
	d.rows.Store(product, price)
	return nil
}

func (d *database) Delete(_ context.Context, product string) error {
	d.rows.Delete(product)
	return nil
}
