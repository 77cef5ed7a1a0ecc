package lru_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/distkit/distkit/lru"
)

// table is an in-memory Store that stands in for a database and prints its calls.
type table struct {
	mu   sync.Mutex
	rows map[string]int
	down bool
}

func (t *table) Load(_ context.Context, key string) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	fmt.Println("  load", key)
	if t.down {
		return 0, errors.New("no connection")
	}
	v, ok := t.rows[key]
	if !ok {
		return 0, lru.ErrNotFound
	}
	return v, nil
}

func (t *table) Save(_ context.Context, key string, value int) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	fmt.Println("  save", key, value)
	if t.down {
		return errors.New("no connection")
	}
	t.rows[key] = value
	return nil
}

func (t *table) Delete(_ context.Context, key string) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	fmt.Println("  delete", key)
	delete(t.rows, key)
	return nil
}

// The zero Backing reads through and writes through.
func ExampleBacked() {
	ctx := context.Background()
	db := &table{rows: map[string]int{"ann": 1}}
	c, err := lru.NewBacked(1000, db, lru.Backing[string]{})
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(c.Get(ctx, "ann")) // loads
	fmt.Println(c.Get(ctx, "ann"))
	fmt.Println(c.Set(ctx, "ann", 2)) // saves
	fmt.Println(c.Get(ctx, "ann"))
	fmt.Println(c.Get(ctx, "bob"))
	// Output:
	//   load ann
	// 1 <nil>
	// 1 <nil>
	//   save ann 2
	// <nil>
	// 2 <nil>
	//   load bob
	// 0 lru: not found
}

// Update is an atomic read-modify-write within one cache.
func ExampleBacked_Update() {
	ctx := context.Background()
	c, err := lru.NewBacked(1000, &table{rows: map[string]int{}}, lru.Backing[string]{})
	if err != nil {
		fmt.Println(err)
		return
	}
	for range 3 {
		_, err := c.Update(ctx, "visits", func(n int, ok bool) (int, bool) { return n + 1, true })
		if err != nil {
			fmt.Println(err)
		}
	}
	fmt.Println(c.Get(ctx, "visits"))
	// Output:
	//   load visits
	//   save visits 1
	//   save visits 2
	//   save visits 3
	// 3 <nil>
}

// With write-around, a value is not cached until it is read.
func ExampleBacked_writeAround() {
	ctx := context.Background()
	db := &table{rows: map[string]int{}}
	c, _ := lru.NewBacked(1000, db, lru.Backing[string]{Writes: lru.WriteAround})
	fmt.Println(c.Set(ctx, "ann", 1), c.Len())
	fmt.Println(c.Get(ctx, "ann"))
	fmt.Println(c.Len())
	// Output:
	//   save ann 1
	// <nil> 0
	//   load ann
	// 1 <nil>
	// 1
}

// Write-behind coalesces 1,000 writes to a key into one save.
func ExampleBacked_writeBehind() {
	ctx := context.Background()
	db := &table{rows: map[string]int{}}
	c, _ := lru.NewBacked(1000, db, lru.Backing[string]{
		Writes:        lru.WriteBehind,
		FlushInterval: time.Minute,
		OnError:       func(key string, err error) { fmt.Println(key, "is unsaved:", err) },
	})
	for i := range 1000 {
		if err := c.Set(ctx, "hits", i); err != nil {
			fmt.Println(err)
		}
	}
	fmt.Println(c.Get(ctx, "hits"))
	fmt.Println(c.Stats().Dirty, "key is unsaved")
	fmt.Println(c.Close(ctx))
	// Output:
	// 999 <nil>
	// 1 key is unsaved
	//   save hits 999
	// <nil>
}

// Get returns the cached value immediately and refreshes it in the background.
func ExampleBacked_refreshAhead() {
	ctx := context.Background()
	db := &table{rows: map[string]int{"ann": 1}}
	c, _ := lru.NewBacked(1000, db, lru.Backing[string]{RefreshAhead: time.Nanosecond})
	fmt.Println(c.Get(ctx, "ann"))
	db.rows["ann"] = 2 // bypasses the cache
	time.Sleep(time.Nanosecond)
	v, err := c.Get(ctx, "ann")
	_ = c.Close(ctx) // waits for the load
	fmt.Println(v, err)
	fmt.Println(c.Peek("ann"))
	// Output:
	//   load ann
	// 1 <nil>
	//   load ann
	// 1 <nil>
	// 2 true
}

// Get serves the stale value while the store is down.
func ExampleBacked_staleIfError() {
	ctx := context.Background()
	db := &table{rows: map[string]int{"ann": 1}}
	c, _ := lru.NewBacked(1000, db, lru.Backing[string]{
		StaleIfError: time.Hour,
		OnError:      func(key string, err error) { fmt.Println(" ", key, "is stale:", err) },
	}, lru.WithTTL(time.Nanosecond))
	fmt.Println(c.Get(ctx, "ann"))
	db.down = true
	time.Sleep(time.Nanosecond)
	fmt.Println(c.Get(ctx, "ann"))
	// Output:
	//   load ann
	// 1 <nil>
	//   load ann
	//   ann is stale: no connection
	// 1 <nil>
}

// Negative caching avoids repeated loads of a key that does not exist.
func ExampleBacked_negativeTTL() {
	ctx := context.Background()
	c, _ := lru.NewBacked(1000, &table{}, lru.Backing[string]{NegativeTTL: time.Minute})
	for range 3 {
		_, err := c.Get(ctx, "nobody")
		fmt.Println(errors.Is(err, lru.ErrNotFound))
	}
	// Output:
	//   load nobody
	// true
	// true
	// true
}

// If another program changes the Store, call Invalidate to remove the outdated value.
func ExampleBacked_Invalidate() {
	ctx := context.Background()
	db := &table{rows: map[string]int{"ann": 1}}
	c, _ := lru.NewBacked(1000, db, lru.Backing[string]{})
	fmt.Println(c.Get(ctx, "ann"))
	db.rows["ann"] = 2
	fmt.Println(c.Invalidate("ann"))
	fmt.Println(c.Get(ctx, "ann"))
	// Output:
	//   load ann
	// 1 <nil>
	// true
	//   load ann
	// 2 <nil>
}

// batchTable is a BatchStore.
type batchTable struct{ table }

func (t *batchTable) LoadAll(_ context.Context, keys []string) (map[string]int, error) {
	fmt.Println("  load", keys)
	found := map[string]int{}
	for _, key := range keys {
		if v, ok := t.rows[key]; ok {
			found[key] = v
		}
	}
	return found, nil
}

func (t *batchTable) SaveAll(_ context.Context, m map[string]int) error {
	fmt.Println("  save", slices.Sorted(maps.Keys(m)))
	maps.Copy(t.rows, m)
	return nil
}

// Warm a new cache by reloading the previous process's keys, whose values may have changed.
func ExampleBacked_GetMany() {
	ctx := context.Background()
	db := &batchTable{table{rows: map[string]int{"ann": 1, "bob": 2}}}
	c, _ := lru.NewBacked(1000, db, lru.Backing[string]{}, lru.WithShards(1))
	_, err := c.GetMany(ctx, []string{"ann", "bob"})
	fmt.Println(err)

	var keys []string
	for key := range c.Snapshot().All() {
		keys = append(keys, key)
	}
	// Write keys to a file, and read them when the program starts again.
	next, _ := lru.NewBacked(1000, db, lru.Backing[string]{})
	_, err = next.GetMany(ctx, keys)
	fmt.Println(err, next.Len())
	// Output:
	//   load [ann bob]
	// <nil>
	//   load [ann bob]
	// <nil> 2
}

// The cache loads and saves many keys in one call if the Store is a BatchStore.
func ExampleBatchStore() {
	ctx := context.Background()
	db := &batchTable{table{rows: map[string]int{"ann": 1, "bob": 2}}}
	c, _ := lru.NewBacked(1000, db, lru.Backing[string]{Writes: lru.WriteBehind})
	fmt.Println(c.GetMany(ctx, []string{"ann", "bob", "carl"}))
	fmt.Println(c.Set(ctx, "ann", 10), c.Set(ctx, "carl", 3))
	fmt.Println(c.Flush(ctx))
	// Output:
	//   load [ann bob carl]
	// map[ann:1 bob:2] <nil>
	// <nil> <nil>
	//   save [ann carl]
	// <nil>
}

func ExampleBacked_Expire() {
	ctx := context.Background()
	db := &table{rows: map[string]int{"ann": 1}}
	c, _ := lru.NewBacked(1000, db, lru.Backing[string]{StaleIfError: time.Hour}, lru.WithTTL(time.Hour))
	fmt.Println(c.Get(ctx, "ann"))
	c.Expire("ann") // another program changed the row
	db.down = true
	fmt.Println(c.Get(ctx, "ann"))
	fmt.Println(c.Stats().StaleAnswers, "stale value served")
	// Output:
	//   load ann
	// 1 <nil>
	//   load ann
	// 1 <nil>
	// 1 stale value served
}

func ExampleWithObserver() {
	ctx := context.Background()
	db := &table{rows: map[string]int{}, down: true}
	c, _ := lru.NewBacked(1000, db, lru.Backing[string]{}, lru.WithObserver(func(_ context.Context, e lru.Event) {
		fmt.Println(e.Method, "took", e.Duration.Truncate(time.Minute), "and returned", e.Err)
	}))
	_ = c.Set(ctx, "ann", 1)
	// Output:
	//   save ann 1
	// Save took 0s and returned no connection
}
