// This program passes an invalid TTL to redislru.WithTTL, and prints the constructor's error.
package main

import (
	"context"
	"fmt"
	"net"

	"github.com/distkit/distkit/internal/dev/install/testdata/closures/caches"
	_ "github.com/distkit/distkit/internal/dev/install/testdata/closures/users"
	"github.com/distkit/distkit/lru"
	"github.com/distkit/distkit/lru/redislru"
	"github.com/redis/go-redis/v9"
)

func main() {
	noServer := func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }
	client := redis.NewClient(&redis.Options{Dialer: noServer})
	store := lru.ReadOnly[string, int](nil)
	_, err := caches.New(client, -1, store, redislru.WithErrorHandler(func(error) {}))
	fmt.Println(err)
}
