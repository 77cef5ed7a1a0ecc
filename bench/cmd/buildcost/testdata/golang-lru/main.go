// This program only calls a package that has caches.
package main

import (
	"context"

	"github.com/distkit/distkit/bench/cmd/buildcost/testdata/golang-lru/store"
)

func main() { store.New().Read(context.Background()) }
