package main

import (
	"context"
	"fmt"

	"github.com/distkit/distkit/lru"
)

func main() {
	load := func(_ context.Context, user string) (string, error) {
		fmt.Println("loading", user)
		return "profile of " + user, nil
	}
	c, _ := lru.NewBacked(1000, lru.ReadOnly(load), lru.Backing[string]{})
	for range 3 {
		profile, err := c.Get(context.Background(), "ann")
		fmt.Println(profile, err)
	}
}
