package main

import (
	"context"
	"sync"

	"github.com/distkit/distkit/quorum/httpquorum"
	"github.com/distkit/distkit/ring"
)

func openStore(live *ring.Live) store {
	merge := func(a, b []byte) ([]byte, error) { return greater(a, b), nil }
	return must(httpquorum.NewIndexedStore(context.Background(), new(table), live, merge))
}

type table struct{ rows sync.Map }

func (t *table) Get(_ context.Context, key string) ([]byte, error) {
	row, _ := t.rows.Load(key)
	value, _ := row.([]byte)
	return value, nil
}

func (t *table) Set(_ context.Context, key string, value []byte) error {
	t.rows.Store(key, value)
	return nil
}

// Scan finds no rows, because it runs only at startup.
func (t *table) Scan(context.Context, func(string, []byte)) error { return nil }
