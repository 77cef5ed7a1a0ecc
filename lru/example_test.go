package lru_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/distkit/distkit/lru"
)

func ExampleCache() {
	c, err := lru.New[string, int](2)
	if err != nil {
		fmt.Println(err)
		return
	}
	c.Set("a", 1)
	c.Set("b", 2)
	c.Get("a")
	c.Set("c", 3) // evicts b, the least recently used entry
	for k, v := range c.All() {
		fmt.Println(k, v)
	}
	// Output:
	// a 1
	// c 3
}

// S3FIFO is scan-resistant: a scan passes through 10% of the cache and leaves hot entries in place.
func ExampleWithPolicy() {
	for _, p := range []lru.Policy{lru.LRU, lru.S3FIFO} {
		c, _ := lru.New[int, int](100, lru.WithPolicy(p), lru.WithStats())
		for scan := range 50 {
			for range 3 {
				for page := range 50 { // popular pages
					c.GetOrSet(page, 1)
				}
			}
			for page := range 100 { // pages that are read once
				c.GetOrSet(1000*(scan+1)+page, 1)
			}
		}
		fmt.Printf("%v %.2f\n", p, c.Stats().HitRatio())
	}
	// Output:
	// LRU 0.40
	// S3FIFO 0.60
}

// This concurrent cache loads values on demand and expires them after a minute.
func Example() {
	users, err := lru.NewConcurrent[string, string](100_000, lru.WithTTL(time.Minute))
	if err != nil {
		fmt.Println(err)
		return
	}
	load := func(_ context.Context, id string) (string, error) {
		fmt.Println("loading", id)
		return "Ada", nil
	}

	ctx := context.Background()
	fmt.Println(users.GetOrLoad(ctx, "user:42", load))
	fmt.Println(users.GetOrLoad(ctx, "user:42", load))
	users.Delete("user:42") // after updating the database
	fmt.Println(users.GetOrLoad(ctx, "user:42", load))
	// Output:
	// loading user:42
	// Ada <nil>
	// Ada <nil>
	// loading user:42
	// Ada <nil>
}

// This cache keeps web pages for five minutes and uses at most 64 MB.
func ExampleWithWeigher_memory() {
	weigh := func(path string, page []byte) uint32 {
		return uint32(len(path) + cap(page) + 220) // 220 bytes of per-entry overhead
	}
	pages, err := lru.NewConcurrent[string, []byte](64_000_000,
		lru.WithWeigher(weigh), lru.WithTTL(5*time.Minute), lru.WithStats())
	if err != nil {
		fmt.Println(err)
		return
	}
	pages.Set("/start", []byte("<h1>Welcome</h1>"))
	pages.Get("/start")
	pages.Get("/news")
	fmt.Printf("%d bytes, hit ratio %.0f%%\n", pages.Weight(), 100*pages.Stats().HitRatio())
	// Output: 242 bytes, hit ratio 50%
}

// This 64 MB page cache serves stale pages for up to a day if rendering fails.
func ExampleBacked_Weight() {
	down := false
	render := func(_ context.Context, path string) (string, error) {
		if down {
			return "", errors.New("no database")
		}
		return "<h1>" + path + "</h1>", nil
	}
	weigh := func(path, page string) uint32 { return uint32(len(path) + len(page) + 220) }
	ttl := time.Millisecond // in a real program, ten minutes
	pages, err := lru.NewBacked(64_000_000, lru.ReadOnly(render), lru.Backing[string]{
		StaleIfError: 24 * time.Hour,
		OnError:      func(path string, err error) { fmt.Println(path, "is stale:", err) },
	}, lru.WithWeigher(weigh), lru.WithTTL(ttl))
	if err != nil {
		fmt.Println(err)
		return
	}
	page, err := pages.Get(context.Background(), "/start")
	fmt.Println(page, err, pages.Weight())

	down = true
	time.Sleep(2 * time.Millisecond) // the page expires
	page, err = pages.Get(context.Background(), "/start")
	fmt.Println(page, err)
	// Output:
	// <h1>/start</h1> <nil> 241
	// /start is stale: no database
	// <h1>/start</h1> <nil>
}

func ExampleWithWeigher() {
	c, _ := lru.New[string, string](8<<10,
		lru.WithWeigher(func(_, page string) uint32 { return uint32(len(page)) }))
	c.Set("/start", strings.Repeat("a", 4<<10))
	c.Set("/news", strings.Repeat("b", 3<<10))
	c.Set("/about", strings.Repeat("c", 2<<10))
	fmt.Println(c.Set("/all", strings.Repeat("d", 9<<10)), c.Weight(), "of", c.Cap())
	// Output: false 5120 of 8192
}

func ExampleWithOnEvict() {
	pages, err := lru.New[string, string](2,
		lru.WithOnEvict(func(path, page string, why lru.Reason) { fmt.Println(path, "was removed:", why) }))
	if err != nil {
		fmt.Println(err)
		return
	}
	pages.Set("/start", "Welcome")
	pages.Set("/news", "Nothing new")
	pages.Set("/about", "Us")
	pages.Set("/news", "Something new")
	pages.Delete("/about")
	// Output:
	// /start was removed: capacity
	// /news was removed: replaced
	// /about was removed: deleted
}

// Sessions expire half an hour after their last use. The caller passes the time, so the
// output is reproducible.
func ExampleWithSliding() {
	c, _ := lru.New[string, string](1000, lru.WithTTL(30*time.Minute), lru.WithSliding())
	noon := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	c.SetAt(noon, "session", "ann", 0)
	for _, minutes := range []time.Duration{20, 45, 80} {
		user, ok := c.GetAt(noon.Add(minutes*time.Minute), "session")
		fmt.Println(user, ok)
	}
	// Output:
	// ann true
	// ann true
	//  false
}

func ExampleCache_SetWithTTL() {
	c, _ := lru.New[string, string](1000, lru.WithTTL(24*time.Hour))
	c.SetWithTTL("token", "t0k3n", time.Minute)
	left, ok := c.TTL("token")
	fmt.Println(left.Round(time.Minute), ok)
	// Output: 1m0s true
}

// Save a cache and restore it after a restart.
func ExampleCache_WriteTo() {
	before, _ := lru.New[string, int](100)
	before.Set("a", 1)
	before.Set("b", 2)
	before.Get("a")
	var file bytes.Buffer
	if _, err := before.WriteTo(&file); err != nil {
		fmt.Println(err)
	}

	after, _ := lru.New[string, int](100)
	if _, err := after.ReadFrom(&file); err != nil {
		fmt.Println(err)
	}
	for k, v := range after.All() {
		fmt.Println(k, v)
	}
	// Output:
	// b 2
	// a 1
}

// GetBytes looks up a key in a byte slice without allocating a string.
func ExampleGetBytes() {
	c, _ := lru.New[string, int](100)
	c.Set("GET", 1)
	line := []byte("GET /index.html")
	fmt.Println(lru.GetBytes(c, line[:3]))
	// Output: 1 true
}

// GhostHits shows how many more hits a cache of twice the size would have.
func ExampleCache_Stats_ghostHits() {
	c, _ := lru.New[int, int](100, lru.WithPolicy(lru.S3FIFO), lru.WithStats())
	for i := range 100_000 {
		c.GetOrSet((i%997)*(i%997)%997%250, i)
	}
	s := c.Stats()
	fmt.Printf("%.2f now, about %.2f with twice the size\n", s.HitRatio(), float64(s.Hits+s.GhostHits)/float64(s.Hits+s.Misses))
	// Output: 0.38 now, about 0.69 with twice the size
}

// Count words, evicting the least recently used counters when the cache is full.
func ExampleCache_Update() {
	c, _ := lru.New[string, int](1000)
	for _, word := range []string{"to", "be", "or", "not", "to", "be"} {
		c.Update(word, func(n int, _ bool) (int, bool) { return n + 1, true })
	}
	n, _ := c.Get("to")
	fmt.Println(n)
	// Output: 2
}

// Hash a key once and reuse the result in caches or filters that share the hash function.
func ExampleCache_GetHashed() {
	hash := func(key string) uint64 { return uint64(len(key)) } // for example distkit.HashString
	users, _ := lru.New[string, int](10, lru.WithHasher(hash))
	groups, _ := lru.New[string, int](10, lru.WithHasher(hash))
	users.Set("ann", 1)
	groups.Set("ann", 2)

	h := users.Hash("ann")
	user, _ := users.GetHashed(h, "ann")
	group, _ := groups.GetHashed(h, "ann")
	fmt.Println(user, group)
	// Output: 1 2
}

func ExampleCache_Stats() {
	c, _ := lru.New[string, int](10, lru.WithStats())
	c.Set("a", 1)
	c.Get("a")
	c.Get("b")
	s := c.Stats()
	fmt.Printf("%d hit, %d miss, %d insert: %.2f\n", s.Hits, s.Misses, s.Inserts, s.HitRatio())
	// Output: 1 hit, 1 miss, 1 insert: 0.50
}

func ExampleConcurrent() {
	c, _ := lru.NewConcurrent[string, int](1000)
	var wg sync.WaitGroup
	for i := range 8 {
		wg.Go(func() {
			c.Set(fmt.Sprint("user ", i), i)
			c.Update("users", func(n int, _ bool) (int, bool) { return n + 1, true })
		})
	}
	wg.Wait()
	users, _ := c.Get("users")
	fmt.Println(users, c.Len())
	// Output: 8 9
}

// The value is loaded once and then served from the cache. Concurrent callers would share that
// load.
func ExampleConcurrent_GetOrLoad() {
	c, _ := lru.NewConcurrent[string, string](1000)
	load := func(_ context.Context, user string) (string, error) {
		fmt.Println("loading", user)
		return "profile of " + user, nil
	}
	for range 3 {
		profile, err := c.GetOrLoad(context.Background(), "ann", load)
		fmt.Println(profile, err)
	}
	// Output:
	// loading ann
	// profile of ann <nil>
	// profile of ann <nil>
	// profile of ann <nil>
}

func ExampleConcurrent_Snapshot() {
	c, _ := lru.NewConcurrent[string, int](1000)
	c.Set("a", 1)
	copied := c.Snapshot()
	c.Set("b", 2)
	fmt.Println(copied.Len(), c.Len())
	// Output: 1 2
}

func ExampleCache_DeleteFunc() {
	c, _ := lru.New[string, int](10)
	for i, name := range []string{"session/1", "session/2", "page/1"} {
		c.Set(name, i)
	}
	fmt.Println(c.DeleteFunc(func(key string, _ int) bool { return key[0] == 's' }), c.Len())
	// Output: 2 1
}
