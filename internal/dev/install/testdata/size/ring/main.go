package main

import (
	"fmt"
	"log"

	"github.com/distkit/distkit/ring"
)

func main() {
	r, err := ring.New(ring.Nodes("node-1", "node-2", "node-3", "node-4"))
	if err != nil {
		log.Fatal(err)
	}
	owner, _ := r.OwnerString("user:42")
	fmt.Println("owner: ", owner)
	fmt.Println("copies:", r.AppendOwnersString(nil, "user:42", 3))
}
