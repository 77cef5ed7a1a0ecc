package main

import (
	"context"
	"fmt"

	"github.com/distkit/distkit/lru"
)

func main() {
	c, _ := lru.NewConcurrent[string, string](1000)
	load := func(_ context.Context, user string) (string, error) {
		fmt.Println("loading", user)
		return "profile of " + user, nil
	}
	for range 3 {
		profile, err := c.GetOrLoad(context.Background(), "ann", load)
		fmt.Println(profile, err)
	}
}
