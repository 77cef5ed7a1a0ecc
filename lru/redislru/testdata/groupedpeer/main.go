// Command groupedpeer is like peer for a Grouped with an L2 cache.
//
//	groupedpeer ADDRESS KIND DIR
//
// KIND selects the key type, "struct" or "string". Each file in the directory holds a group's text. The
// commands are "get GROUP KEY", "update GROUP TEXT" and "invalidate".
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/distkit/distkit/lru"
	"github.com/distkit/distkit/lru/redislru"
	"github.com/redis/go-redis/v9"
)

// query has every kind of field that a key may have.
type query struct {
	Search   string
	Offset   int
	Limit    uint8
	Reversed bool
}

func main() {
	text := func(word string) string { return "größe & {" + word + "}" }
	var err error
	switch kind := os.Args[2]; kind {
	case "struct":
		err = serve(func(word string) query { return query{text(word), -1, 20, true} })
	case "string":
		err = serve(text)
	default:
		err = fmt.Errorf("kind is %q, want struct or string", kind)
	}
	if err != nil {
		log.Fatal(err)
	}
}

func serve[K comparable](keyFor func(word string) K) error {
	dir := os.Args[3]
	var loads atomic.Int64
	load := func(_ context.Context, group string, _ K) (string, error) {
		loads.Add(1)
		text, err := os.ReadFile(filepath.Join(dir, group))
		if errors.Is(err, fs.ErrNotExist) {
			err = lru.ErrNotFound
		}
		return string(text), err
	}
	// Nothing expires during a test, so only an invalidation can remove a value.
	cache, err := redislru.NewGrouped(redis.NewClient(&redis.Options{Addr: os.Args[1]}), dir, 100, load,
		redislru.WithSecondLevel(time.Hour), redislru.WithTTL(time.Hour), redislru.WithNegativeTTL(time.Hour),
		redislru.WithMaxStaleness(time.Hour), redislru.WithTimeout(time.Minute))
	if err != nil {
		return err
	}

	ctx := context.Background()
	get := func(group, word string) (string, error) {
		before := loads.Load()
		text, err := cache.Get(ctx, group, keyFor(word))
		if errors.Is(err, lru.ErrNotFound) {
			text, err = "absent", nil
		}
		if loads.Load() > before {
			return text + " loaded", err
		}
		return text + " cached", err
	}
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		result := "done"
		switch words := strings.Fields(lines.Text()); words[0] {
		case "get":
			result, err = get(words[1], words[2])
		case "update":
			err = cache.UpdateStore(ctx, words[1], func(context.Context) error {
				return os.WriteFile(filepath.Join(dir, words[1]), []byte(words[2]), 0o600)
			})
		case "invalidate":
			err = cache.InvalidateAll(ctx)
		}
		if err != nil {
			return err
		}
		fmt.Println(result)
	}
	return errors.Join(lines.Err(), cache.Close(ctx))
}
