package main

import (
	"fmt"
	"log"
	"net"

	"github.com/distkit/distkit"
	"github.com/distkit/distkit/merkle"
)

func main() {
	mine := map[string]string{"apple": "red", "banana": "yellow", "cherry": "red"}
	theirs := map[string]string{"apple": "red", "banana": "green", "cherry": "red"}

	a, _ := merkle.NewTree()
	keys := map[uint64]string{} // differences identify keys by hash
	for key, value := range mine {
		a.PutString(key, []byte(value))
		keys[distkit.HashString(key)] = key
	}
	b, _ := merkle.NewTree()
	for key, value := range theirs {
		b.PutString(key, []byte(value))
	}

	here, there := net.Pipe() // stands in for a network connection
	go func() {
		responder, _ := b.Respond()
		_, _ = merkle.SyncAll(there, responder)
	}()
	initiator, _ := a.Initiate()
	differences, err := merkle.SyncAll(here, initiator)
	if err != nil {
		log.Fatal(err)
	}
	for _, d := range differences {
		fmt.Println(keys[d.Hash], "is", mine[keys[d.Hash]], "here and different there")
	}
}
