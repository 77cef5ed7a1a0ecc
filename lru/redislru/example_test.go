package redislru_test

import (
	"context"
	"fmt"
	"log"
	"sync"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/distkit/distkit/lru"
	"github.com/distkit/distkit/lru/redislru"
	"github.com/redis/go-redis/v9"
)

// database is an lru.Store of names by user id.
type database struct{ rows sync.Map }

func (d *database) Load(_ context.Context, id int64) (string, error) {
	fmt.Println("loading user", id)
	if name, ok := d.rows.Load(id); ok {
		return name.(string), nil
	}
	return "", lru.ErrNotFound
}

func (d *database) Save(_ context.Context, id int64, name string) error {
	d.rows.Store(id, name)
	return nil
}

func (d *database) Delete(_ context.Context, id int64) error {
	d.rows.Delete(id)
	return nil
}

// start returns a database with one user and an in-process fake Redis server.
func start() (*database, *miniredis.Miniredis) {
	server, err := miniredis.Run()
	if err != nil {
		log.Fatal(err)
	}
	db := new(database)
	db.rows.Store(int64(42), "Ada")
	return db, server
}

// Every process in the service creates its cache the same way.
func Example() {
	ctx := context.Background()
	db, server := start()
	defer server.Close()

	client := redis.NewClient(&redis.Options{Addr: server.Addr()})
	users, err := redislru.New(client, "users", 100_000, db)
	if err != nil {
		log.Fatal(err)
	}
	defer func() { // deliver pending invalidations, then close
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		if err := users.Flush(ctx); err != nil {
			log.Printf("other processes may serve stale values: %v", err)
		}
		if err := users.Close(ctx); err != nil {
			log.Printf("closing the cache: %v", err)
		}
	}()
	fmt.Println(users.Get(ctx, 42))          // from the database
	fmt.Println(users.Get(ctx, 42))          // from memory
	fmt.Println(users.Set(ctx, 42, "Grace")) // to the database; every process drops user 42
	fmt.Println(users.Get(ctx, 42))
	// Output:
	// loading user 42
	// Ada <nil>
	// Ada <nil>
	// <nil>
	// loading user 42
	// Grace <nil>
}

// With an L2 cache, only the first of three processes queries the database.
func ExampleCache() {
	ctx := context.Background()
	db, server := start()
	defer server.Close()
	client := redis.NewClient(&redis.Options{Addr: server.Addr()})

	for range 3 {
		users, err := redislru.New(client, "users", 100_000, db,
			redislru.WithSecondLevel(time.Hour),
			redislru.WithNegativeTTL(time.Minute),
			redislru.WithTimeout(time.Second))
		if err != nil {
			log.Fatal(err)
		}
		defer func() { // deliver pending invalidations, then close
			ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
			defer cancel()
			if err := users.Flush(ctx); err != nil {
				log.Printf("other processes may serve stale values: %v", err)
			}
			if err := users.Close(ctx); err != nil {
				log.Printf("closing the cache: %v", err)
			}
		}()
		fmt.Println(users.Get(ctx, 42))
	}
	// Output:
	// loading user 42
	// Ada <nil>
	// Ada <nil>
	// Ada <nil>
}

// A batch job that has no cache invalidates two rows it changed.
func ExampleInvalidate() {
	ctx := context.Background()
	_, server := start()
	defer server.Close()
	client := redis.NewClient(&redis.Options{Addr: server.Addr()})

	err := redislru.Invalidate(ctx, client, "users", 42, 43)
	fmt.Println(err)
	// Output: <nil>
}
