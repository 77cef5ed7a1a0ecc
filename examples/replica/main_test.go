package main

import (
	"log"
	"os"
)

func Example() {
	if err := run(nil, nil, os.Stdout); err != nil {
		log.Fatal(err)
	}
	// Output:
	// cart:7 is on [c b a]; read and write quorums overlap: true
	// b is down; two clients read [milk] and write concurrently:
	//   "milk, eggs": ok, 2 of 3 replicas acknowledged
	//   "milk, tea": ok, 2 of 3 replicas acknowledged
	// both writes are kept: [milk, eggs | milk, tea]
	// after a client merges them: [milk, eggs, tea]
}
