package main

import (
	"fmt"
	"log"

	"github.com/distkit/distkit/hll"
)

func main() {
	visitors, err := hll.New(14)
	if err != nil {
		log.Fatal(err)
	}
	for i := range 1_000_000 {
		visitors.AddString(fmt.Sprint("visitor ", i%250_000))
	}
	fmt.Println("about", visitors.Estimate(), "visitors in", visitors.SizeBytes(), "bytes")
	lower, upper := visitors.Bounds(3)
	fmt.Println("with a probability of 99.7 %, between", lower, "and", upper)
}
