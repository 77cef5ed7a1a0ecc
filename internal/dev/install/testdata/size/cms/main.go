package main

import (
	"fmt"
	"log"

	"github.com/distkit/distkit/cms"
)

func main() {
	t, err := cms.NewTopK(2)
	if err != nil {
		log.Fatal(err)
	}
	for i := range 1000 {
		t.AddString(fmt.Sprint("rare-", i))
	}
	t.AddStringN("hot", 500)
	t.AddStringN("warm", 100)
	for item := range t.Items() {
		fmt.Printf("%+v\n", item)
	}
}
