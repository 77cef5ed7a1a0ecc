// Command keypeer is like peer for a key that has several fields.
//
//	keypeer ADDRESSES KEY KIND DIR
//
// Two or more comma-separated addresses select a Cluster. KEY is "struct", or "marshaled" for the same struct with
// text methods. KIND is "cache" or "grouped", followed by "+l2" for an L2 cache. The commands are "get SLUG" and
// "update SLUG TEXT".
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"
	"uuid"

	"github.com/distkit/distkit/lru"
	"github.com/distkit/distkit/lru/redislru"
	"github.com/redis/go-redis/v9"
)

// page has every kind of field that a key may have. Do not change them.
type page struct {
	Tenant, Slug string
	Owner        struct{ ID uuid.UUID }
	revision     int
	Draft        bool
	Checksum     [2]byte
}

func pageOf(slug string) page { return page{Tenant: "größe & {co}", Slug: slug} }

type marshaled page

func (m marshaled) MarshalText() ([]byte, error) { return []byte(m.Tenant + "/" + m.Slug), nil }

func (m *marshaled) UnmarshalText(text []byte) error {
	var ok bool
	if m.Tenant, m.Slug, ok = strings.Cut(string(text), "/"); !ok {
		return errors.New("no slash")
	}
	return nil
}

func main() {
	var err error
	switch key := os.Args[2]; key {
	case "struct":
		err = serve(pageOf, func(p page) string { return p.Slug })
	case "marshaled":
		err = serve(func(slug string) marshaled { return marshaled(pageOf(slug)) }, func(m marshaled) string { return m.Slug })
	default:
		err = fmt.Errorf("key is %q, want struct or marshaled", key)
	}
	if err != nil {
		log.Fatal(err)
	}
}

// writer is the part of a Cache or Grouped that does not depend on which it is.
type writer[K any] interface {
	UpdateStore(context.Context, K, func(context.Context) error) error
	Close(context.Context) error
}

func serve[K comparable](keyOf func(slug string) K, slugOf func(K) string) error {
	ctx, dir := context.Background(), os.Args[4]
	client := redis.NewUniversalClient(&redis.UniversalOptions{Addrs: strings.Split(os.Args[1], ",")})
	// Nothing expires during a test, so only an invalidation can remove a value.
	opts := []redislru.Option{redislru.WithTTL(time.Hour), redislru.WithMaxStaleness(time.Hour), redislru.WithTimeout(time.Minute)}
	kind, l2 := strings.CutSuffix(os.Args[3], "+l2")
	if l2 {
		opts = append(opts, redislru.WithSecondLevel(time.Hour))
	}
	var loads atomic.Int64
	load := func(_ context.Context, key K) (string, error) {
		loads.Add(1)
		text, err := os.ReadFile(filepath.Join(dir, slugOf(key)))
		return string(text), err
	}

	var cache writer[K]
	var get func(context.Context, K) (string, error)
	if kind == "grouped" {
		g, err := redislru.NewGrouped(client, dir, 100, func(ctx context.Context, group K, _ int) (string, error) { return load(ctx, group) }, opts...)
		if err != nil {
			return err
		}
		cache, get = g, func(ctx context.Context, group K) (string, error) { return g.Get(ctx, group, 1) }
	} else {
		c, err := redislru.New(client, dir, 100, lru.ReadOnly(load), opts...)
		if err != nil {
			return err
		}
		cache, get = c, c.Get
	}

	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		var err error
		result, before := "done", loads.Load()
		switch words := strings.Fields(lines.Text()); words[0] {
		case "get":
			if result, err = get(ctx, keyOf(words[1])); loads.Load() > before {
				result += " loaded"
			} else {
				result += " cached"
			}
		case "update":
			err = cache.UpdateStore(ctx, keyOf(words[1]), func(context.Context) error {
				return os.WriteFile(filepath.Join(dir, words[1]), []byte(words[2]), 0o600)
			})
		}
		if err != nil {
			return err
		}
		fmt.Println(result)
	}
	return errors.Join(lines.Err(), cache.Close(ctx))
}
