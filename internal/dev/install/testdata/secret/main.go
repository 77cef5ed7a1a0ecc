// This program builds a tree and a ring with one secret, and prints whether each of them uses it.
package main

import (
	"fmt"
	"log"

	"github.com/distkit/distkit"
	"github.com/distkit/distkit/internal/dev/install/testdata/secret/stores"
	_ "github.com/distkit/distkit/internal/dev/install/testdata/secret/users"
	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/ring"
)

func main() {
	secret, err := distkit.NewSecret([]byte("sixteen bytes..."))
	if err != nil {
		log.Fatal(err)
	}
	nodes := []ring.Node{{ID: "a"}}
	s, err := stores.New[int](nodes, secret)
	if err != nil {
		log.Fatal(err)
	}
	tree, err := merkle.NewTree(merkle.WithSecret(secret))
	if err != nil {
		log.Fatal(err)
	}
	r, err := ring.New(nodes, ring.WithSecret(secret))
	if err != nil {
		log.Fatal(err)
	}
	tree.PutString("key", nil)
	s.Tree.PutString("key", nil)
	fmt.Println("tree uses the secret:", s.Tree.Equal(tree))
	fmt.Println("ring uses the secret:", s.Ring.HashString("key") == r.HashString("key"))
}
