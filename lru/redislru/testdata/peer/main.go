// Command peer is one of several processes that share a cache. Package internal/dev/compat/upgrade
// runs it next to a release's own copy.
//
//	peer ADDRESS KIND DIR
//
// The directory serves as the database, and its path is also the cache name. The program reads the
// commands "get KEY", "set KEY VALUE", "update KEY VALUE", "delete KEY" and "invalidate" from stdin,
// and prints one line for each. The prefix "burst" runs a command concurrently for 32 keys, KEY00 to
// KEY31, and prints the distinct results.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distkit/distkit/lru"
	"github.com/distkit/distkit/lru/redislru"
	"github.com/redis/go-redis/v9"
)

// row has fields of many kinds, to exercise the shape hash that is stored with each value. Do not
// change them.
type row struct {
	Text     string
	Price    float64 `json:"price,omitempty"`
	Changed  time.Time
	Checksum [4]byte
	Tags     map[string][]int32
	Parent   *row
	Audit
}

type Audit struct {
	Approved bool
	Note     json.RawMessage `json:",omitempty"`
}

// database stores each row in a separate file.
type database[K comparable] struct {
	dir   string
	loads atomic.Int64
}

func (d *database[K]) path(key K) string { return filepath.Join(d.dir, fmt.Sprint(key)) }

func (d *database[K]) Load(_ context.Context, key K) (row, error) {
	d.loads.Add(1)
	text, err := os.ReadFile(d.path(key))
	if errors.Is(err, fs.ErrNotExist) {
		err = lru.ErrNotFound
	}
	return row{Text: string(text)}, err
}

func (d *database[K]) Save(_ context.Context, key K, r row) error {
	return os.WriteFile(d.path(key), []byte(r.Text), 0o600)
}

func (d *database[K]) Delete(_ context.Context, key K) error { return os.Remove(d.path(key)) }

func main() {
	text := func(word string) (string, error) { return "größe {" + word + "}", nil }
	secondLevel := redislru.WithSecondLevel(time.Hour)
	var err error
	switch kind := os.Args[2]; kind {
	case "local":
		err = serve(text)
	case "second-level":
		err = serve(strconv.Atoi, secondLevel)
	case "codec":
		err = serve(text, secondLevel, redislru.WithCodec(json.Marshal, json.Unmarshal))
	default:
		err = fmt.Errorf("kind is %q, want local, second-level or codec", kind)
	}
	if err != nil {
		log.Fatal(err)
	}
}

func serve[K redislru.Key](parse func(string) (K, error), opts ...redislru.Option) error {
	// Nothing expires during a test, so only an invalidation can remove a value.
	opts = append(opts, redislru.WithTTL(time.Hour), redislru.WithNegativeTTL(time.Hour),
		redislru.WithMaxStaleness(time.Hour), redislru.WithTimeout(time.Minute))
	db := &database[K]{dir: os.Args[3]}
	cache, err := redislru.New(redis.NewClient(&redis.Options{Addr: os.Args[1]}), db.dir, 100, db, opts...)
	if err != nil {
		return err
	}
	ctx := context.Background()
	run := func(words []string, keySuffix string) (string, error) {
		key, err := parse(words[1] + keySuffix)
		if err != nil {
			return "", err
		}
		switch words[0] {
		case "get":
			return get(ctx, cache, db, key)
		case "set":
			err = cache.Set(ctx, key, row{Text: words[2] + keySuffix})
		case "update":
			err = cache.UpdateStore(ctx, key, func(ctx context.Context) error { return db.Save(ctx, key, row{Text: words[2]}) })
		case "delete":
			err = cache.Delete(ctx, key)
		case "invalidate":
			err = cache.InvalidateAll(ctx)
		}
		return "done", err
	}
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		var result string
		if words := append(strings.Fields(lines.Text()), "0"); words[0] == "burst" {
			result, err = burst(words[1:], run)
		} else {
			result, err = run(words, "")
		}
		if err != nil {
			return err
		}
		fmt.Println(result)
	}
	return errors.Join(lines.Err(), cache.Close(ctx))
}

// burst runs a command for many keys concurrently, so that the cache batches its script calls. Each value
// ends in its key's suffix, so a value that reaches the wrong key shows up as an extra result.
func burst(words []string, run func(words []string, keySuffix string) (string, error)) (string, error) {
	results := make([]string, 32)
	errs := make([]error, len(results))
	var calls sync.WaitGroup
	for i := range results {
		calls.Go(func() {
			suffix := fmt.Sprintf("%02d", i)
			results[i], errs[i] = run(words, suffix)
			results[i] = strings.Replace(results[i], suffix, "", 1)
		})
	}
	calls.Wait()
	slices.Sort(results)
	return strings.Join(slices.Compact(results), ", "), errors.Join(errs...)
}

// get returns the row's text or "absent", followed by "loaded" or "cached".
func get[K redislru.Key](ctx context.Context, cache *redislru.Cache[K, row], db *database[K], key K) (string, error) {
	before := db.loads.Load()
	r, err := cache.Get(ctx, key)
	if errors.Is(err, lru.ErrNotFound) {
		r.Text = "absent"
	} else if err != nil {
		return "", err
	}
	if db.loads.Load() > before {
		return r.Text + " loaded", nil
	}
	return r.Text + " cached", nil
}
