// This program only calls a package that has caches.
package main

import (
	"context"

	"github.com/distkit/distkit/internal/dev/install/testdata/build/redis/store"
)

func main() { store.New().Read(context.Background()) }
