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
	// cart:7 is on [c b a]; reads and writes of two of them meet: true
	// b is down; two clients who have both read [milk] write:
	//   "milk, eggs": ok, 2 of 3 have it
	//   "milk, tea": ok, 2 of 3 have it
	// neither is lost: [milk, eggs | milk, tea] seen: {"c":3}
	// merged by who saw both: [milk, eggs, tea]
}
