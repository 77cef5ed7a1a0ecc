package main

import (
	"fmt"

	"github.com/distkit/distkit/lru"
)

func main() {
	c, err := lru.New[string, int](100)
	if err != nil {
		panic(err)
	}
	c.Set("a", 1)
	fmt.Println(c.Get("a"))
}
